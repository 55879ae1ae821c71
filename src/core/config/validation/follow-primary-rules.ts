/** Checks the singletons, role-change hooks and TCP routes of each data store. */
import type { Path } from "../decoding/read.ts";
import { quote } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";

/** Each is a line of the agent's record, which every agent reads with each heartbeat. */
const commandsMax = 8;

export function followPrimaryViolations({ DataStore }: Drafts): readonly Violation[] {
  const singletons = DataStore.flatMap((draft) =>
    (draft.spec.singletons ?? []).map((one, at) => named(draft, ["singletons", at, "run"], one?.run)),
  );
  return [
    ...repeated(singletons, "list it once, under one data store: it would run twice"),
    ...DataStore.flatMap((draft) => [
      ...repeated(
        (draft.spec.onRoleChange ?? []).map((name, at) => named(draft, ["onRoleChange", at], name)),
        "remove one of the two",
      ),
      ...repeated(
        (draft.spec.tcpRoutes ?? []).map((one, at) => named(draft, ["tcpRoutes", at, "name"], one?.name)),
        "give each route its own name",
      ),
      ...tooMany(draft),
      ...withoutSinglePrimary(draft),
      ...incompleteRoutes(draft),
    ]),
  ];
}

function named(draft: Draft<"DataStore">, path: Path, name: string | undefined) {
  return { draft, path: ["spec", ...path], name };
}

function repeated(all: readonly ReturnType<typeof named>[], hint: string): readonly Violation[] {
  return all.flatMap((one) => {
    const first = all.find(({ name }) => name === one.name);
    if (one.name === undefined || first === undefined || first === one) return [];
    const message = `${quote(one.name)} is listed twice`;
    return [{ ...one, message, hint, first: { ...first, label: "first listed here" } }];
  });
}

function tooMany(draft: Draft<"DataStore">): readonly Violation[] {
  return (["singletons", "onRoleChange"] as const)
    .filter((field) => commandsMax < (draft.spec[field]?.length ?? 0))
    .map((field) => ({
      draft,
      path: ["spec", field],
      message: `${field} has more than ${commandsMax} commands`,
      hint: "start several programs from one script",
    }));
}

function withoutSinglePrimary(draft: Draft<"DataStore">): readonly Violation[] {
  if (draft.spec.writes !== "everywhere") return [];
  return (["singletons", "onRoleChange", "tcpRoutes"] as const)
    .filter((field) => draft.spec[field]?.length)
    .map((field) => ({
      draft,
      path: ["spec", field],
      message: `${field} needs one primary to follow, and this data store has one in every region`,
      hint: `move ${field} to a data store without "writes: everywhere"`,
      first: { draft, path: ["spec", "writes"], label: "active-active" },
    }));
}

function incompleteRoutes(draft: Draft<"DataStore">): readonly Violation[] {
  const regions = new Set(
    (draft.spec.members ?? []).flatMap((one) => (one?.promotable === false ? [] : (one?.region ?? []))),
  );
  return (draft.spec.tcpRoutes ?? []).flatMap((route, at) => {
    const { listen, targets, memberTargets } = route ?? {};
    const found: Violation[] = [];
    const missing = targets ? [...regions].filter((region) => !Object.hasOwn(targets, region)) : [];
    if (missing.length > 0)
      found.push({
        draft,
        path: ["spec", "tcpRoutes", at, "targets"],
        message: `the route has no target in ${missing.join(" and ")}, where the primary can be`,
        hint: `add the address of the server there, such as "${missing[0]}: 10.2.0.6:6379"`,
      });
    const members = (draft.spec.members ?? []).flatMap((one) => one?.name ?? []);
    for (const member of Object.keys(memberTargets ?? {}).filter((one) => !members.includes(one)))
      found.push({
        draft,
        path: ["spec", "tcpRoutes", at, "memberTargets", member],
        message: `${quote(member)} is not a member of this data store`,
        hint: `its members are ${members.join(", ")}`,
      });
    if (listen && Object.keys(listen).length === 0)
      found.push({
        draft,
        path: ["spec", "tcpRoutes", at, "listen"],
        message: "no edge listens for this route",
        hint: 'name an edge and an address, such as "edge-west: 10.1.0.8:6380"',
      });
    return found;
  });
}
