/**
 * Assigns the instances of an endpoint to its slots in HAProxy.
 *
 * - HAPROXY-4. An instance stays in its slot. A new one takes the next free slot after the last one in use, so a slot that was just left is
 *   reused late, and its requests finish first.
 */
import { type Instance, serverNameOf } from "../../core/model/traffic/instances.ts";
import { drawsMax, type Slot, targetAddressOf } from "./layout.ts";

/** `foundIn`: the `host:port` that HAProxy has in a slot, and whether the slot is in use. Instances beyond the slots are left out. */
export function assignSlots(
  slots: readonly Slot[],
  instances: readonly Instance[],
  foundIn: (slot: Slot) => { readonly place: string; readonly isInUse: boolean },
): ReadonlyMap<Slot, Instance> {
  const assigned = new Map<Slot, Instance>();
  const unassigned: Instance[] = [];
  const placed = new Map(slots.map((slot) => [slot, foundIn(slot).place]));
  // HAProxy has no backups that change at run time.
  const best = Math.min(...instances.map(({ priority }) => priority));
  for (const instance of instances.filter(({ priority }) => priority === best)) {
    const { host, port } = targetAddressOf(instance);
    const own = slots.filter((slot) => !assigned.has(slot) && fits(slot, instance));
    const known = own.filter((slot) => !slot.source?.discover || placed.get(slot) === `${host}:${port}`);
    const slot = known.find((one) => foundIn(one).isInUse) ?? known[0];
    if (slot) assigned.set(slot, instance);
    else unassigned.push(instance);
  }
  // HAPROXY-4
  const next = slots.findLastIndex((slot) => foundIn(slot).isInUse) + 1;
  const rotated = [...slots.slice(next), ...slots.slice(0, next)];
  for (const instance of unassigned) {
    const slot = rotated.find((one) => !assigned.has(one) && fits(one, instance));
    if (slot) assigned.set(slot, instance);
  }
  return assigned;
}

/** TLS and the name in the certificate are fixed in the configuration. */
function fits({ source }: Slot, { url, serverName }: Instance): boolean {
  if (!source?.discover) return source?.url === url;
  return (
    serverName === serverNameOf(source) && targetAddressOf(source).isTls === targetAddressOf({ url }).isTls
  );
}

/** The server for each of the `drawsMax` lots, in proportion to the weights. */
export function weightedServersOf(assigned: ReadonlyMap<Slot, Instance>): readonly string[] {
  const total = [...assigned.values()].reduce((sum, { weight }) => sum + weight, 0);
  const lots: string[] = [];
  let upTo = 0;
  for (const [{ server }, { weight }] of assigned) {
    upTo += (weight / total) * drawsMax;
    while (lots.length < Math.round(upTo)) lots.push(server);
  }
  return lots;
}
