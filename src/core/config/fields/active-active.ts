/** Active-active data stores: their fields, and the parts that they compile to, one per region. */
import { membersOfPart, type TableRule, writersOf } from "../../model/database/active-active.ts";
import type { DataStore, Edge, Member } from "../../model/topology.ts";
import { byDefault, choice, map, object, optional, type ValueOf } from "../decoding/shape.ts";
import { url } from "./notification.ts";

const column = (example: string) =>
  ({
    kind: "text",
    pattern: "^[^\\x00-\\x1f\\x7f]{1,63}$",
    expected: "the name of a column",
    example,
  }) as const;
const table = {
  kind: "text",
  pattern: "^[^\\x00-\\x1f\\x7f]{1,127}$",
  expected: "the name of a table, with its schema unless that is public",
  example: "carts",
} as const;

export const sharedFields = {
  writes: optional(
    choice("everywhere"),
    "`everywhere`: each member that is not a standby is the primary of its region, accepts writes without waiting for the others, and sends them to the others afterwards. Absent: one member at a time accepts writes.",
  ),
  tables: optional(
    map(
      table,
      object({
        rule: byDefault(
          choice("last-writer", "last-writer-per-column", "home-region", "keep-both"),
          "last-writer",
          "Which of two concurrent writes to a row in different regions wins: the later one, of the whole row or of each column. `home-region`: only the region that the column `home` names may write a row. `keep-both`: the later one wins, and the other waits for a decision.",
        ),
        home: optional(column("region"), "Column with the name of the region that a row belongs to."),
        columns: byDefault(
          map(column("quantity"), choice("counter", "set", "larger")),
          "{}",
          "Columns with a rule of their own. `counter`: the increments of all regions add up. `set`: an array that keeps each element that no region removed. `larger`: the value never decreases.",
        ),
        decide: optional(
          {
            ...table,
            expected: "the name of a function, with its schema unless that is public",
            example: "merge_notes",
          },
          "With `keep-both`: a function of the database that gets the row that won and the one that lost, and returns the row to write. Absent: an operator decides.",
        ),
        events: optional(
          url("https://search.example.com/changes"),
          "Receives each changed row as a CloudEvent.",
        ),
      }),
    ),
    "Tables that every region writes, with `writes: everywhere`. Other tables stay in their region.",
  ),
} as const;

const fields = object(sharedFields);
type Spec = ValueOf<typeof fields>;

/** Returns the name of a data store's part in a region. */
export const partName = (store: string, region: string) => `${store}-${region}`;

/** `store`: as compiled without these fields. */
export function assembleShared(store: DataStore, { writes, tables }: Spec): readonly DataStore[] {
  if (writes === null) return [store];
  const rules = Object.entries(tables ?? {}).map(([name, table]): [string, TableRule] => {
    const { rule, home, columns, decide, events } = table;
    const named = {
      ...(home !== null && { home }),
      ...(decide !== null && { decide }),
      ...(events !== null && { events }),
    };
    return [name, { row: rule, columns, ...named }];
  });
  const { backups, archive: _, members, ...common } = store;
  const writers = writersOf(members);
  const saved = [...writers, ...members].find(({ region }) => region === backups?.region);
  return writers.map((writer) => ({
    ...common,
    name: partName(store.name, writer.region),
    ...(backups && writer.name === (saved?.standbyOf ?? saved?.name) && { backups }),
    ...archiveOfPart(store, writer),
    members: membersOfPart(writer, members),
    shared: { of: store.name, tables: Object.fromEntries(rules), members },
  }));
}

/**
 * Each part has the rows of all regions, and a WAL of its own. A bucket takes that of every part, so that
 * archiving outlives any region. A directory takes that of the part with a member on its host.
 */
function archiveOfPart({ archive, members }: DataStore, writer: Member): Pick<DataStore, "archive"> {
  const places = (archive?.places ?? []).filter(({ to }) => {
    if (to.kind !== "folder") return true;
    const beside = [...writersOf(members), ...members].find(({ region }) => region === to.region);
    return writer.name === (beside?.standbyOf ?? beside?.name);
  });
  return archive && places.length > 0 ? { archive: { ...archive, places } } : {};
}

/**
 * Routes the SQL clients of an edge to the part of its own region, then to those whose standby is there, then
 * to the others.
 */
export function withParts(edge: Edge, dataStores: readonly DataStore[]): Edge {
  const tcp = Object.entries(edge.tcp).map(([name, address]) => {
    const parts = dataStores.filter(({ shared }) => shared?.of === name);
    const near = (place: number) => parts.filter(({ members }) => members[place]?.region === edge.region);
    const [first, ...others] = new Set([...near(0), ...near(1), ...parts]);
    return first ? [first.name, { ...address, or: others.map((part) => part.name) }] : [name, address];
  });
  return { ...edge, tcp: Object.fromEntries(tcp) };
}
