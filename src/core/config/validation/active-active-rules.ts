/** Checks active-active data stores for settings that cannot be replicated, or have no meaning there. */

import { quote } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";
import { partName } from "../fields/active-active.ts";
import { writtenHost } from "../fields/hosts.ts";
import { isDefined } from "./may-serve.ts";

export function activeActiveViolations(drafts: Drafts): readonly Violation[] {
  return drafts.DataStore.flatMap((draft) => {
    if (draft.spec.writes === "everywhere")
      return [...ofStore(draft, drafts), ...ofStandbys(draft), ...ofTables(draft)];
    const found = (draft.spec.members ?? []).flatMap((member, index): readonly Violation[] => {
      const path = ["spec", "members", index, "standbyOf"];
      const message = "standbyOf applies only to a data store with writes: everywhere";
      return member?.standbyOf == null ? [] : [{ draft, path, message, hint: 'remove "standbyOf"' }];
    });
    if (draft.spec.tables == null) return found;
    const message = "tables applies only to a data store with writes: everywhere";
    const hint = 'add "writes: everywhere", or remove "tables"';
    return [...found, { draft, path: ["spec", "tables"], message, hint }];
  });
}

/** An agent runs one member of a part. */
const ownRegion =
  "a standby needs a host with an agent of its own: describe that host as a Region, or among the hosts of one, and name it here";

function ofStandbys(draft: Draft<"DataStore">): readonly Violation[] {
  const { members = [] } = draft.spec;
  const writers = members.filter((member) => member?.standbyOf === null);
  return members.flatMap((member, index): readonly Violation[] => {
    const of = member?.standbyOf;
    if (member === undefined || of == null) return [];
    const breach = (field: string, message: string, hint: string) => [
      { draft, path: ["spec", "members", index, field], message, hint },
    ];
    const writer = writers.find((one) => one?.name === of);
    const names = writers.flatMap((one) => one?.name ?? []).join(", ");
    if (!writer) return breach("standbyOf", `${quote(of)} is not a writable member`, `name one of: ${names}`);
    if (members.findIndex((one) => one?.standbyOf === of) < index)
      return breach("standbyOf", `${quote(of)} has a standby already`, "remove one of them");
    if (member.region !== undefined && writtenHost(member) === writtenHost(writer))
      return breach("region", `${quote(of)} is in ${quote(member.region)} too`, ownRegion);
    return [];
  });
}

function ofStore(draft: Draft<"DataStore">, drafts: Drafts): readonly Violation[] {
  const { members = [], replication, databases, readLagMax, readOnlyFallback } = draft.spec;
  const found: Violation[] = [];
  const tell = (path: Violation["path"], message: string, hint: string) =>
    void found.push({ draft, path: ["spec", ...path], message, hint });
  const places = members.map((member) => (member?.standbyOf == null ? member?.region : undefined));
  const regions = places.filter(isDefined);
  for (const [index, region] of places.entries())
    if (region !== undefined && places.indexOf(region) < index)
      tell(
        ["members", index, "region"],
        `${quote(region)} already has a writable member, and a region can have only one`,
        `remove one of them, or make it a standby with "standbyOf"; ${ownRegion}`,
      );
  if (new Set(regions).size === 1)
    tell(
      ["members"],
      "active-active replication needs writable members in at least two regions",
      'add a member in another region, or remove "writes"',
    );
  if (31 < regions.length)
    tell(
      ["members"],
      `there are ${regions.length} regions`,
      "at most 31 regions can write to one data store",
    );
  const isPlain =
    replication === undefined ||
    (replication.kind === "synchronous" && replication.acknowledgements === 1 && !replication.strict);
  if (!isPlain)
    tell(
      ["replication"],
      "with active-active replication, commits do not wait for other regions",
      'remove "replication"',
    );
  if (draft.spec.walCopy != null)
    tell(
      ["walCopy"],
      "with active-active replication, commits do not wait for other regions",
      'remove "walCopy"',
    );
  if (readOnlyFallback != null)
    tell(
      ["readOnlyFallback"],
      "readOnlyFallback does not apply to an active-active data store",
      'remove "readOnlyFallback"',
    );
  if (readLagMax != null)
    tell(["readLagMax"], "readLagMax does not apply to an active-active data store", 'remove "readLagMax"');
  if (1 < (databases?.length ?? 0))
    tell(
      ["databases", 1],
      "active-active replication covers the tables of one database only",
      "give each database a DataStore of its own",
    );
  if (draft.spec.tables == null)
    tell(
      ["writes"],
      "the data store replicates no table",
      "name its tables in spec.tables, such as carts: {}",
    );
  const parts = regions.map((region) => partName(draft.name ?? "", region));
  const taken = drafts.DataStore.find(({ name }) => name !== undefined && parts.includes(name));
  const tooLong = parts.find((name) => 63 < name.length);
  const path = ["metadata", "name"];
  if (taken)
    found.push({
      draft,
      path,
      message: `its regional part is named ${quote(taken.name ?? "")}, which is the name of another data store`,
      hint: "give one of them another name",
      first: { draft: taken, path, label: "the other one" },
    });
  if (tooLong !== undefined)
    found.push({
      draft,
      path,
      message: `its part ${quote(tooLong)} has more than 63 characters`,
      hint: "use a shorter name",
    });
  for (const edge of drafts.Edge)
    if (draft.name !== undefined && edge.spec.tcpReads?.[draft.name] !== undefined)
      found.push({
        draft: edge,
        path: ["spec", "tcpReads", draft.name],
        message: `${draft.name} is active-active, so clients read from the member that they write to`,
        hint: 'clients read and write at the address in "tcp": remove this one',
      });
  return found;
}

function ofTables(draft: Draft<"DataStore">): readonly Violation[] {
  const tables = draft.spec.tables ?? {};
  return Object.entries(tables).flatMap(([name, rule]) => {
    const short = name.replace(/^public\./, "");
    if (short !== name && Object.hasOwn(tables, short))
      return [
        {
          draft,
          path: ["spec", "tables", name],
          message: `it is the same table as ${quote(short)}`,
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
