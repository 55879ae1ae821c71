/** Runs the following state of one member: its copies, their part in a planned change, and the hold of their clients (STATE-1 to STATE-3). */

import type { AgentEventBody, StateReport } from "../../../core/machine/event.ts";
import { endedRenewalOf } from "../../../core/machine/singletons/following-state.ts";
import { hookRole } from "../../../core/machine/singletons/singletons.ts";
import type { AgentState, DataStoreState, PlannedChange } from "../../../core/machine/state.ts";
import {
  type FollowingState,
  type StateHold,
  stateSyncTimeoutMs,
} from "../../../core/model/database/following-state.ts";
import { messageOf } from "../../../core/model/error-code.ts";
import { hostOfMember } from "../../../core/model/hosts.ts";
import type { Revision } from "../../../core/model/id.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import type { DataStore } from "../../../core/model/topology.ts";
import { isPrimaryOnly } from "../../../core/traffic/primary-only.ts";
import type { OutcomeSources } from "../../../ports/outcomes.ts";
import type { Peers } from "../../../ports/peers.ts";
import type { Runtime } from "../../../runtime/runtime.ts";
import type { HookOptions, HookTask } from "../hooks.ts";
import { type Copy, startCopy } from "./copy.ts";
import { syncState } from "./sync.ts";

export interface FollowingStateOptions {
  readonly store: DataStore;
  readonly hook: Omit<HookOptions, "name" | "role">;
  readonly state: () => AgentState;
  /** Undefined until the control store is loaded. */
  readonly facts: () => DataStoreState | undefined;
  readonly dispatch: (event: AgentEventBody) => void;
  readonly peers: Pick<Peers, "refreshCopy">;
  readonly edges: Pick<OutcomeSources, "readWrites"> | undefined;
  readonly stopServices: () => Promise<void>;
}

/** The step `state` of one planned change. It lasts until that change ends. */
interface Move {
  readonly request: string;
  readonly ended: AbortController;
  hold?: StateHold;
  isFenced?: true;
  sync?: StateReport["sync"];
}

/** Clients are released after this time if a promotion keeps failing, since the service may work without that state. A slow one is awaited. */
const promotionWaitMs: SpanMs = 5000;
const everyMs: SpanMs = 100;

export function startFollowingState(runtime: Runtime, options: FollowingStateOptions): readonly Copy[] {
  const { store, facts, state } = options;
  const { clock } = runtime;
  let move: Move | null = null;
  let promotingSince: InstantMs | null = null;
  let lost: { readonly renewal: Revision; readonly at: InstantMs } | null = null;

  const taskOf = ({ name, rejoinEveryMs, replicatesItself }: FollowingState): HookTask | null => {
    const known = facts();
    const role = known && hookRole(known);
    const lease = known?.lease?.record;
    if (!role || replicatesItself) return role ?? null;
    const task = { ...role, variables: { failover_epoch: String(lease?.stateFailovers?.[name] ?? 0) } };
    if (role.role !== "standby")
      return { ...task, action: role.role === "demoted" || move?.isFenced ? "fence" : "promote" };
    // The new primary's copy is still a replica.
    return lease?.stateHold === "promotion" ? null : { ...task, action: "rejoin", repeatMs: rejoinEveryMs };
  };
  const copies = (store.followingState ?? []).map((spec) =>
    startCopy(runtime, spec, {
      ...options.hook,
      name: spec.name,
      role: () => taskOf(spec),
      primaryLostAt: () => lost?.at ?? null,
      onRun: () => loop.wake(),
    }),
  );
  const moved = copies.filter(({ spec }) => !spec.replicatesItself);

  const synchronize = async (current: Move, { request, to }: PlannedChange) => {
    const { topology, requests } = state();
    const { edges } = options;
    const result = await syncState(
      {
        clock,
        to,
        copies: moved,
        edges: topology.edges.map(({ name }) => name),
        services: topology.services
          .filter((one) => isPrimaryOnly(one) && one.dataStores[0] === store.name)
          .map(({ name }) => name),
        hasRoutes: store.tcpRoutes !== undefined,
        acceptsLoss: requests[request]?.record.acceptsStateLoss === true,
        timeoutMs: stateSyncTimeoutMs(store),
        refreshTarget: (name, signal) =>
          options.peers.refreshCopy(hostOfMember(store, to) ?? "", { member: to, name }, signal),
        readWrites: (edge, signal) =>
          edges?.readWrites(edge, signal) ?? Promise.reject(new Error("edges cannot be read")),
        hold(hold) {
          current.hold = hold;
          loop.wake();
          const table = state().routing.signed?.table;
          return table?.stores[store.name]?.stateHold === hold ? table.generation : undefined;
        },
        stopServices: options.stopServices,
        fence() {
          current.isFenced = true;
        },
      },
      AbortSignal.any([runtime.signal, current.ended.signal]),
    ).then(
      (synced) => ({ synced, problem: "" }),
      (error: unknown) => ({ synced: [], problem: messageOf(error) }),
    );
    current.sync = { request, ...result };
    loop.wake();
  };

  /** Starts and ends the move with its change. The end of a move undoes its fence, because the task becomes `promote` again. */
  const followChange = (change: PlannedChange | null | undefined) => {
    if (move && move.request !== change?.request) {
      move.ended.abort();
      move = null;
      for (const copy of moved) copy.wake();
    }
    if (move || !change || change.log.at(-1)?.step !== "state") return;
    const current = { request: change.request, ended: new AbortController() };
    move = current;
    void runtime.spawn(`the move of the state of ${store.name}`, () => synchronize(current, change));
  };

  /** Returns null while the lease's hold must stay as it is. */
  const currentReport = (known: DataStoreState): StateReport | null => {
    const role = hookRole(known);
    if (role?.role !== "primary") return null;
    if (move)
      return {
        epoch: role.epoch,
        ...(move.hold && { hold: move.hold }),
        ...(move.sync && { sync: move.sync }),
      };
    const isLate = (promotingSince ?? clock.now()) + promotionWaitMs <= clock.now();
    const runs = moved.map((copy) => copy.lastRun());
    return runs.every((run) => run !== null && (run.problem === "" || isLate)) ? { epoch: role.epoch } : null;
  };

  const loop = runtime.every(`the following state of ${store.name}`, everyMs, () => {
    const known = facts();
    if (!known) return;
    const renewal = endedRenewalOf(state(), known);
    if (renewal !== lost?.renewal) lost = renewal === null ? null : { renewal, at: clock.now() };
    if (moved.length === 0) return;
    followChange(known.holderState?.change);
    promotingSince = !move && hookRole(known)?.role === "primary" ? (promotingSince ?? clock.now()) : null;
    const report = currentReport(known);
    if (report && JSON.stringify(report) !== JSON.stringify(known.stateReport))
      options.dispatch({ kind: "state-reported", dataStore: store.name, report });
  });
  return copies;
}
