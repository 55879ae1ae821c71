/** Checks external data stores, and the fields that only work with a data store that Holdfast runs. */
import type { Path } from "../decoding/read.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";

export function externalStoreViolations(drafts: Drafts): readonly Violation[] {
  return drafts.ExternalDataStore.flatMap((store) => [
    ...ownViolations(drafts, store),
    ...(store.name === undefined ? [] : unsupportedUses(drafts, store.name)),
  ]);
}

function ownViolations({ Region }: Drafts, draft: Draft<"ExternalDataStore">): readonly Violation[] {
  const violations: Violation[] = [];
  const add = (path: Path, message: string, hint: string) =>
    violations.push({ draft, path: ["spec", ...path], message, hint });
  const regions = (draft.spec.members ?? []).map((member) => member?.region);
  for (const [index, region] of regions.entries()) {
    const path = ["members", index, "region"];
    if (region === undefined) continue;
    if (regions.indexOf(region) < index)
      add(path, `${region} has two members`, "list one per region: the address that takes writes there");
    if (Region.some(({ name, spec }) => name === region && spec.role === "witness"))
      add(path, `${region} is a witness, which serves nothing`, "give the region the role active or standby");
  }
  if (draft.spec.listen && Object.keys(draft.spec.listen).length === 0)
    add(
      ["listen"],
      "no edge listens for this data store",
      'name an edge and an address, such as "edge-west: 10.1.0.8:7306"',
    );
  return violations;
}

function unsupportedUses({ Edge, Service }: Drafts, name: string): readonly Violation[] {
  const violation = (draft: Violation["draft"], path: Path, hint: string): Violation => ({
    draft,
    path: ["spec", ...path],
    message: `${name} is an external data store, and this field needs one that Holdfast runs`,
    hint,
  });
  return [
    ...Edge.flatMap((draft) =>
      (["tcp", "tcpReads"] as const)
        .filter((field) => Object.hasOwn(draft.spec[field] ?? {}, name))
        .map((field) => violation(draft, [field, name], `put the address in spec.listen of ${name}`)),
    ),
    ...Service.filter(({ spec }) => spec.balance?.readYourWrites && spec.dataStores?.includes(name)).map(
      (draft) =>
        violation(draft, ["balance", "readYourWrites"], "remove it: all connections go to the primary"),
    ),
  ];
}
