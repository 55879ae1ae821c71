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
    .describe("local standbys that have not replayed all the WAL that they received"),
});

export const problemAnswer = z.looseObject({
  type: text,
  status: whole,
  title: text,
  detail: text.describe("the operation that failed, and its known outcome"),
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
  at: millis.describe("time of the request, as Unix time"),
  status: word("pending", "running", "succeeded", "refused", "failed", "unknown"),
  detail: text.describe("the result, or the reason why the request was refused or failed"),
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
  at: millis.describe("time of the order, as Unix time"),
  forMs: millis.describe("duration of the order; 0: until the next order"),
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
  percent: whole.describe("drained share of the region's requests; 0: not drained"),
  by: text,
  why: text,
  at: millis.describe("time of the order, as Unix time"),
  forMs: millis.describe("duration of the drain; 0: until it is cancelled"),
  version: text
    .optional()
    .describe(
      "version of the service in the same region that receives the requests; absent: they go to other regions",
    ),
  automatic: z
    .looseObject({
      owner: text.describe("the region whose agent gave the order, and brings the traffic back"),
      cause: text.describe("errors, latency, journey or dependency"),
      relapses: whole.describe("attempts to return the traffic that were rolled back"),
      failedShare: z.number().describe("failed share of the region's requests when traffic left it, 0 to 1"),
      meanMs: millis.describe("mean latency of the region's requests when traffic left it"),
    })
    .optional()
    .describe("set by traffic failover; absent: an operator or a plan gave the order"),
  maintenance: z
    .looseObject({
      led: z
        .array(text)
        .describe("data stores whose primary returns to the region when the maintenance ends"),
      alone: z
        .boolean()
        .optional()
        .describe("a primary in another region continues without a standby during the maintenance"),
    })
    .optional()
    .describe("the hosts of the region are in maintenance"),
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
          region: text
            .nullable()
            .describe("region of the edge that the client connected through; null: unknown"),
          backendPid: whole.nullable().describe("as in pg_stat_activity.pid; null: not authenticated yet"),
          busy: z.boolean().describe("inside a transaction, or a statement is in progress"),
          forMs: millis,
          isEarly: z.boolean().optional().describe("the session has turned synchronous commit off"),
        }),
      )
      .nullable()
      .describe("null: the member's gate does not report sessions"),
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
                  .describe(
                    "histogram buckets: an upper bound in seconds, and the number of attempts within it",
                  ),
              }),
            )
            .optional()
            .describe(
              "upstream attempts for each service version that shares a region's requests; absent: there are none",
            ),
          holding: whole,
          held: whole,
          late: whole.optional().describe("responses slower than the latency target of their request class"),
          errors: z.record(text, whole).optional().describe("why requests failed, and how many"),
        })
        .optional()
        .describe("counted since the data plane started"),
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
  begins: z.int().describe("WAL position at which the WAL copy begins"),
  end: z.int(),
  bytes: text.describe("base64"),
});

export const peerAnswer = z.looseObject({ kind: z.enum(["promised", "refused"]), because: text.optional() });
