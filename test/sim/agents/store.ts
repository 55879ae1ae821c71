/** The ports `Clock` and `Store` for one process in a simulated world. */
import type { SharedRecord } from "../../../src/core/machine/event.ts";
import type { Clock } from "../../../src/ports/clock.ts";
import {
  type CasOutcome,
  type Store,
  type StoredRecord,
  StoreError,
  type WatchEvent,
  whyNotStorable,
} from "../../../src/ports/store.ts";
import type { Host } from "../../../src/sim/host.ts";
import { type Kernel, millis } from "../../../src/sim/kernel.ts";
import { Process } from "../../../src/sim/process.ts";
import type { SharedStore, Stored } from "../../../src/sim/shared-store.ts";

/** One life of a process. */
export interface Life {
  isAlive(): boolean;
  /** Runs `act` in the process: later if it is paused, and never after its death. */
  deliver(act: () => void): void;
}

const longestWait = millis(300_000);

export function simulatedClock(kernel: Kernel, host: Host, life: Life): Clock {
  const after: Clock["after"] = (ms, act) => {
    let isCancelled = false;
    const at = host.whenMonotonic(host.monotonicMs() + Math.max(1, ms));
    const wait = () => {
      if (isCancelled || !life.isAlive()) return;
      // In steps, because a daily timer would keep a killed process in memory.
      if (kernel.now + longestWait < at) kernel.after(longestWait, wait);
      else kernel.at(at, () => isCancelled || life.deliver(() => isCancelled || act()));
    };
    wait();
    return () => {
      isCancelled = true;
    };
  };
  // One for all timeouts: a stack trace for each would take most of a run's time.
  const reason = new DOMException("The operation was aborted due to timeout", "TimeoutError");
  return {
    now: () => host.monotonicMs(),
    wall: () => Math.floor(host.wallMs()),
    after,
    timeout(ms, ...others) {
      const { signal, abort } = following(others);
      after(ms, () => abort(reason));
      return signal;
    },
  };
}

/** Not `AbortSignal.any`: Node keeps such a signal while it has a listener, and with it a whole process that was killed. */
function following(sources: readonly AbortSignal[]) {
  const controller = new AbortController();
  const onAbort = () => abort(sources.find(({ aborted }) => aborted)?.reason);
  const abort = (reason: unknown) => {
    for (const source of sources) source.removeEventListener("abort", onAbort);
    controller.abort(reason);
  };
  for (const source of sources) source.addEventListener("abort", onAbort);
  if (sources.some(({ aborted }) => aborted)) onAbort();
  return { signal: controller.signal, abort };
}

/** The simulated store holds objects, which its oracle reads. */
const texts = new WeakMap<object, string>();

function recordOf(text: string): SharedRecord {
  const record = text.startsWith('{"') && text.endsWith("}") ? JSON.parse(text) : { text };
  texts.set(record, text);
  return record;
}

function storedOf({ key, revision, record }: Stored): StoredRecord | null {
  return record && { key, revision, value: texts.get(record) ?? JSON.stringify(record) };
}

export interface StoreOptions {
  readonly kernel: Kernel;
  readonly shared: SharedStore;
  readonly region: string;
  readonly life: Life;
  /** Called when a write has left the process. */
  readonly onWrite?: (key: string) => void;
  /** The revision up to which the history is gone. */
  readonly compacted?: () => number;
}

export function simulatedStore({ kernel, shared, region, life, onWrite, compacted }: StoreOptions): Store {
  const closing = new AbortController();
  const error = (code: StoreError["code"]) => new StoreError(code, false, code);

  /** Resolves with undefined when the signal aborts first. */
  const call = <T>(signal: AbortSignal, send: (reply: (result: T) => void) => void) =>
    new Promise<T | undefined>((resolve) => {
      if (signal.aborted) return resolve(undefined);
      const giveUp = () => resolve(undefined);
      signal.addEventListener("abort", giveUp, { once: true });
      if (!life.isAlive()) return;
      send((result) =>
        life.deliver(() => {
          signal.removeEventListener("abort", giveUp);
          resolve(result);
        }),
      );
    });

  const list: Store["list"] = async (prefix, signal) => {
    if (closing.signal.aborted) throw error("HOLDFAST_STORE_CLOSED");
    let isAnswered = false;
    const all = await call<readonly Stored[]>(signal, function ask(reply) {
      if (isAnswered || signal.aborted || !life.isAlive()) return;
      shared.list(region, reply);
      kernel.after(millis(500), () => ask(reply));
    });
    isAnswered = true;
    if (!all) throw error("HOLDFAST_STORE_TIMEOUT");
    const records = all.flatMap((one) => (one.key.startsWith(prefix) && storedOf(one)) || []);
    return {
      records: records.sort((a, b) => Buffer.compare(Buffer.from(a.key), Buffer.from(b.key))),
      revision: Math.max(0, ...all.map(({ revision }) => revision)),
    };
  };

  return {
    list,
    async get(key, signal) {
      if (whyNotStorable(key, null)) throw error("HOLDFAST_STORE_REFUSED");
      return (await list(key, signal)).records.find((record) => record.key === key) ?? null;
    },
    async compareAndSwap(key, expect, value, signal, orValue) {
      const because = closing.signal.aborted ? "it is closed" : whyNotStorable(key, value);
      if (because) return { kind: "unknown", because: `${because} (certainly not written)` };
      if (value === null && expect === 0) {
        const found = await list(key, signal).catch(() => null);
        if (found && found.records[0]?.key !== key) return { kind: "succeeded", revision: found.revision };
      }
      const record = value === null ? null : recordOf(value);
      const swap = { key, expect, record, over: orValue === undefined ? undefined : recordOf(orValue) };
      const outcome = await call<CasOutcome>(signal, (reply) => {
        shared.compareAndSwap(region, swap, (result, current) =>
          reply(
            result.kind === "conflict" ? { kind: "conflict", current: current && storedOf(current) } : result,
          ),
        );
        onWrite?.(key);
      });
      return outcome ?? { kind: "unknown", because: "no response in time (perhaps written)" };
    },
    async *watch(prefix, from, given) {
      const { signal } = following([given, closing.signal]);
      const queue: WatchEvent[] = [];
      let revision = from;
      if (from === 0 || from < (compacted?.() ?? 0)) {
        const snapshot = await list(prefix, signal).catch(() => null);
        if (!snapshot) return;
        revision = snapshot.revision;
        queue.push({ kind: "snapshot", ...snapshot });
      }
      let wake = () => {};
      let heardAt: number | null = kernel.now;
      const process = new Process();
      const push = (event: WatchEvent) => {
        heardAt = event.kind === "lost" ? null : kernel.now;
        queue.push(event);
        life.deliver(() => wake());
      };
      const checkSilence = () => {
        if (!life.isAlive() || !process.alive) return process.kill();
        if (heardAt !== null && heardAt + millis(1000) < kernel.now)
          push({ kind: "lost", because: "silence" });
        kernel.after(millis(200), checkSilence);
      };
      const onChange = (stored: Stored) => {
        revision = stored.revision;
        const { key } = stored;
        const record = storedOf(stored);
        const change = record
          ? ({ kind: "put", record } as const)
          : ({ kind: "deleted", key, revision } as const);
        push(
          key.startsWith(prefix)
            ? { kind: "changes", changes: [change], revision }
            : { kind: "progress", revision },
        );
      };
      process.start();
      const onHeard = () => push({ kind: "progress", revision });
      shared.watch({ region, process, life: process.life, onChange, onHeard }, revision);
      checkSilence();
      signal.addEventListener("abort", () => wake());
      try {
        while (!signal.aborted && life.isAlive()) {
          const event = queue.shift();
          if (event) yield event;
          else
            await new Promise<void>((resolve) => {
              wake = resolve;
            });
        }
      } finally {
        process.kill();
      }
    },
    close: async () => closing.abort(),
  };
}
