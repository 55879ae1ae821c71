/**
 * The step `state` of a planned change, on the primary's host (STATE-1). Each part depends on the one before:
 *
 * 1. The target catches up while clients are served. A broken copy is found here, before any client has waited.
 * 2. Edges hold the requests of `primary-only` services, and those in flight finish. They may still need SQL and TCP routes.
 * 3. The singletons that serve those requests stop, and edges hold the TCP routes.
 * 4. The copies here are fenced, and the target's copies reach their positions.
 */
import type { StateHold } from "../../../core/model/database/following-state.ts";
import { hasAllOf, type Observation } from "../../../core/model/database/observation.ts";
import { messageOf } from "../../../core/model/error-code.ts";
import type { EdgeName, Generation, MemberName, ServiceName } from "../../../core/model/id.ts";
import { describeNames, describeSpan } from "../../../core/model/primitives/describe.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { WritesInFlight } from "../../../core/model/traffic/data-plane.ts";
import type { Clock } from "../../../ports/clock.ts";
import { retry } from "../../../runtime/waiting.ts";
import type { Copy } from "./copy.ts";

export interface SyncParts {
  readonly clock: Clock;
  readonly to: MemberName;
  readonly copies: readonly Pick<Copy, "spec" | "refresh">[];
  readonly edges: readonly EdgeName[];
  /** The `primary-only` services of the data store. */
  readonly services: readonly ServiceName[];
  readonly hasRoutes: boolean;
  readonly acceptsLoss: boolean;
  readonly timeoutMs: SpanMs;
  refreshTarget(name: string, signal: AbortSignal): Promise<Observation>;
  readWrites(edge: EdgeName, signal: AbortSignal): Promise<WritesInFlight>;
  /** Requests the hold. Returns the generation of a routing table that has it, once there is one. */
  hold(hold: StateHold): Generation | undefined;
  stopServices(): Promise<void>;
  fence(): void;
}

const pollMs: SpanMs = 25;
const edgeRespondsWithinMs: SpanMs = 2000;

/** Resolves with the names of the state that the target has completely. Rejects with the reason for a refusal. */
export async function syncState(parts: SyncParts, signal: AbortSignal): Promise<readonly string[]> {
  const { clock, timeoutMs, services } = parts;
  const failed = new Set<string>();
  /** With `acceptsLoss`, a failure only excludes the state that it affects, and the rest still moves completely. */
  const attempt = (copies: SyncParts["copies"], work: Promise<unknown>) =>
    work.catch((error: unknown) => {
      if (!parts.acceptsLoss || signal.aborted) throw error;
      for (const { spec } of copies) failed.add(spec.name);
    });
  const remaining = () => parts.copies.filter(({ spec }) => !failed.has(spec.name));

  const before = clock.timeout(timeoutMs, signal);
  const [edges] = await Promise.all([
    respondingEdges(parts, signal),
    ...parts.copies.map((copy) =>
      attempt([copy], Promise.all([local(copy, before), target(parts, copy, before)])),
    ),
  ]);

  const pause = clock.timeout(timeoutMs, signal);
  if (services.length > 0) await attempt(parts.copies, holdEverywhere(parts, edges, "requests", pause));
  await parts.stopServices();
  if (parts.hasRoutes) await attempt(parts.copies, holdEverywhere(parts, edges, "routes", pause));
  parts.fence();
  // After an unfinished request the state counts as lost, but the target should still get what there is.
  const limit = pause.aborted && parts.acceptsLoss ? clock.timeout(timeoutMs, signal) : pause;
  const worthSyncing = limit === pause ? remaining() : parts.copies;
  await Promise.all(worthSyncing.map((copy) => attempt([copy], catchUp(parts, copy, limit))));
  return remaining().map(({ spec }) => spec.name);
}

/** An edge that is down must not prevent the change. One that responds before the hold must also confirm it. */
async function respondingEdges({ clock, edges, readWrites }: SyncParts, signal: AbortSignal) {
  const limit = clock.timeout(edgeRespondsWithinMs, signal);
  const results = await Promise.allSettled(edges.map((edge) => readWrites(edge, limit)));
  return edges.filter((_, index) => results[index]?.status === "fulfilled");
}

async function holdEverywhere(
  parts: SyncParts,
  edges: readonly EdgeName[],
  hold: StateHold,
  limit: AbortSignal,
): Promise<void> {
  const { clock, services, timeoutMs } = parts;
  const late = (what: string) => new Error(`${what} after ${describeSpan(timeoutMs)} (syncTimeout)`);
  const generation = await retry(clock, pollMs, limit, () => parts.hold(hold));
  if (generation === undefined) throw late("no routing table held the clients of the state");
  const awaitEdge = async (edge: EdgeName) => {
    let busy: readonly string[] = [];
    const isDone = await retry(clock, pollMs, limit, async () => {
      const seen = await parts.readWrites(edge, limit).catch(() => null);
      if (seen === null || seen.generation < generation) return undefined;
      busy = seen.services.filter((name) => services.includes(name));
      return busy.length === 0 || undefined;
    });
    if (!isDone)
      throw late(
        busy.length > 0
          ? `${edge} still had unsafe requests at ${describeNames(busy)}`
          : `${edge} had not confirmed the hold`,
      );
  };
  await Promise.all(edges.map(awaitEdge));
}

async function catchUp(
  parts: SyncParts,
  copy: SyncParts["copies"][number],
  limit: AbortSignal,
): Promise<void> {
  const { name } = copy.spec;
  const source = await local(copy, limit);
  // Two copies without a position would count as equal.
  if (!source.hasPosition && source.received === undefined)
    throw new Error(`the status of ${name} has no position after its fence`);
  const isDone = await retry(
    parts.clock,
    pollMs,
    limit,
    async () => hasAllOf(await target(parts, copy, limit), source) || undefined,
  );
  if (!isDone) throw lagging(parts, name);
}

async function local(
  { spec, refresh }: SyncParts["copies"][number],
  limit: AbortSignal,
): Promise<Observation> {
  const seen = await refresh(limit);
  if (seen.problem) throw new Error(`the primary's copy of ${spec.name} is failing: ${seen.problem}`);
  return seen;
}

async function target(
  parts: SyncParts,
  { spec: { name } }: SyncParts["copies"][number],
  limit: AbortSignal,
): Promise<Observation> {
  const failing = (problem: string) =>
    new Error(`the copy of ${name} beside ${parts.to} is failing: ${problem}`);
  const seen = await parts.refreshTarget(name, limit).catch((error: unknown) => {
    throw limit.aborted ? lagging(parts, name) : failing(messageOf(error));
  });
  if (seen.problem) throw failing(seen.problem);
  return seen;
}

function lagging({ to, timeoutMs }: SyncParts, name: string): Error {
  return new Error(
    `the copy of ${name} beside ${to} had not caught up after ${describeSpan(timeoutMs)} (syncTimeout)`,
  );
}
