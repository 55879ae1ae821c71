/**
 * What the API answers, as `/v1/openapi.json` describes it; the status has a file of its own, `status-answer.ts`. Later versions add fields
 * and words: a reader of answers passes over what it does not know. A field that is described as required stays.
 */

import { z } from "zod";
import { millis, text, whole, word } from "../../runtime/routes.ts";

const mark = z.looseObject({ epoch: whole, generation: whole, digest: text });

export const liveAnswer = z.looseObject({ live: z.boolean() });
export const readyAnswer = z.looseObject({
  ready: z.boolean(),
  replay: z
    .record(text, z.looseObject({ behindBytes: whole, behindMs: millis.nullable() }))
    .optional()
    .describe("standbys beside it that have not replayed all that they received"),
});

export const problemAnswer = z.looseObject({
  type: text,
  status: whole,
  title: text,
  detail: text.describe("what was tried, and what is known"),
  code: text.describe("HOLDFAST_..."),
  advice: text.describe("what to do next"),
});

export const requestAnswer = z.looseObject({
  schema: whole,
  id: text,
  kind: word("switchover", "failback", "approve", "allow-data-loss", "reseed", "restart", "restore"),
  dataStore: text.nullable(),
  toRegion: text.nullable(),
  toMember: text.optional(),
  ifEpoch: whole,
  by: text,
  why: text,
  at: millis.describe("when it was asked, since 1970"),
  status: word("pending", "running", "succeeded", "refused", "failed", "unknown"),
  detail: text.describe("why it was refused or failed, or what came of it"),
  restart: z
    .looseObject({
      members: z.array(text),
      done: z.array(text),
      turn: z.looseObject({ member: text, how: word("start", "hand-over", "in-place") }).nullable(),
    })
    .optional()
    .describe("progress of a rolling restart"),
  restore: z
    .looseObject({
      to: millis.nullable(),
      from: text.nullable(),
      acceptsVersionChange: z.boolean().optional(),
    })
    .optional()
    .describe("recovery target time and archive destination of a restore"),
});

export const levelOrder = z.looseObject({
  number: whole,
  level: whole,
  by: text,
  why: text,
  at: millis.describe("when it was ordered, since 1970"),
  forMs: millis.describe("how long it stands; 0: until the next"),
  ended: z.looseObject({ at: millis, because: text }).nullable(),
});

export const levelAnswer = z.looseObject({
  schema: whole,
  service: text,
  order: levelOrder,
  before: z.array(levelOrder).describe("the newest first"),
});

export const drainOrder = z.looseObject({
  number: whole,
  percent: whole.describe("of the requests that the region would get; 0: it gets all"),
  by: text,
  why: text,
  at: millis.describe("when it was ordered, since 1970"),
  forMs: millis.describe("how long it stands; 0: until it is ended"),
  version: text
    .optional()
    .describe("of the service in the same region, where the requests go; absent: to other regions"),
  automatic: z
    .looseObject({
      owner: text.describe("the region whose agent gave the order, and brings the traffic back"),
      cause: text.describe("errors, latency, journey or dependency"),
      relapses: whole.describe("returns that were rolled back"),
      failedShare: z.number().describe("of the region's requests when traffic left it, 0 to 1"),
      meanMs: millis.describe("their mean latency at that time"),
    })
    .optional()
    .describe("set by traffic failover; absent: an operator or a plan gave the order"),
  maintenance: z
    .looseObject({
      led: z.array(text).describe("data stores whose primary goes back there at the end"),
      alone: z.boolean().optional().describe("a primary elsewhere goes on without a copy meanwhile"),
    })
    .optional()
    .describe("the hosts of the region are worked on"),
});

const drainedOrder = drainOrder.extend({ ended: z.looseObject({ at: millis, because: text }).nullable() });

export const drainAnswer = z.looseObject({
  schema: whole,
  region: text,
  service: text.nullable().describe("null: all services of the region"),
  order: drainedOrder,
  before: z.array(drainedOrder).describe("the newest first"),
});

export const sessionsAnswer = z.array(
  z.looseObject({
    member: text,
    sessions: z
      .array(
        z.looseObject({
          address: text.describe("host:port of the client"),
          region: text.nullable().describe("of the edge through which it came; null: not known"),
          backendPid: whole.nullable().describe("as in pg_stat_activity.pid; null: not let in yet"),
          busy: z.boolean().describe("inside a transaction, or a statement is under way"),
          forMs: millis,
          isEarly: z.boolean().optional().describe("it has let its commits wait for no standby"),
        }),
      )
      .nullable()
      .describe("null: its gate does not tell"),
    because: text,
  }),
);

const ability = z.looseObject({ can: word("yes", "partly", "no"), how: text });

export const routersAnswer = z.looseObject({
  region: text,
  wanted: mark.nullable(),
  tookMs: millis,
  planes: z.array(
    z.looseObject({
      name: text,
      kind: word("edge", "haproxy"),
      state: word("current", "behind", "drifted", "refused", "unreachable"),
      table: mark.nullable(),
      drift: z.array(text),
      because: text,
      mended: whole,
      mendedLast: text,
      abilities: z.record(text, ability),
      counts: z
        .looseObject({
          requests: z.array(z.looseObject({ service: text, region: text, answered: whole, failed: whole })),
          versions: z
            .array(
              z.looseObject({
                service: text,
                region: text,
                version: text,
                answered: whole,
                failed: whole,
                rejected: whole.optional().describe("responses with a 4xx status"),
                redirected: whole.optional().describe("responses with a 3xx status other than 304"),
                within: z
                  .array(z.array(z.number()))
                  .describe("seconds, and how many tries took at most so long"),
              }),
            )
            .optional()
            .describe("tries at versions that share the requests of a region; absent: there are none"),
          holding: whole,
          held: whole,
          late: whole.optional().describe("answers later than the latency target of their class"),
          errors: z.record(text, whole).optional().describe("why requests failed, and how many"),
        })
        .optional()
        .describe("since it started"),
    }),
  ),
});

export const incidentsAnswer = z.array(
  z.looseObject({ id: text, title: text, beganAt: z.iso.datetime(), status: text }),
);

const change = z.looseObject({
  schema: whole,
  id: text,
  kind: word("failover", "switchover", "failback", "bootstrap"),
  dataStore: text,
  epochBefore: whole,
  epoch: whole,
  from: text.nullable(),
  to: text,
  writtenBy: text,
  impactAt: millis.describe("since 1970"),
  chronicle: z.record(text, millis.nullable()).describe("t0Impact to t8Mitigated, after impactAt"),
  because: text,
  steps: z.array(
    z.looseObject({
      at: millis,
      name: text,
      outcome: word("started", "succeeded", "failed", "unknown", "undone"),
      because: text,
    }),
  ),
  status: word("running", "declared", "paused"),
  redundancy: whole,
});

const degradation = levelOrder.extend({ kind: z.literal("degradation"), id: text, service: text });

export const incidentAnswer = z.union([degradation, change]);

export const walAnswer = z.looseObject({
  timeline: z.int(),
  history: text.describe("content of the history file of that timeline"),
  begins: z.int().describe("where the copy begins"),
  end: z.int(),
  bytes: text.describe("base64"),
});

export const peerAnswer = z.looseObject({ kind: z.enum(["promised", "refused"]), because: text.optional() });
