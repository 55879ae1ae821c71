/** The faults of a run as data. A list of faults is a schedule, and a schedule is a JSON file, so that anyone can repeat the run. */
import type { Micros } from "./kernel.ts";

export interface Fault {
  readonly kind: FaultKind;
  /** Start of the fault; with `after`: the delay after that moment. */
  readonly at: Micros;
  /** Reactive: the fault begins after the `count`-th such moment instead of at a fixed time. */
  readonly after?: {
    readonly moment: "claimed" | "promoted" | "committed" | "vacant";
    readonly count: number;
  };
  /** The index of the affected region, or -1 for the region that holds the lease when the fault begins. */
  readonly a: number;
  /** Index of the second region, if the fault is between two. */
  readonly b: number;
  /** The duration after which the fault heals by itself (SAFE-15), or 0 for an instantaneous fault. */
  readonly lasts: Micros;
  /** The severity: a share, a factor or milliseconds, depending on the kind. */
  readonly size: number;
}

/** A fault as it struck. `hosts` has its host, or both ends of its link. */
export interface InjectedFault {
  readonly kind: FaultKind;
  readonly hosts: readonly string[];
  readonly until: Micros;
}

/** Omitted fields default to 0. */
export function fault(
  kind: FaultKind,
  at: Micros,
  overrides: Partial<Omit<Fault, "kind" | "at">> = {},
): Fault {
  return { kind, at, a: 0, b: 0, lasts: 0, size: 0, ...overrides };
}

/** A fault that lasts this long or longer is not healed at the end. The other regions must work without that region. */
export const forever: Micros = 10_000_000_000;

/** Kind -> what happens, and what `size` means. */
export const faultKinds = {
  "kill-region": "the host loses power, and all its processes stop",
  "pause-region": "the whole host freezes; `size` 1: all its processes do, but its kernel responds",
  "crash-agent": "the agent's process dies",
  "restart-agent": "the agent announces its stop, exits, and starts again",
  "pause-agent": "the agent's process is stopped, or its event loop stalls",
  clone:
    "a copy of a region's host is started beside it: its agent runs, and PostgreSQL does not, because the original has its address",
  "kill-postgres": "all processes of the member die",
  "pause-postgres": "all processes of the member are stopped",
  saturated: "a member works, but its agent's queries wait for `size` milliseconds",
  spinning: "a primary uses its CPUs, but completes no commit and no query",
  "connections-used-up": "a member refuses its agent's connection",
  "kill-fencer": "the fencer dies",
  "pause-fencer": "the fencer is stopped",
  "kill-gate": "the gate dies",
  "pause-gate": "the gate is stopped",
  "kill-edge": "the edge dies",
  cut: "no packets pass between two regions",
  "cut-one-way": "no packets pass from one region to another",
  isolate: "no packets pass to or from a region",
  delay: "messages take longer, by `size` milliseconds",
  loss: "a share of the messages is lost",
  "datagram-loss": "a share of all UDP packets is lost",
  resend: "a share of the packets between two regions is lost, and TCP sends them again",
  flap: "a link flaps every `size` milliseconds",
  "gate-blocked": "a firewall drops the connections from one region to the gate of another",
  "replication-blocked":
    "a firewall drops the connections from one region to the replication port of another",
  "store-down": "the store does not answer",
  "store-deaf": "the store does not answer one region",
  "store-mute": "messages from one region to the store are lost, and those from the store arrive",
  "store-slow": "the store takes `size` times as long",
  "store-loses-replies": "a share of the replies of successful writes is lost",
  "store-restored":
    "all processes stop, the store is restored to its state of `size` milliseconds before, and all processes restart",
  "store-voter": "the store's voter in a region is stopped",
  "store-leader": "the store's leader is stopped, and for `size` milliseconds no other is elected",
  "disk-slow": "a member's disk takes `size` times as long",
  "disk-hung": "a member's disk does not answer",
  "storage-stalled":
    "a member's volume completes no write and its processes cannot be killed, but PostgreSQL responds to queries",
  "storage-slow": "each flush of a member takes `size` milliseconds longer",
  "storage-overloaded": "flushes are slow because of load; `size` 0: no flush completes",
  "cpu-starved": "flushes are slow because the processes that flush get no CPU time",
  "disk-full": "a member's disk is full, and can still be read",
  wipe: "a member's disk is lost, and the member is killed",
  rollback: "the primary's disk is rolled back to before the published position, and the primary is killed",
  snapshot:
    "a standby's host is rolled back by `size` milliseconds, to before a position that it had confirmed, and restarts",
  resume:
    "the first primary's host is resumed from a snapshot with its memory, `size` milliseconds old, and its agent starts again (RIVAL-3)",
  restore:
    "a member's disk is restored from an old backup, so that it is another incarnation, and the member is killed",
  damage: "pages of a member's copy fail their checksum, until it is rebuilt",
  "lose-lease": "the record of the lease is deleted",
  "clock-jump": "a wall clock jumps by `size` milliseconds",
  "restart-all": "all processes stop, and restart in random order",
  batch: "a batch job writes `size` bytes of WAL",
  switchover: "an operator requests a switchover to a region",
  "force-failover": "an operator accepts the loss of writes",
  failback: "an operator requests a failback",
  reseed: "an operator requests a reseed of a damaged standby",
  restart: "an operator requests a rolling restart; `size` 1: with a lower value of a coupled setting",
} as const;

export type FaultKind = keyof typeof faultKinds;
