/** The fields of a data store for what follows its primary: singletons, role-change hooks, state and TCP routes. */
import type { DataStore } from "../../model/topology.ts";
import {
  byDefault,
  duration,
  list,
  map,
  object,
  optional,
  required,
  type ValueOf,
} from "../decoding/shape.ts";

const name = { kind: "name" } as const;

/** A switchover allows 30 s for stopping singletons and for a checkpoint (`machine/switchover.ts`). */
const stopTimeoutMaxMs = 20_000;

export const followPrimaryFields = {
  singletons: optional(
    list(
      object({
        run: required(name, "Name of the command in `/etc/holdfast/commands.yaml` of each member's host."),
        stopTimeout: byDefault(
          duration("10s", 0, stopTimeoutMaxMs),
          "10s",
          "Time between SIGTERM and SIGKILL in a planned stop, at most 20 s. A switchover waits for it while writes continue. When the lease is lost, the command gets SIGKILL at once.",
        ),
        serves: optional(
          { kind: "reference", to: "Service" } as const,
          "The `primary-only` service that this command runs. A planned change stops it only after its requests are held, and the status does not expect it to respond beside a standby. Absent: the command is a worker.",
        ),
      }),
    ),
    "Commands that run only on the host of the primary, such as a scheduler. The agent restarts them when they exit, and the fencer kills them before the lease expires. Absent: none.",
  ),
  onRoleChange: optional(
    list(name),
    "Names of commands in `/etc/holdfast/commands.yaml` that each member's host runs when the primary changes, and when its agent starts. They must be idempotent, and are retried until they succeed. Absent: none.",
  ),
  followingState: optional(
    list(
      object({
        run: required(
          name,
          "Name of the command in `/etc/holdfast/commands.yaml` of each member's host. It is a role-change hook that gets `HOLDFAST_ACTION`: `status`, `fence`, `promote` or `rejoin`.",
        ),
        maxLag: byDefault(
          duration("30s", 5000),
          "30s",
          "A copy that lacks older writes raises an alert, and a switchover to it is refused.",
        ),
        syncTimeout: byDefault(
          duration("20s", 1000, 600_000),
          "20s",
          "How long a planned change may hold the state's clients while requests finish and the target catches up. After that the change is refused. The longest value of the data store applies.",
        ),
        rejoinEvery: optional(
          duration("5s", 1000),
          "For a command whose `rejoin` copies once, as rsync does: the pause before a standby's host runs it again. Absent: `rejoin` starts a replication that continues by itself.",
        ),
        replicatesItself: optional(
          { kind: "boolean" } as const,
          "Every host's copy takes writes, and has all that were acknowledged, as in a replicated bucket. The command then gets only `status`. Absent: false.",
        ),
      }),
    ),
    "State outside PostgreSQL of which each member's host has a copy, such as uploads or a queue. The status shows each copy, and a planned change moves the state without a loss, or is refused. Absent: none.",
  ),
  tcpRoutes: optional(
    list(
      object({
        name: required(name, "Unique within the data store."),
        listen: required(
          map({ kind: "reference", to: "Edge" }, { kind: "address", example: "10.1.0.8:6380" }),
          "Where each edge accepts the clients of this route.",
        ),
        targets: required(
          map({ kind: "reference", to: "Region" }, { kind: "address", example: "10.1.0.6:6379" }),
          "The server in each region that can have the primary.",
        ),
        memberTargets: optional(
          map(name, { kind: "address", example: "10.1.1.6:6379" }),
          "For a region with several hosts: a target server for each member, used instead of the region's target while that member is the primary. Absent: none.",
        ),
      }),
    ),
    "TCP listeners at the edges that forward to a server in the region of the primary, such as Valkey. Absent: none.",
  ),
} as const;

const following = object(followPrimaryFields);

/** Leaves out each field that is absent or empty. */
export function assembleFollowPrimary({
  singletons,
  onRoleChange,
  followingState,
  tcpRoutes,
}: ValueOf<typeof following>): Pick<DataStore, keyof typeof followPrimaryFields> {
  return {
    ...(singletons?.length && {
      singletons: singletons.map(({ run, stopTimeout, serves }) => ({
        name: run,
        stopTimeoutMs: stopTimeout,
        ...(serves && { serves }),
      })),
    }),
    ...(onRoleChange?.length && { onRoleChange }),
    ...(followingState?.length && {
      followingState: followingState.map(({ run, maxLag, syncTimeout, rejoinEvery, replicatesItself }) => ({
        name: run,
        maxLagMs: maxLag,
        syncTimeoutMs: syncTimeout,
        ...(rejoinEvery && { rejoinEveryMs: rejoinEvery }),
        ...(replicatesItself && { replicatesItself }),
      })),
    }),
    ...(tcpRoutes?.length && {
      tcpRoutes: tcpRoutes.map(({ memberTargets, ...route }) =>
        memberTargets ? { ...route, memberTargets } : route,
      ),
    }),
  };
}
