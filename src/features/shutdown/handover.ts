/**
 * Switches the local primaries over when their host shuts down. The agent makes the requests itself, so they need no account.
 * Safety never depends on this: a primary that stays is fenced, as in any failure.
 */
import { automaticRequester, shutdownRequestPrefix } from "../../core/machine/failback.ts";
import type { AgentState } from "../../core/machine/state.ts";
import type { StoreName } from "../../core/model/id.ts";
import type { RequestBody } from "../../core/model/status.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { sleep } from "../../runtime/waiting.ts";

type HandoverRuntime = Pick<Runtime, "clock" | "log" | "signal">;

interface Options {
  readonly state: () => AgentState;
  readonly submit: (id: string, body: RequestBody, signal: AbortSignal) => Promise<unknown>;
}

/** The limit for a switchover, whose checkpoints can take long. Service managers wait somewhat longer. */
export const handoverMaxMs: SpanMs = 60_000;
/** The limit for each wait for other hosts, before and after the switchover. They may be shutting down too. */
const otherHostsMaxMs: SpanMs = 10_000;
const pollMs: SpanMs = 100;

/** Resolves when the host may stop. */
export async function handOverPrimaries(runtime: HandoverRuntime, options: Options): Promise<void> {
  const state = options.state();
  const { mode, handOverAtShutdown = mode === "auto", dataStores } = state.topology;
  const movable = dataStores.filter(({ name, members }) => members.length > 1 && holdsLease(state, name));
  await Promise.all(
    movable.map(async ({ name }) => {
      const problem = handOverAtShutdown
        ? await handOver(runtime, options, name)
        : "the topology does not enable handOverAtShutdown";
      if (problem === null) runtime.log("info", `handed over the primary of ${name} before the shutdown`);
      else runtime.log("warning", `the host shuts down without a complete handover of ${name}: ${problem}`);
    }),
  );
}

/** Resolves with the reason why the switchover has not succeeded, or with null. */
async function handOver(
  { clock, signal }: HandoverRuntime,
  { state, submit }: Options,
  dataStore: StoreName,
): Promise<string | null> {
  const id = `${shutdownRequestPrefix}${dataStore}-${Math.round(clock.wall())}`;
  const body: RequestBody = {
    kind: "switchover",
    dataStore,
    toRegion: null,
    // A request that stays pending must not move a later primary.
    ifEpoch: state().dataStores[dataStore]?.lease?.record.epoch ?? 0,
    by: automaticRequester,
    why: `${state().self} is shutting down`,
  };
  const startedAt = clock.now();
  let activeAt = startedAt;
  await submit(id, body, clock.timeout(otherHostsMaxMs, signal));
  for (; ; await sleep(clock, pollMs, signal)) {
    const request = state().requests[id]?.record;
    if (request?.status === "succeeded") return null;
    if (request?.status === "running" && holdsLease(state(), dataStore)) activeAt = clock.now();
    const isOpen = !request || request.status === "pending" || request.status === "running";
    const deadline = Math.min(startedAt + handoverMaxMs, activeAt + otherHostsMaxMs);
    if (!isOpen || deadline <= clock.now() || signal.aborted)
      return request
        ? `the switchover is ${request.status}: ${request.detail}`
        : "the request has not reached the control store";
  }
}

function holdsLease({ dataStores }: AgentState, dataStore: StoreName): boolean {
  const { lease, member } = dataStores[dataStore] ?? {};
  return lease?.record.phase === "committed" && lease.record.holder === member;
}
