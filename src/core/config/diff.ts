/** Compares two topologies field by field, with warnings about risky changes. */

import type { ControlStore, Topology } from "../model/topology.ts";
import { servingFields } from "./fields/edge.ts";

export interface Change {
  readonly kind: "added" | "removed" | "changed" | "reordered";
  /** Such as `DataStore/orders-db members/pg-west dataDir`. */
  readonly path: string;
  /** JSON text, or null if the field is absent. */
  readonly before: string | null;
  readonly after: string | null;
  /** Effect on a running system; empty if there is none. */
  readonly beware: string;
}

/** Returns all differences, or an empty list if both are equivalent. The digest is not compared. */
export function diffTopologies(before: Topology, after: Topology): readonly Change[] {
  const { digest: _before, omitsContinuity: _beforeOmits, ...one } = before;
  const { digest: _after, omitsContinuity: _afterOmits, ...other } = after;
  const changes = differences(one, other, []).map((change) =>
    isTurned(change, before, after) ? { ...change, beware: keepsNoData } : change,
  );
  return isSameStore(before.store, after.store) ? changes.map(withoutMove) : changes;
}

const keepsNoData =
  "changing spec.writes renames the data store internally, so its members cannot start with their existing data: keep this data store, add another one, and copy the tables";

/** Whether the data store changes from a single primary to active-active, or back. */
function isTurned({ kind, path }: Change, before: Topology, after: Topology): boolean {
  const old = before.dataStores.find(({ name }) => path === `DataStore/${name}`);
  if (kind !== "removed" || !old) return false;
  return after.dataStores.some(({ name, shared }) =>
    old.shared ? name === old.shared.of : shared?.of === old.name,
  );
}

/** An etcd that has one endpoint in common with another is the same one. */
export function isSameStore(before: ControlStore, after: ControlStore): boolean {
  if (before.kind === "embedded" || after.kind === "embedded") return show(before) === show(after);
  return before.endpoints.some((endpoint) => after.endpoints.includes(endpoint));
}

/** A store that is the same keeps its records, whichever of its endpoints are named. */
function withoutMove(change: Change): Change {
  return change.path.startsWith("Topology store") ? { ...change, beware: "" } : change;
}

type Steps = readonly string[];

function differences(before: unknown, after: unknown, steps: Steps): readonly Change[] {
  if (Array.isArray(before) && Array.isArray(after)) return listDifferences(before, after, steps);
  if (isRecord(before) && isRecord(after)) {
    const keys = [...new Set([...Object.keys(before), ...Object.keys(after)])];
    return keys.flatMap((key) => differences(own(before, key), own(after, key), [...steps, key]));
  }
  const [old, young] = [show(before), show(after)];
  if (old === young) return [];
  const kind = old === null ? "added" : young === null ? "removed" : "changed";
  return [change(kind, steps, old, young)];
}

/** Elements with the same name (or region) are compared with each other, whatever their order. */
function listDifferences(
  before: readonly unknown[],
  after: readonly unknown[],
  steps: Steps,
): readonly Change[] {
  const [old, young] = [before.map(keyOf), after.map(keyOf)];
  if ([...old, ...young].includes(null)) {
    return show(before) === show(after) ? [] : [change("changed", steps, show(before), show(after))];
  }
  const found: Change[] = [];
  for (const [index, key] of old.entries()) {
    const at = young.indexOf(key);
    const below = [...steps, key as string];
    if (at < 0) found.push(change("removed", below, show(before[index]), null));
    else found.push(...differences(before[index], after[at], below));
  }
  for (const [index, key] of young.entries()) {
    if (!old.includes(key)) found.push(change("added", [...steps, key as string], null, show(after[index])));
  }
  const kept = old.filter((key) => young.includes(key));
  const now = young.filter((key) => old.includes(key));
  if (kept.join() !== now.join()) found.push(change("reordered", steps, show(kept), show(now)));
  return found;
}

function change(kind: Change["kind"], steps: Steps, before: string | null, after: string | null): Change {
  return { kind, path: pathOf(steps), before, after, beware: changeWarning(kind, steps, before, after) };
}

const rooms: Readonly<Record<string, string>> = {
  regions: "Region",
  dataStores: "DataStore",
  externalStores: "ExternalDataStore",
  services: "Service",
  edges: "Edge",
  routers: "Router",
  dnsZones: "DnsZone",
  notifiers: "Notification",
  plans: "Plan",
  guardrails: "Guardrail",
};

function pathOf([room, name, ...rest]: Steps): string {
  const kind = room === undefined ? undefined : rooms[room];
  if (kind === undefined) return ["Topology", [room, name, ...rest].filter(isWord).join(".")].join(" ");
  if (name === undefined) return `${kind}s`;
  return [`${kind}/${name}`, rest.join(".")].filter((part) => part !== "").join(" ");
}

/** The fields that an edge reads only at startup. It applies `tcpReads` at runtime. */
const servingWords: ReadonlySet<string> = new Set(
  Object.keys(servingFields).filter((field) => field !== "tcpReads"),
);

/** Fields of roles and databases that agents never change afterwards. */
const onlyWhenMade = new Set(["login", "memberOf", "owner"]);

/** Warning about the effect of a change on a running system, or an empty string if there is none. */
function changeWarning(
  kind: Change["kind"],
  steps: Steps,
  before: string | null,
  after: string | null,
): string {
  const [room, name, part, member, field] = steps;
  const below = steps.length;
  if (room === "name" && below === 1)
    return "agents with the old name and agents with the new name ignore each other";
  if (room === "store" && !(name === "endpoints" && kind !== "removed"))
    return 'the new control store has no records: move them with "holdfast server store migrate" before you start the agents';
  if (room === "profile" && name === "name")
    return "a failover takes as long as the longer profile until every agent has the new one";
  const hadAgent = `${before}${after}`.includes('"agent":');
  const isVote = (below === 2 && hadAgent) || (below === 3 && part === "agent");
  if (room === "regions" && isVote && kind !== "changed")
    return "the number of votes changes: roll this change out to all regions before you make another one";
  if (room === "regions" && below === 1) return "the order of regions in a failover changes";
  if (room === "regions" && part === "jurisdiction")
    return "this changes which services and data the region may hold";
  if (room === "dataStores" && below === 2 && kind === "removed")
    return "Holdfast no longer manages this data; the directories are kept";
  if (room === "dataStores" && part === "replication") {
    return after === '"asynchronous"'
      ? "after this change a failover may lose acknowledged writes"
      : "after this change commits wait for standbys";
  }
  if (room === "dataStores" && part === "acknowledgements" && Number(after) < Number(before)) {
    return "each acknowledged write is on fewer members";
  }
  if (room === "dataStores" && part === "backups" && (member === "folder" || member === "region"))
    return "existing backups stay in the old location, and Holdfast no longer checks them";
  if (room === "dataStores" && part === "archive" && kind === "removed" && below === 3)
    return "archiving stops; existing data stays in the archive destinations";
  if (room === "dataStores" && part === "archive" && member === "places" && kind !== "added")
    return "a removed archive destination keeps its data, and a new one starts with a base backup";
  if (room === "dataStores" && (part === "singletons" || part === "onRoleChange") && kind !== "removed")
    return "hosts run these commands as their /etc/holdfast/commands.yaml defines them";
  if (room === "dataStores" && part === "followingState" && kind === "added")
    return "the copy beside the primary replaces the copies on the other hosts";
  if (room === "dataStores" && part === "tcpRoutes" && kind !== "added")
    return "edges close the connections whose listener or target changes";
  if (room === "dataStores" && (part === "settings" || part === "preload"))
    return 'settings that need a restart of PostgreSQL wait for "holdfast restart"; for a raised limit such as max_connections, standbys restart by themselves';
  if (room === "dataStores" && (part === "roles" || part === "databases") && onlyWhenMade.has(field ?? ""))
    return "this applies only when the object is created: change an existing one in SQL too (ALTER, GRANT or REVOKE)";
  if (room === "dataStores" && (part === "roles" || part === "databases") && kind === "removed" && below <= 4)
    return "Holdfast drops nothing: what exists stays until you drop it in SQL";
  if (room === "dataStores" && part === "members" && member !== undefined) {
    if (below === 4 && kind === "removed")
      return 'the data store has one member less; if this member is the primary, run "holdfast switchover" first';
    if (field === "dataDir")
      return "Holdfast does not move the data: it copies the primary to the new directory";
    if (field === "region") return "the agent of the new region takes the member over: stop the member first";
  }
  if (room === "edges" && part !== undefined && servingWords.has(part))
    return "restart the edges one at a time to apply it";
  if (room === "dnsZones") return "restart the zone's edges one at a time to apply it";
  if (room === "services" && part === "allow")
    return "edges stop sending requests to the removed regions at once";
  const isOfLimits = member === "sovereignty" || `${before}${after}`.includes('"sovereignty"');
  if (room === "services" && part === "traffic" && isOfLimits)
    return "the regions that may serve some requests change at once";
  return "";
}

function keyOf(element: unknown): string | null {
  if (typeof element === "string") return element;
  const name = isRecord(element) ? (own(element, "name") ?? own(element, "region")) : undefined;
  return typeof name === "string" ? name : null;
}

function show(value: unknown): string | null {
  return value === undefined ? null : JSON.stringify(value);
}

function own(record: Readonly<Record<string, unknown>>, key: string): unknown {
  return Object.hasOwn(record, key) ? record[key] : undefined;
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return value !== null && typeof value === "object" && !Array.isArray(value);
}

function isWord(word: string | undefined): word is string {
  return word !== undefined;
}
