/** Runs what follows the primary on this host: a supervisor of singletons for each member, its role-change hooks, and its following state. */

import type { AgentEventBody } from "../../core/machine/event.ts";
import { hookRole, singletonAction } from "../../core/machine/singletons/singletons.ts";
import type { AgentState } from "../../core/machine/state.ts";
import { stateSyncTimeoutMs } from "../../core/model/database/following-state.ts";
import type { Observation } from "../../core/model/database/observation.ts";
import { hostOf, regionOfHost } from "../../core/model/hosts.ts";
import type { HostName, MemberName } from "../../core/model/id.ts";
import type { MemberDiagnostic } from "../../core/model/member-diagnostic.ts";
import type { Member, Topology } from "../../core/model/topology.ts";
import type { Fencer } from "../../ports/fencer.ts";
import type { HostCommands } from "../../ports/host-commands.ts";
import type { Singletons } from "../../ports/singletons.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { unobserved } from "../../runtime/status-output.ts";
import { createHook } from "./hooks.ts";
import type { Copy } from "./state/copy.ts";
import { type FollowingStateOptions, startFollowingState } from "./state/following-state.ts";
import { createSupervisor, type Supervisor } from "./supervisor.ts";

export interface SingletonParts {
  readonly members: ReadonlyMap<MemberName, { readonly fencer: Fencer }>;
  /** Omitted if this agent runs no singletons or hooks. */
  readonly singletons?: {
    /** What this host allows. */
    readonly commands: HostCommands;
    readonly of: (member: Member) => Singletons;
  };
}

export interface HostSingletons {
  readonly supervisors: ReadonlyMap<MemberName, Supervisor>;
  /** Updates a standby's copy of following state, and returns its status. */
  refreshCopy(member: MemberName, name: string): Promise<Observation>;
  /** The state of a member's singletons, hooks and copies, for the status. */
  diagnosticsOf(member: MemberName): readonly MemberDiagnostic[];
}

/** A search of /proc takes some milliseconds. */
const superviseEveryMs = 500;
/** Clients of a TCP route may reach a server before its hook has run, so hooks are checked more often. */
const hooksEveryMs = 100;

export function startSingletons(
  runtime: Runtime,
  options: {
    readonly topology: Topology;
    readonly region: HostName;
    readonly parts: SingletonParts;
    readonly state: () => AgentState;
    readonly dispatch: (event: AgentEventBody) => void;
  } & Pick<FollowingStateOptions, "peers" | "edges">,
): HostSingletons {
  const { topology, region, parts } = options;
  const { clock, log, signal } = runtime;
  const host = parts.singletons;
  const supervisors = new Map<MemberName, Supervisor>();
  const reporters = new Map<MemberName, readonly Pick<Supervisor, "remarks">[]>();
  const copiesOf = new Map<MemberName, readonly Copy[]>();
  for (const store of topology.dataStores) {
    const { name: dataStore, members, singletons = [], onRoleChange = [] } = store;
    const member = members.find((one) => hostOf(one) === region);
    if (!member || !host) continue;
    // Until the store is loaded, a restarted agent has the lease but no holder state, and would stop the singletons of its own primary.
    const facts = () => (options.state().storeLoaded ? options.state().dataStores[dataStore] : undefined);
    const common = {
      variables: { data_store: dataStore, region: regionOfHost(topology, region) },
      clock,
      log,
      signal,
    };
    const supervisor = createSupervisor({
      ...common,
      singletons,
      processes: host.of(member),
      order() {
        const known = facts();
        return known ? singletonAction(known, clock.now()) : { kind: "keep" };
      },
      whyUnguarded: async (name, epoch) =>
        (await parts.members.get(member.name)?.fencer.whyUnguarded({ name, epoch })) ??
        `${member.name} is not open`,
    });
    const role = () => {
      const known = facts();
      return known ? hookRole(known) : null;
    };
    const hooks = onRoleChange.map((name) => createHook({ ...common, name, commands: host.commands, role }));
    const hook = { ...common, commands: host.commands };
    const copies = store.followingState
      ? startFollowingState(runtime, {
          ...options,
          store,
          hook,
          facts,
          stopServices: () => supervisor.stop(),
        })
      : [];
    supervisors.set(member.name, supervisor);
    copiesOf.set(member.name, copies);
    reporters.set(member.name, [supervisor, ...hooks, ...copies]);
    runtime.every(`the check of the singletons of ${dataStore}`, superviseEveryMs, () =>
      supervisor.reconcile(),
    );
    for (const hook of hooks) runtime.every(`a hook of ${dataStore}`, hooksEveryMs, () => hook.reconcile());
  }
  return {
    supervisors,
    async refreshCopy(member, name) {
      const all = copiesOf.get(member) ?? [];
      const limit = clock.timeout(
        stateSyncTimeoutMs({ followingState: all.map(({ spec }) => spec) }),
        signal,
      );
      const copy = all.find(({ spec }) => spec.name === name);
      return copy?.refresh(limit) ?? unobserved("unknown", `the topology of ${region} does not list it`);
    },
    diagnosticsOf: (member) => reporters.get(member)?.flatMap((one) => one.remarks()) ?? [],
  };
}
