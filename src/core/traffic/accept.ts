/**
 * Decides whether a data plane accepts a routing table.
 *
 * - TABLE-1. A data plane accepts only a greater (epoch, generation), and refuses an older one. A table with the same digest changes nothing.
 * - TABLE-2. No service may lose its last target unless the table says `off`. No target may be outside `allow`, or in a region that is
 *   `forbidden` or `fenced`. (The caller has already verified the signature.)
 * - SAFE-5: The epoch of a data store never goes down, even in a newer table.
 * - SAFE-13: It refuses a table without any service or data store, and one that lacks a service of the same topology.
 */
import type { RoutingTable, ServiceRoute } from "../model/routing.ts";
import { canonicalJson } from "./canonical.ts";
import { isUsable } from "./choose.ts";

export type Acceptance =
  | { readonly kind: "take" }
  | { readonly kind: "unchanged" }
  | { readonly kind: "refuse"; readonly reason: RefusalReason; readonly because: string };

export type RefusalReason = "older" | "conflict" | "digest" | "empty" | "target" | "writer";

/** SHA-256 of a text, hexadecimal. Passed in, because the core has no dependencies. */
export type Digest = (text: string) => string;

export function digestOf(table: RoutingTable, digest: Digest): string {
  return digest(canonicalJson({ ...table, digest: undefined }));
}

/** Returns a negative number if `a` is older than `b`. */
export function compareTables(
  a: Pick<RoutingTable, "epoch" | "generation">,
  b: Pick<RoutingTable, "epoch" | "generation">,
): number {
  return a.epoch - b.epoch || a.generation - b.generation;
}

export function accept(current: RoutingTable | null, next: RoutingTable, digest: Digest): Acceptance {
  return acceptDigested(current, next, digestOf(next, digest));
}

/**
 * Like `accept`, with a precomputed `digestOf`, for callers that already have the canonical text of a large
 * table.
 */
export function acceptDigested(
  current: RoutingTable | null,
  next: RoutingTable,
  actualDigest: string,
): Acceptance {
  if (actualDigest !== next.digest)
    return refuse(
      "digest",
      `the routing table declares digest ${next.digest.slice(0, 12)}, but its content has ${actualDigest.slice(0, 12)}`,
    );
  if (current && current.digest === next.digest) return { kind: "unchanged" };
  const refusal = (current && refuseOrder(current, next)) ?? refuseContent(next);
  return refusal ?? { kind: "take" };
}

function refuseOrder(current: RoutingTable, next: RoutingTable): Acceptance | null {
  const order = compareTables(next, current);
  if (order < 0) return refuse("older", `${nameOf(next)} is older than ${nameOf(current)}`);
  if (order === 0) return refuse("conflict", `${nameOf(next)} exists already with other content`);
  for (const [name, route] of Object.entries(current.stores)) {
    const epoch = next.stores[name]?.epoch;
    if (epoch !== undefined && epoch < route.epoch)
      return refuse("older", `data store ${name} went back from epoch ${route.epoch} to ${epoch}`);
  }
  if (next.topology !== current.topology) return null;
  const missingService = Object.keys(current.services).find((name) => !next.services[name]);
  return missingService === undefined
    ? null
    : refuse("empty", `service ${missingService} is missing, although the topology is unchanged`);
}

function refuseContent(next: RoutingTable): Acceptance | null {
  const services = Object.entries(next.services);
  if (services.length + Object.keys(next.stores).length === 0)
    return refuse("empty", "the table has neither a service nor a data store");
  for (const [name, service] of services) {
    const refusal = refuseService(next, name, service);
    if (refusal) return refusal;
  }
  for (const [name, store] of Object.entries(next.stores)) {
    if (store.epoch > next.epoch)
      return refuse(
        "writer",
        `data store ${name} is in epoch ${store.epoch}, but the table is in epoch ${next.epoch}`,
      );
    const state = store.writer && next.regions[store.writer.region];
    if (state === "forbidden" || state === "fenced")
      return refuse(
        "writer",
        `data store ${name} has its primary in ${store.writer?.region}, which is ${state}`,
      );
  }
  return null;
}

function refuseService(table: RoutingTable, name: string, service: ServiceRoute): Acceptance | null {
  for (const target of service.targets) {
    const state = table.regions[target.region];
    if (!service.allow.includes(target.region))
      return refuse("target", `service ${name} may not be served from ${target.region}`);
    if (state === undefined || state === "forbidden" || state === "fenced")
      return refuse(
        "target",
        `service ${name} has a target in ${target.region}, which is ${state ?? "unknown"}`,
      );
  }
  if (service.mode === "off" || service.targets.some((target) => isUsable(table, target))) return null;
  return refuse("empty", `service ${name} has no usable target, although its mode is not "off"`);
}

function refuse(reason: RefusalReason, because: string): Acceptance {
  return { kind: "refuse", reason, because };
}

function nameOf(table: RoutingTable): string {
  return `table (epoch ${table.epoch}, generation ${table.generation})`;
}
