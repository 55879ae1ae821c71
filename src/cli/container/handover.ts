/** Moves traffic and primaries away before a container stops, and back after it has started. Safety never depends on this. */
import { setTimeout as sleep } from "node:timers/promises";
import { HoldfastError } from "../../core/model/error-code.ts";
import { hostOf } from "../../core/model/hosts.ts";
import { hostScope, isHostScope, regionOfScope, type Scope, scopeOf } from "../../core/model/scope.ts";
import { sessionWaitMs } from "../../core/model/session.ts";
import { maintenanceOf, notReadyReason } from "../../core/model/shutdown-blockers.ts";
import type { DataStoreView, StatusView } from "../../core/model/status.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { type Connection, connect, nullWhilePending } from "../connect.ts";
import { order, untilRouted } from "../drains.ts";
import { move } from "../maintenance.ts";
import { filesIn } from "../setup/host.ts";
import { checkStoreQuorum } from "../store-quorum.ts";
import { isRestarting, nextHandoverStep, nextUpgradeStep, restartMarker } from "./handover-step.ts";

export interface Handover {
  readonly connection: Connection;
  readonly host: string;
  /** Resolves with why etcd would lose its majority without the scope, or with null if it would not. */
  readonly checkQuorum: (scope: Scope) => Promise<string | null>;
  readonly log: (text: string) => void;
}

export function agentAccess(configDir: string) {
  const { topology, token } = filesIn(configDir);
  return { topology, tokenFile: process.env.HOLDFAST_TOKEN_FILE ?? token };
}

/** Reads the token, which may be rotated later. */
export function handoverOf(
  { configDir, host, log }: Pick<Handover, "host" | "log"> & { readonly configDir: string },
  through: "own-agent" | "any-agent",
): Handover {
  const { topology, token } = filesIn(configDir);
  const connection = connect({
    ...agentAccess(configDir),
    // The upgrade job begins the maintenance that the host's next pod ends, so both must own the same hold.
    onBehalfOf: host,
    ...(through === "own-agent" && { agent: host }),
  });
  const checkQuorum = (scope: Scope) => checkStoreQuorum(scope, connection, { topology, tokenFile: token });
  return { connection, host, checkQuorum, log };
}

/** Maintenance silences alerts, so it expires if the container does not return. */
const maintenanceMs: SpanMs = 600_000;
const beginMaintenance = { maintenance: true, percent: 100, why: restartMarker, forMs: maintenanceMs };
const endMaintenance = { maintenance: true, percent: 0, why: restartMarker };
/** Longer than a failover with the longest lease. If the outage lasts longer, no handover is possible. */
const outageMs: SpanMs = 20_000;
/** For requests in flight, which may still need this edge for their SQL sessions. */
const drainMs: SpanMs = 3000;
/** Allows four attempts. Other hosts wait while a failback is pending. */
const failbackMs: SpanMs = 60_000;
const retryMs: SpanMs = 2000;
const pollMs: SpanMs = 250;
const waiting = "waiting to stop: ";

/** Resolves when the host may stop, at the latest after `withinMs`. */
export async function handOver(handover: Handover, withinMs: SpanMs, interrupt: AbortSignal): Promise<void> {
  interrupt.throwIfAborted();
  const finished = new AbortController();
  const signal = AbortSignal.any([finished.signal, interrupt]);
  const late = sleep(withinMs, `the handover has not finished within ${withinMs / 1000} s`, { signal });
  const because = await Promise.race([late, leave(handover, withinMs, signal)]).finally(() =>
    finished.abort(),
  );
  handover.log(`stopping: ${because}`);
}

/** The handover of a host that need not stop. Resolves with null if it may, or else undoes the handover and resolves with the reason. */
export async function takeTurn(
  handover: Handover,
  withinMs: SpanMs,
  interrupt: AbortSignal,
): Promise<string | null> {
  let because = "";
  const log = (text: string) => {
    because = text.replace(waiting, "");
    handover.log(text);
  };
  const deadline = AbortSignal.timeout(withinMs);
  try {
    await leave({ ...handover, log }, Number.POSITIVE_INFINITY, AbortSignal.any([interrupt, deadline]));
    return null;
  } catch (error) {
    // If this fails too, the maintenance expires.
    await resume(handover, AbortSignal.timeout(outageMs)).catch(() => undefined);
    if (!deadline.aborted && !interrupt.aborted) throw error;
    return because;
  }
}

/** With an infinite `withinMs`, it resolves only after a complete handover. */
async function leave(
  { connection, host, checkQuorum, log }: Handover,
  withinMs: SpanMs,
  signal: AbortSignal,
): Promise<string> {
  const pause = (ms: SpanMs) => sleep(Math.max(0, ms), undefined, { signal });
  const mustStop = Number.isFinite(withinMs);
  let servedAt = performance.now();
  let urgentAt = servedAt + 0.8 * withinMs;
  let [drainedAt, waitedAt] = [0, 0];
  let keepsRequests = false;
  for (; ; await pause(pollMs)) {
    try {
      const status = connection.ask((client) => client.status());
      const view = await (mustStop ? nullWhilePending(status) : status);
      if (view && !view.isStoreLost && view.dataStores.some(({ primary }) => primary !== null))
        servedAt = performance.now();
      if (mustStop && servedAt + outageMs < performance.now())
        return "this host has no primary, no control store, or no status from its agent";
      if (view === null) continue;
      const scope = scopeFor(view, host, keepsRequests);
      const step = (mustStop ? nextHandoverStep : nextUpgradeStep)(view, scope, urgentAt < performance.now());
      switch (step.kind) {
        case "begin": {
          // A host that has just returned is about to take its primaries back.
          if (performance.now() < waitedAt + retryMs) break;
          const need = await checkQuorum(scope);
          log(need ? `${waiting}without this host, ${need}` : `beginning the maintenance of ${scope}`);
          if (need) break;
          await untilRouted(connection, await order(connection, scope, beginMaintenance));
          drainedAt = performance.now();
          break;
        }
        case "withdraw":
          await untilRouted(connection, await order(connection, scope, endMaintenance));
          // The other host may have withdrawn too.
          await pause(Math.random() * 2 * retryMs);
          break;
        case "switchover": {
          // Long SQL must not use up the time before this host is stopped.
          const waitMs = Math.max(0, Math.round((urgentAt - performance.now()) / 2));
          const sessions = waitMs < sessionWaitMs ? { waitMs } : undefined;
          const refusal = await move(connection, { ...step, toRegion: null, sessions }, restartMarker);
          log(refusal || `switched ${step.dataStore} over`);
          if (refusal) await pause(retryMs);
          break;
        }
        case "wait":
          log(waiting + step.because);
          waitedAt = performance.now();
          break;
        case "stop":
          // Keeps reading the status meanwhile: another host may have begun at the same moment.
          if (performance.now() < drainedAt + drainMs) break;
          return step.because;
        default:
          return step satisfies never;
      }
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      log(`cannot hand over: ${error.message}`);
      await pause(retryMs);
      const isRefused = error.code === "HOLDFAST_DRAIN_REFUSED";
      const view = await nullWhilePending(connection.ask((client) => client.status()));
      if (!isRefused || !view) continue;
      // A refusal for lack of capacity lasts. One because another host was quicker does not.
      const scope = scopeFor(view, host, keepsRequests);
      if (nextHandoverStep(view, scope, false).kind !== "begin") continue;
      if (isHostScope(scope)) urgentAt = 0;
      else keepsRequests = true;
    }
  }
}

/**
 * The only host of a region takes the region's edge with it, so the whole region is drained. If that is refused, the
 * maintenance of the host alone reserves its turn, and moves no requests.
 */
function scopeFor(view: StatusView, host: string, keepsRequests = false): Scope {
  const region = regionOfScope(hostScope(view, host));
  const own = scopeOf({ region, hostName: host });
  const hasNeighbours = view.regions.some(({ name, hosts = [] }) => name === region && 1 < hosts.length);
  return hasNeighbours || keepsRequests || isRestarting(view, own) ? own : region;
}

/** Null once `resume` has ended the host's maintenance. */
export function notResumedReason(view: StatusView, host: string): string | null {
  const scope = scopeFor(view, host);
  const maintenance = isRestarting(view, scope) ? `${scope} is still in maintenance` : null;
  return notReadyReason({ ...view, services: [] }, scope) || maintenance;
}

/** Ends the maintenance that the previous container began, once this host's standbys stream, and moves its primaries back. */
export async function resume(handover: Handover, signal: AbortSignal): Promise<void> {
  const { connection, host, log } = handover;
  // Outlives an iteration, because an order can take effect although its response is lost.
  let led: readonly string[] | null = null;
  for (const until = performance.now() + maintenanceMs; performance.now() < until;) {
    await sleep(4 * pollMs, undefined, { signal });
    const view = await nullWhilePending(connection.ask((client) => client.status()));
    if (!view?.routing) continue;
    const scope = scopeFor(view, host);
    // A service may have no instance here, such as in a standby region.
    if (notReadyReason({ ...view, services: [] }, scope) !== "") continue;
    if (signal.aborted) return;
    if (isRestarting(view, scope)) {
      led = maintenanceOf(view, scope)?.maintenance?.led ?? [];
      if ((await nullWhilePending(order(connection, scope, endMaintenance))) === null) continue;
    }
    if (led === null) return;
    log(`the maintenance of ${scope} has ended`);
    for (const store of view.dataStores)
      if (led.includes(store.name)) await failBack(handover, store, scope, signal);
    return;
  }
}

/** Retries, because the primary's agent may not see this host as ready yet. Any change of primary ends the retries. */
async function failBack(
  { connection, host, log }: Handover,
  { name: dataStore, members, epoch }: DataStoreView,
  scope: Scope,
  signal: AbortSignal,
): Promise<void> {
  const own = members.find((member) => hostOf(member) === host);
  if (!own || own.role === "primary") return;
  const target = { dataStore, toRegion: own.region, ...(scope !== own.region && { toMember: own.name }) };
  const until = performance.now() + failbackMs;
  for (let delayMs = pollMs; performance.now() + delayMs < until; delayMs *= 4) {
    await sleep(delayMs, undefined, { signal });
    try {
      const { dataStores } = await connection.ask((client) => client.status());
      if (dataStores.find(({ name }) => name === dataStore)?.epoch !== epoch) return;
      const refusal = await move(connection, { kind: "failback", ...target }, restartMarker);
      log(refusal || `switched ${dataStore} back`);
      if (!refusal) return;
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      log(`cannot switch ${dataStore} back: ${error.message}`);
    }
  }
}
