/**
 * Instructive fault schedules, each with the statement that it must demonstrate. Their transcripts are stored
 * next to this file.
 */
import { nothingAblated } from "../../src/sim/ablation.ts";
import type { Fault } from "../../src/sim/fault.ts";
import { millis, seconds } from "../../src/sim/kernel.ts";
import type { Plan } from "../../src/sim/plan.ts";
import { plainShape, type Shape } from "../../src/sim/shapes.ts";

export interface Story {
  /** Name of the transcript. */
  readonly name: string;
  readonly summary: string;
  readonly plan: Plan;
  /** Text that the transcript must contain, and text that it must not. */
  readonly says: readonly RegExp[];
  readonly never: readonly RegExp[];
  /** Longest time without an acknowledged write, in milliseconds. */
  readonly gapMaxMs: number;
}

const at = seconds(10);

function plan(
  faults: readonly Partial<Fault>[],
  more: {
    readonly shape?: Partial<Shape>;
    readonly store?: "etcd" | "embedded";
    readonly untilS?: number;
  } = {},
): Plan {
  return {
    world: {
      seed: 7,
      shape: { ...plainShape, ...more.shape },
      store: more.store ?? "etcd",
      clients: 6,
      thinkMs: 50,
      ablation: nothingAblated,
      tellStory: true,
      drift: 0,
    },
    faults: faults.map((fault) => ({ kind: "cut", at, a: 0, b: 0, lasts: 0, size: 0, ...fault })),
    healAt: at + seconds(more.untilS ?? 20),
    broken: null,
    resumesWithin: null,
    changesMax: null,
  };
}

export const stories: readonly Story[] = [
  {
    name: "region-lost",
    summary:
      "A region goes silent. The other two vote, seal their standbys and promote one. The lost primary rejoins as a standby.",
    plan: plan([{ kind: "kill-region", lasts: seconds(15) }]),
    says: [/epoch 2 is committed/, /pg-west becomes a standby of /],
    never: [/epoch 3/],
    gapMaxMs: 9500,
  },
  {
    name: "github-2018-43-seconds",
    summary:
      "GitHub, 21 October 2018: a partition of 43 seconds became an incident of 24 hours, because both sides accepted writes. Here the isolated side holds its writes and stops its primary, and the other side fails over once. The old primary then rejoins as a standby. Its diverged WAL is saved, and no acknowledged write is lost.",
    plan: plan([{ kind: "isolate", lasts: seconds(43) }], { untilS: 60 }),
    says: [/writes are paused/, /end pg-west/, /epoch 2 is committed/, /pg-west becomes a standby of /],
    never: [/epoch 3/, /is promoted in epoch 1$.*is promoted in epoch 1$/],
    gapMaxMs: 9500,
  },
  {
    name: "postgres-crash",
    summary:
      "PostgreSQL crashes and its agent lives. The agent fences it and releases the lease, so the failover does not wait for the expiry (LEASE-4).",
    plan: plan([{ kind: "kill-postgres" }], { untilS: 10 }),
    says: [/PostgreSQL of pg-west is stopped/, /epoch 1 is vacant/, /epoch 2 is committed/],
    never: [/has expired/],
    gapMaxMs: 2000,
  },
  {
    name: "frozen-agent",
    summary:
      "The agent freezes while PostgreSQL keeps running. The fencer kills PostgreSQL before another region may claim the lease (SAFE-6).",
    plan: plan([{ kind: "pause-agent", lasts: seconds(15) }]),
    says: [/ends pg-west: no keepalive in epoch 1/, /epoch 2 is committed/],
    never: [/epoch 3/],
    gapMaxMs: 9500,
  },
  {
    name: "frozen-region",
    summary:
      "A whole host freezes for 15 seconds and resumes as a stale primary. The gate and the fencer enforce the lease's expiry by their own clock.",
    plan: plan([{ kind: "pause-region", lasts: seconds(15) }]),
    says: [/epoch 2 is committed/, /pg-west is no longer the primary|pg-west stops being primary of epoch 1/],
    never: [/epoch 3/],
    gapMaxMs: 9500,
  },
  {
    name: "store-lost",
    summary:
      "The control store is down for 20 seconds. No traffic moves, no standby is promoted, and writes continue, because the other agents promise not to claim the lease (LEASE-6, SAFE-9).",
    plan: plan([{ kind: "store-down", lasts: seconds(20) }], { store: "embedded", untilS: 25 }),
    says: [/store-down/],
    never: [/epoch 2/, /writes are paused/],
    gapMaxMs: 600,
  },
  {
    name: "store-leader-lost",
    summary:
      "The control store's leader stops. The election ends before writes would freeze, so clients notice nothing (SAFE-8).",
    plan: plan([{ kind: "store-leader", lasts: seconds(10) }]),
    says: [/leads the store/],
    never: [/epoch 2/, /writes are paused/],
    gapMaxMs: 2500,
  },
  {
    name: "store-elects-late",
    summary:
      "The control store has no leader for twice the lease. Its other members still respond to watches, but accept no write. The other agents promise not to claim the lease, and writes continue (LEASE-6).",
    plan: plan([{ kind: "store-leader", lasts: seconds(10), size: 3000 }], { shape: { profile: "fast" } }),
    says: [/leads the store/],
    never: [/epoch 2/, /writes are paused/],
    gapMaxMs: 1000,
  },
  {
    name: "switchover",
    summary:
      "A switchover: the primary announces it, holds and drains its clients, and shuts down cleanly. The named standby is promoted.",
    plan: plan([{ kind: "switchover", a: 2 }], { untilS: 10 }),
    says: [/handed over to pg-east/, /epoch 2 is committed: pg-east/],
    never: [/epoch 3/, /has expired/],
    gapMaxMs: 2000,
  },
  {
    name: "switchover-of-two",
    summary:
      "A switchover with only two members. The new primary's commits wait for the old one, which therefore restarts at once instead of waiting for one lease.",
    plan: plan([{ kind: "switchover", a: 1 }], {
      shape: { members: 2, witnesses: 1, profile: "cautious" },
      untilS: 10,
    }),
    says: [/handed over to pg-central/, /epoch 2 is committed: pg-central/],
    never: [/epoch 3/, /has expired/],
    gapMaxMs: 1000,
  },
  {
    name: "target-lost-in-switchover",
    summary:
      "The target of a switchover is lost just after the old primary has stopped. Another member with the final WAL position becomes primary.",
    plan: plan(
      [
        { kind: "switchover", a: 2 },
        {
          kind: "kill-region",
          a: 2,
          at: millis(1),
          after: { moment: "vacant", count: 1 },
          lasts: seconds(30),
        },
      ],
      { untilS: 30 },
    ),
    says: [/epoch 1 is vacant/, /epoch \d is committed: pg-(west|central)/],
    never: [],
    gapMaxMs: 12000,
  },
  {
    name: "claimant-lost",
    summary:
      "The claimant is lost after its promotion, and before it commits its claim. The claim expires, the old primary's evidence still counts, and no standby follows the uncommitted primary (TRAP-3, TRAP-7, TRAP-10).",
    plan: plan(
      [
        { kind: "kill-region", lasts: seconds(20) },
        {
          kind: "kill-region",
          a: -1,
          at: 0,
          after: { moment: "promoted", count: 2 },
          lasts: seconds(40),
        },
      ],
      { shape: { members: 5, acknowledgements: 2 }, untilS: 45 },
    ),
    says: [/is promoted in epoch 2/, /epoch 3 is committed/],
    never: [/epoch 2 is committed/],
    gapMaxMs: 25000,
  },
  {
    name: "damaged-standby",
    summary:
      "A standby has pages with wrong checksums, and no longer counts as a copy. When the primary's region is lost, the other standby is promoted. An operator then reseeds the damaged one (CLAIM-1).",
    plan: plan(
      [
        { kind: "damage", a: 1 },
        { kind: "kill-region", at: at + seconds(5), lasts: seconds(15) },
        { kind: "reseed", a: 2, at: at + seconds(25) },
        { kind: "reseed", a: 1, at: at + seconds(26) },
      ],
      { untilS: 40 },
    ),
    says: [
      /the data of pg-central is damaged/,
      /epoch 2 is committed: pg-east/,
      /pg-central becomes a standby of pg-east \(epoch 2\), from a new clone/,
    ],
    never: [/claimed for pg-central/, /pg-east becomes .* from a new clone/, /epoch 3/],
    gapMaxMs: 9500,
  },
  {
    name: "rolling-restart",
    summary:
      "An operator restarts all members: the standbys in turn, and then the primary after a switchover. The coordinating agent dies midway, and the next one resumes from the request's record (RESTART-3).",
    plan: plan([{ kind: "restart" }, { kind: "crash-agent", at: at + seconds(1), lasts: seconds(2) }], {
      untilS: 30,
    }),
    says: [/restart pg-central/, /restart pg-east/, /epoch 2 is committed/],
    never: [/restart pg-west/, /epoch 3/],
    gapMaxMs: 2500,
  },
  {
    name: "restart-in-place",
    summary:
      "A restart that lowers the connection limit. A standby needs at least its primary's limit, so the primary restarts first, in place and in the same epoch (RESTART-2).",
    plan: plan([{ kind: "restart", size: 1 }], { untilS: 20 }),
    says: [
      /restart pg-west[\s\S]*restart pg-central[\s\S]*restart pg-east/,
      /pg-west is the primary of epoch 1$/m,
    ],
    never: [/epoch 2/, /restart pg-west[\s\S]*restart pg-west/],
    gapMaxMs: 1500,
  },
  {
    name: "advise-host-returns",
    summary:
      "Without automatic failover, the primary's host returns after 40 seconds. Its agent records the whole outage, although it was not running.",
    plan: plan([{ kind: "kill-region", lasts: seconds(40) }], { shape: { mode: "advise" }, untilS: 70 }),
    says: [/restart declared: pg-west is primary in epoch 2, writable after 4\d{4} ms/],
    never: [/epoch 3/],
    gapMaxMs: 50_000,
  },
  {
    name: "advise-crash",
    summary:
      "In mode advise, no standby is promoted automatically: a crashed primary restarts in its own region. An operator's request still runs.",
    plan: plan(
      [
        { kind: "kill-postgres", lasts: 0 },
        { kind: "switchover", a: 2, at: at + seconds(15) },
      ],
      { shape: { mode: "advise" }, untilS: 30 },
    ),
    says: [/epoch 2 is committed: pg-west/, /epoch 3 is committed: pg-east/],
    never: [/epoch 2 is claimed for pg-(central|east)/],
    gapMaxMs: 9500,
  },
];
