/** Checks active-active data stores for settings that cannot be replicated, or have no meaning there. */

import { quote } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";
import { partName } from "../fields/active-active.ts";
import { writtenHost } from "../fields/hosts.ts";
import { isDefined } from "./may-serve.ts";

export function activeActiveViolations(drafts: Drafts): readonly Violation[] {
  return drafts.DataStore.flatMap((draft) => {
    if (draft.spec.writes === "everywhere")
      return [
        ...dataStoreViolations(draft, drafts),
        ...standbyMemberViolations(draft),
        ...tableViolations(draft),
      ];
    const violations = (draft.spec.members ?? []).flatMap((member, index): readonly Violation[] => {
      const path = ["spec", "members", index, "standbyOf"];
      const message = "standbyOf applies only to a data store with writes: everywhere";
      return member?.standbyOf == null ? [] : [{ draft, path, message, hint: 'remove "standbyOf"' }];
    });
    if (draft.spec.tables == null) return violations;
    const message = "tables applies only to a data store with writes: everywhere";
    const hint = 'add "writes: everywhere", or remove "tables"';
    return [...violations, { draft, path: ["spec", "tables"], message, hint }];
  });
}

/** An agent can run only one member of each regional part of a data store. */
const separateHostHint =
  "a standby needs a host with an agent of its own: describe that host as a Region, or among the hosts of one, and name it here";

function standbyMemberViolations(draft: Draft<"DataStore">): readonly Violation[] {
  const { members = [] } = draft.spec;
  const writers = members.filter((member) => member?.standbyOf === null);
  return members.flatMap((member, index): readonly Violation[] => {
    const writerName = member?.standbyOf;
    if (member === undefined || writerName == null) return [];
    const violation = (field: string, message: string, hint: string) => [
      { draft, path: ["spec", "members", index, field], message, hint },
    ];
    const writer = writers.find((one) => one?.name === writerName);
    const names = writers.flatMap((one) => one?.name ?? []).join(", ");
    if (!writer)
      return violation("standbyOf", `${quote(writerName)} is not a writable member`, `name one of: ${names}`);
    if (members.findIndex((one) => one?.standbyOf === writerName) < index)
      return violation("standbyOf", `${quote(writerName)} has a standby already`, "remove one of them");
    if (member.region !== undefined && writtenHost(member) === writtenHost(writer))
      return violation("region", `${quote(writerName)} is in ${quote(member.region)} too`, separateHostHint);
    return [];
  });
}

function dataStoreViolations(draft: Draft<"DataStore">, drafts: Drafts): readonly Violation[] {
  const { members = [], replication, databases, readLagMax, readOnlyFallback } = draft.spec;
  const violations: Violation[] = [];
  const report = (path: Violation["path"], message: string, hint: string) =>
    void violations.push({ draft, path: ["spec", ...path], message, hint });
  const writerRegionByIndex = members.map((member) =>
    member?.standbyOf == null ? member?.region : undefined,
  );
  const regions = writerRegionByIndex.filter(isDefined);
  for (const [index, region] of writerRegionByIndex.entries())
    if (region !== undefined && writerRegionByIndex.indexOf(region) < index)
      report(
        ["members", index, "region"],
        `${quote(region)} already has a writable member, and a region can have only one`,
        `remove one of them, or make it a standby with "standbyOf"; ${separateHostHint}`,
      );
  if (new Set(regions).size === 1)
    report(
      ["members"],
      "active-active replication needs writable members in at least two regions",
      'add a member in another region, or remove "writes"',
    );
  if (31 < regions.length)
    report(
      ["members"],
      `there are ${regions.length} regions`,
      "at most 31 regions can write to one data store",
    );
  const isDefaultReplication =
    replication === undefined ||
    (replication.kind === "synchronous" && replication.acknowledgements === 1 && !replication.strict);
  if (!isDefaultReplication)
    report(
      ["replication"],
      "with active-active replication, commits do not wait for other regions",
      'remove "replication"',
    );
  if (draft.spec.walCopy != null)
    report(
      ["walCopy"],
      "with active-active replication, commits do not wait for other regions",
      'remove "walCopy"',
    );
  if (readOnlyFallback != null)
    report(
      ["readOnlyFallback"],
      "readOnlyFallback does not apply to an active-active data store",
      'remove "readOnlyFallback"',
    );
  if (readLagMax != null)
    report(["readLagMax"], "readLagMax does not apply to an active-active data store", 'remove "readLagMax"');
  if (1 < (databases?.length ?? 0))
    report(
      ["databases", 1],
      "active-active replication covers the tables of one database only",
      "give each database a DataStore of its own",
    );
  if (draft.spec.tables == null)
    report(
      ["writes"],
      "the data store replicates no table",
      "name its tables in spec.tables, such as carts: {}",
    );
  const parts = regions.map((region) => partName(draft.name ?? "", region));
  const conflictingStore = drafts.DataStore.find(({ name }) => name !== undefined && parts.includes(name));
  const tooLong = parts.find((name) => 63 < name.length);
  const path = ["metadata", "name"];
  if (conflictingStore)
    violations.push({
      draft,
      path,
      message: `its regional part is named ${quote(conflictingStore.name ?? "")}, which is the name of another data store`,
      hint: "give one of them another name",
      related: { draft: conflictingStore, path, label: "the other one" },
    });
  if (tooLong !== undefined)
    violations.push({
      draft,
      path,
      message: `its part ${quote(tooLong)} has more than 63 characters`,
      hint: "use a shorter name",
    });
  for (const edge of drafts.Edge)
    if (draft.name !== undefined && edge.spec.tcpReads?.[draft.name] !== undefined)
      violations.push({
        draft: edge,
        path: ["spec", "tcpReads", draft.name],
        message: `${draft.name} is active-active, so clients read from the member that they write to`,
        hint: 'clients read and write at the address in "tcp": remove this one',
      });
  return violations;
}

function tableViolations(draft: Draft<"DataStore">): readonly Violation[] {
  const tables = draft.spec.tables ?? {};
  return Object.entries(tables).flatMap(([name, rule]) => {
    const unqualifiedName = name.replace(/^public\./, "");
    if (unqualifiedName !== name && Object.hasOwn(tables, unqualifiedName))
      return [
        {
          draft,
          path: ["spec", "tables", name],
          message: `it is the same table as ${quote(unqualifiedName)}`,
          hint: "remove one of them",
        },
      ];
    if (rule?.decide != null && rule.rule !== undefined && rule.rule !== "keep-both")
      return [
        {
          draft,
          path: ["spec", "tables", name],
          message: `"decide" has no meaning with ${rule.rule}`,
          hint: 'remove "decide", or use rule: keep-both',
        },
      ];
    const isHome = rule?.rule === "home-region";
    if (rule?.rule === undefined || isHome === (rule.home != null)) return [];
    return [
      {
        draft,
        path: ["spec", "tables", name],
        message: isHome
          ? "no column specifies the home region of a row"
          : `"home" has no meaning with ${rule.rule}`,
        hint: isHome
          ? "name the column in home, such as home: region"
          : 'remove "home", or use rule: home-region',
      },
    ];
  });
}
