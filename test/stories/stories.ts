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
  readonly moral: string;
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
    moral:
      "A region vanishes without a word: two others agree, seal, and one of them leads; the lost one comes back as a standby.",
    plan: plan([{ kind: "kill-region", lasts: seconds(15) }]),
    says: [/epoch 2 is committed/, /pg-west becomes a standby of /],
    never: [/epoch 3/],
    gapMaxMs: 9500,
  },
  {
    name: "github-2018-43-seconds",
    moral:
      "GitHub, 21 October 2018: 43 seconds without the network became 24 hours, as writes were accepted on both sides. Here the side that is cut off holds its writes, then ends its primary; the other side has one change of leader; and when the network is back the old primary returns as a standby, its tail kept, with nothing acknowledged lost.",
    plan: plan([{ kind: "isolate", lasts: seconds(43) }], { untilS: 60 }),
    says: [/writes are paused/, /end pg-west/, /epoch 2 is committed/, /pg-west becomes a standby of /],
    never: [/epoch 3/, /is promoted in epoch 1$.*is promoted in epoch 1$/],
    gapMaxMs: 9500,
  },
  {
    name: "postgres-crash",
    moral:
      "PostgreSQL dies and its agent lives: nobody waits for the lease, since the agent fences, confirms and says so (LEASE-4).",
    plan: plan([{ kind: "kill-postgres" }], { untilS: 10 }),
    says: [/PostgreSQL of pg-west is stopped/, /epoch 1 is vacant/, /epoch 2 is committed/],
    never: [/has expired/],
    gapMaxMs: 2000,
  },
  {
    name: "frozen-agent",
    moral:
      "The agent stands still and its PostgreSQL runs on: the fencer beside it ends it before anybody else may claim (SAFE-6).",
    plan: plan([{ kind: "pause-agent", lasts: seconds(15) }]),
    says: [/ends pg-west: no keepalive in epoch 1/, /epoch 2 is committed/],
    never: [/epoch 3/],
    gapMaxMs: 9500,
  },
  {
    name: "frozen-region",
    moral:
      "A whole host stands still for 15 seconds and wakes up believing itself primary: gate and fencer go by the clock, not by belief.",
    plan: plan([{ kind: "pause-region", lasts: seconds(15) }]),
    says: [/epoch 2 is committed/, /pg-west is no longer the primary|pg-west stops being primary of epoch 1/],
    never: [/epoch 3/],
    gapMaxMs: 9500,
  },
  {
    name: "store-lost",
    moral:
      "The whole control store is gone for 20 seconds: no traffic moves, nobody is promoted, and writes flow on, as the regions promise each other to wait (LEASE-6, SAFE-9).",
    plan: plan([{ kind: "store-down", lasts: seconds(20) }], { store: "embedded", untilS: 25 }),
    says: [/store-down/],
    never: [/epoch 2/, /writes are paused/],
    gapMaxMs: 600,
  },
  {
    name: "store-leader-lost",
    moral: "The store's leader stops: its election costs less than the freeze, and nobody notices (SAFE-8).",
    plan: plan([{ kind: "store-leader", lasts: seconds(10) }]),
    says: [/leads the store/],
    never: [/epoch 2/, /writes are paused/],
    gapMaxMs: 2500,
  },
  {
    name: "store-elects-late",
    moral:
      "The store's leader stops and nobody is elected for twice the lease: the voters that are left say that nothing is new, which is no sign that anything can be written. The other agents promise the primary to wait, and writes go on (LEASE-6).",
    plan: plan([{ kind: "store-leader", lasts: seconds(10), size: 3000 }], { shape: { profile: "fast" } }),
    says: [/leads the store/],
    never: [/epoch 2/, /writes are paused/],
    gapMaxMs: 1000,
  },
  {
    name: "switchover",
    moral: "A planned change: announce, hold, drain, stop in order, and the one who is named leads.",
    plan: plan([{ kind: "switchover", a: 2 }], { untilS: 10 }),
    says: [/handed over to pg-east/, /epoch 2 is committed: pg-east/],
    never: [/epoch 3/, /has expired/],
    gapMaxMs: 2000,
  },
  {
    name: "switchover-of-two",
    moral:
      "A planned change between the only two copies: the writes of the new primary wait for the old one, so it comes back at once, and does not rest for a lease as it does beside others.",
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
    moral:
      "The target of a switchover is lost at the worst moment, after the old primary has stopped: somebody with the last position leads all the same.",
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
    moral:
      "Whoever takes over is lost between its promotion and its commit: the claim ends by its lease, the evidence of the old primary still counts, and nobody follows what never committed (TRAP-3, TRAP-7, TRAP-10).",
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
    moral:
      "Pages of a standby's copy fail their checksum: it is no published copy any more, and when the primary's region is lost the other standby leads without it. It is made anew when a person asks (CLAIM-1).",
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
    moral:
      "A person asks for all members to be started again: the standbys one after the other, then the primary hands over and comes back as a standby. The agent that leads dies in the middle, and the next one goes on from what stands in the request (RESTART-3).",
    plan: plan([{ kind: "restart" }, { kind: "crash-agent", at: at + seconds(1), lasts: seconds(2) }], {
      untilS: 30,
    }),
    says: [/restart pg-central/, /restart pg-east/, /epoch 2 is committed/],
    never: [/restart pg-west/, /epoch 3/],
    gapMaxMs: 2500,
  },
  {
    name: "restart-in-place",
    moral:
      "The same with fewer connections than before: a standby needs as many as its primary has, so the primary is started again first, in its place and in the same epoch, and the standbys after it (RESTART-2).",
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
    moral:
      "Nobody takes over unasked, and the host of the primary is back after 40 seconds. Its agent has seen none of them, and records the whole outage all the same.",
    plan: plan([{ kind: "kill-region", lasts: seconds(40) }], { shape: { mode: "advise" }, untilS: 70 }),
    says: [/restart declared: pg-west is primary in epoch 2, writable after 4\d{4} ms/],
    never: [/epoch 3/],
    gapMaxMs: 50_000,
  },
  {
    name: "advise-crash",
    moral:
      "In mode advise nobody else takes over unasked: PostgreSQL dies, and its own region leads again, as without us. What a person asks for is done all the same.",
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
