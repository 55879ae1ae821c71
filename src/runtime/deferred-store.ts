/** Lets an agent start before its control store responds. Until the store is open, calls fail as in any outage of the store. */
import type { SpanMs } from "../core/model/time.ts";
import type { Clock } from "../ports/clock.ts";
import { type Store, StoreError } from "../ports/store.ts";
import { retry, sleep } from "./waiting.ts";

const retryMs: SpanMs = 200;
/** Longer than one attempt to open the store, so that the first report has the cause. */
const reportEveryMs: SpanMs = 7000;

/** `onRefused` gets an error that no retry can fix, such as a store whose records have moved. */
export function deferStore(
  open: () => Promise<Store>,
  clock: Clock,
  onRefused: (error: unknown) => void,
): Store {
  const closed = new AbortController();
  const settled = new AbortController();
  let store: Store | undefined;
  let failure = new StoreError("HOLDFAST_STORE_TIMEOUT", true, "no response since this agent started");

  void retry(clock, retryMs, closed.signal, () =>
    open().catch((error: unknown) => {
      if (!(error instanceof StoreError && error.retryable)) throw error;
      failure = error;
      return undefined;
    }),
  ).then(async (opened) => {
    if (closed.signal.aborted) await opened?.close();
    else store = opened;
    settled.abort();
  }, onRefused);

  const waitFor = async (signal: AbortSignal): Promise<Store | undefined> => {
    const waiting = AbortSignal.any([signal, settled.signal]);
    while (!waiting.aborted) await sleep(clock, reportEveryMs, waiting);
    return store;
  };
  const demand = async (signal: AbortSignal) => (await waitFor(signal)) ?? Promise.reject(failure);

  return {
    get: async (key, signal) => (store ?? (await demand(signal))).get(key, signal),
    list: async (prefix, signal) => (store ?? (await demand(signal))).list(prefix, signal),
    async compareAndSwap(key, expect, value, signal, orValue) {
      const opened = store ?? (await waitFor(signal));
      return (
        opened?.compareAndSwap(key, expect, value, signal, orValue) ?? {
          kind: "unknown",
          because: failure.message,
        }
      );
    },
    async *watch(prefix, from, signal) {
      const waiting = AbortSignal.any([signal, settled.signal]);
      while (!waiting.aborted) {
        await sleep(clock, reportEveryMs, waiting);
        if (!waiting.aborted) yield { kind: "lost", because: failure.message };
      }
      if (store) yield* store.watch(prefix, from, signal);
    },
    silentMembers: () => store?.silentMembers?.() ?? [],
    replaceSlowLeader: async (signal) => (await store?.replaceSlowLeader?.(signal)) ?? null,
    resignNearestLeader: async (signal) => (await store?.resignNearestLeader?.(signal)) ?? false,
    attractLeader: async (here, signal) => (await store?.attractLeader?.(here, signal)) ?? null,
    async close() {
      closed.abort();
      settled.abort();
      await store?.close();
    },
  };
}
