/** Read-only service while a data store has no primary: gathers the facts for `decisions.ts`, and reports the result. */
import type { AgentEventBody } from "../../core/machine/event.ts";
import type { AgentState, DataStoreState } from "../../core/machine/state.ts";
import type { MemberName } from "../../core/model/id.ts";
import { type MemberDiagnostic, readOnlyKey } from "../../core/model/member-diagnostic.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { OpenPortProbe } from "../../ports/port-probe.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { type Freshness, observeOutage, startWatch, usableUntil } from "./decisions.ts";

/** After a restart, the data counts as up to this much older than it is. */
const saveEveryMs: SpanMs = 10_000;
const probeEveryMs: SpanMs = 500;

export interface ReadOnlyParts {
  readonly openPortProbe?: OpenPortProbe;
  /** Keeps the age of each member's data across restarts. If omitted, a new agent does not know it. */
  readonly freshness?: {
    read(member: MemberName): Freshness | null;
    write(member: MemberName, freshness: Freshness): Promise<void>;
  };
}

interface Machine {
  state(): AgentState;
  dispatch(event: AgentEventBody): void;
}

export interface ReadOnlyFallback {
  /** Call this periodically. Returns null unless the member is to serve read-only sessions now. */
  advance(replayedAt: InstantMs | null): { readonly freshAt: InstantMs; readonly until: InstantMs } | null;
  remarks(): readonly MemberDiagnostic[];
}

/** Returns an entry for each local member whose data store has the setting. */
export function startReadOnlyFallbacks(
  runtime: Runtime,
  machine: Machine,
  parts: ReadOnlyParts,
): ReadonlyMap<MemberName, ReadOnlyFallback> {
  return new Map(
    Object.values(machine.state().dataStores).flatMap((store) => {
      const { dataStore, member } = store;
      if (!dataStore.readOnlyFallback || member === null || member === dataStore.walCopy?.name) return [];
      return [[member, startFallback(runtime, machine, parts, store, member)]];
    }),
  );
}

function startFallback(
  runtime: Runtime,
  machine: Machine,
  { freshness: file, openPortProbe }: ReadOnlyParts,
  initial: DataStoreState,
  member: MemberName,
): ReadOnlyFallback {
  const { clock, log, signal } = runtime;
  const { name, members } = initial.dataStore;
  const current = () => machine.state().dataStores[name] ?? initial;
  let saved = file?.read(member) ?? null;
  let watch = startWatch(clock.now(), saved);
  let remark: MemberDiagnostic | null = null;
  let isGateOpen = false;

  const probes = members.flatMap((one) => (one.name !== member && openPortProbe?.("gate", one.gate)) || []);
  let isProbing = false;
  const stopProbing = () => {
    for (const probe of probes) probe.disconnect();
  };
  signal.addEventListener("abort", stopProbing);
  runtime.every(`looking for a primary of ${name}`, probeEveryMs, () => {
    const { storeLoaded, topology } = machine.state();
    isGateOpen = isProbing && probes.some(({ result }) => result === "open");
    isProbing = !storeLoaded || current().lastRenewalSeenAt + 2 * topology.profile.renewMs < clock.now();
    if (!isProbing) return stopProbing();
    for (const probe of probes) probe.send();
  });

  const saving = runtime.every(`saving the age of ${member}`, saveEveryMs, async () => {
    const { freshness } = watch;
    if (freshness && freshness !== saved) await file?.write(member, freshness);
    saved = freshness;
  });

  return {
    advance(replayedAt) {
      const [now, store] = [clock.now(), current()];
      watch = observeOutage(watch, { now, state: machine.state(), store, isGateOpen, replayedAt });
      const { phase, freshness } = watch;
      const until = usableUntil(watch, store);
      const isWanted = phase !== "normal" && now < until;
      if (isWanted !== (store.isStandbyWanted ?? false)) {
        machine.dispatch({ kind: "standby-wanted", dataStore: name, isWanted });
        saving.wake();
      }
      const next = phase === "read-only" ? remarkOn(store, until, now) : null;
      if (next?.code !== remark?.code)
        log(next ? "warning" : "info", next?.text ?? `${name} has a primary again`, { member });
      remark = next;
      return phase === "read-only" && isWanted && freshness ? { freshAt: freshness.at, until } : null;
    },
    remarks: () => (remark ? [remark] : []),
  };
}

function remarkOn(
  { member, dataStore, local }: DataStoreState,
  until: InstantMs,
  now: InstantMs,
): MemberDiagnostic {
  const remark = (code: string, text: string) => ({ key: readOnlyKey, code, urgency: null, text });
  const maxAge = `readOnlyFallback.maxAge (${describeSpan(dataStore.readOnlyFallback?.maxAgeMs ?? 0)})`;
  if (until === Number.NEGATIVE_INFINITY)
    return remark("unknown-age", `${member} serves no reads, because the age of its data is unknown`);
  if (until <= now)
    return remark("too-old", `${member} serves no reads, because its data is older than ${maxAge}`);
  if (local.inspection?.state !== "standby")
    return remark("waiting", `${member} serves no reads until it runs as a standby`);
  return remark(
    "serving",
    `${member} serves possibly stale reads until a primary is back, or its data is older than ${maxAge}`,
  );
}
