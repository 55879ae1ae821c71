/**
 * Decides whether one connection to a gate is dead, as after a firewall has forgotten it, or whether the whole link is down.
 *
 * - DEADLINK-1. A connection is dead only if the gate has responded on another connection both before and after one of its
 *   unacknowledged retries. A link that is down or flaps closes no session here, because TCP may still recover.
 * - DEADLINK-2. The other connections to that gate are then checked too, so that idle sessions move before their next statement.
 * - DEADLINK-3. The gate is asked to check its side, because it never receives the reset, and the session there keeps its locks.
 */
import type { InstantMs, SpanMs } from "../model/time.ts";

/** From the first retry. A verdict then comes 3 s after a lost request, and 4.5 s after the last acknowledged keepalive. */
const stalledForMs: SpanMs = 2000;

export interface Stall {
  readonly since: InstantMs;
  readonly retries: number;
  /** When the retries were last counted. */
  readonly seenAt: InstantMs;
  /** The first retry while the gate responded was sent between these instants. */
  readonly lostRetry: { readonly after: InstantMs; readonly before: InstantMs } | null;
}

/** A period in which the gate has responded to every probe. It ends when the last of them was sent. */
export interface Reachability {
  readonly from: InstantMs;
  readonly until: InstantMs;
}

/** Returns null if the connection has no unacknowledged retries. */
export function nextStall(
  stall: Stall | null,
  retries: number,
  gate: Reachability | null,
  now: InstantMs,
): Stall | null {
  if (retries === 0) return null;
  // The count falls only after an acknowledgement.
  if (stall === null || retries < stall.retries) return { since: now, retries, seenAt: now, lostRetry: null };
  const newRetry = stall.retries < retries ? { after: stall.seenAt, before: now } : null;
  const lostRetry = [stall.lostRetry, newRetry].find((one) => one && gate && gate.from <= one.after) ?? null;
  return { since: stall.since, retries, seenAt: now, lostRetry };
}

/** DEADLINK-1. */
export function isDead({ since, seenAt, lostRetry }: Stall, gate: Reachability | null): boolean {
  if (lostRetry === null || gate === null) return false;
  return since + stalledForMs <= seenAt && lostRetry.before < gate.until;
}
