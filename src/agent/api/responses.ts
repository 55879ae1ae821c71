/**
 * Response schemas for `/v1/openapi.json`. That of the status is generated from its type. Later versions add
 * fields and enum values, so clients must ignore unknown ones. A required field is never removed.
 */

import { z } from "zod";
import { operationSchema, scopeSchema } from "../../features/operations/record.ts";
import { millis, openEnum, text, wholeNumber } from "../../runtime/routes.ts";

const tableVersion = z.looseObject({ epoch: wholeNumber, generation: wholeNumber, digest: text });

export const liveResponse = z.looseObject({ live: z.boolean() });
export const readyResponse = z.looseObject({
  ready: z.boolean(),
  replay: z
    .record(text, z.looseObject({ behindBytes: wholeNumber, behindMs: millis.nullable() }))
    .optional()
    .describe("local standbys that have not replayed all the WAL that they received"),
});

export const problemDetails = z.looseObject({
  type: text,
  status: wholeNumber,
  title: text,
  detail: text.describe("the operation that failed, and its known outcome"),
  code: text.describe("HOLDFAST_..."),
  advice: text.describe("what to do next"),
  blockedBy: operationSchema.optional().describe("the open operation that the request must not overlap"),
  scope: scopeSchema.optional().describe("with blockedBy: what the request would change"),
});

export const requestResponse = z.looseObject({
  schema: wholeNumber,
  id: text,
  kind: openEnum("switchover", "failback", "approve", "allow-data-loss", "reseed", "restart", "restore"),
  dataStore: text.nullable(),
  toRegion: text.nullable(),
  toMember: text.optional(),
  sessions: z.looseObject({ waitMs: millis.optional(), keep: z.boolean().optional() }).optional(),
  acceptsStateLoss: z.boolean().optional(),
  confirmOff: text.optional().describe("the region whose external database an operator confirmed to be off"),
  interrupted: text.optional().describe("the SQL sessions that could not move in a switchover"),
  isWaiting: z.literal(true).optional().describe("the request waits for the condition that `detail` names"),
  cancelledBy: text.optional().describe("the user who has cancelled the request"),
  ifEpoch: wholeNumber,
  by: text,
  why: text,
  at: millis.describe("time of the request, as Unix time"),
  status: openEnum("pending", "running", "succeeded", "refused", "failed", "unknown"),
  detail: text.describe("the result, or the reason why the request was refused or failed"),
  restart: z
    .looseObject({
      members: z.array(text),
      done: z.array(text),
      turn: z.looseObject({ member: text, how: openEnum("start", "hand-over", "in-place") }).nullable(),
    })
    .optional()
    .describe("progress of a rolling restart"),
  restore: z
    .looseObject({
      to: millis.nullable(),
      from: text.nullable(),
      branch: text.optional(),
      acceptsVersionChange: z.boolean().optional(),
      acceptsSuspectBackup: z.boolean().optional(),
    })
    .optional()
    .describe("recovery target time and archive destination of a restore"),
});

export const levelOrder = z.looseObject({
  number: wholeNumber,
  level: wholeNumber,
  by: text,
  why: text,
  at: millis.describe("time of the request, as Unix time in milliseconds"),
  forMs: millis.describe("how long the level applies; 0: until another level is set"),
  ended: z.looseObject({ at: millis, because: text }).nullable(),
});

export const levelResponse = z.looseObject({
  schema: wholeNumber,
  service: text,
  order: levelOrder,
  before: z.array(levelOrder).describe("the newest first"),
});

export const drainOrder = z.looseObject({
  number: wholeNumber,
  percent: wholeNumber.describe("drained share of the region's requests; 0: not drained"),
  by: text,
  why: text,
  at: millis.describe("time of the request, as Unix time in milliseconds"),
  forMs: millis.describe("duration of the drain; 0: until it is cancelled"),
  version: text
    .optional()
    .describe(
      "version of the service in the same region that receives the requests; absent: they go to other regions",
    ),
  holds: z
    .array(
      z.looseObject({
        owner: text,
        by: text,
        why: text,
        at: millis,
        percent: wholeNumber,
        forMs: millis,
        isMaintenance: z.boolean(),
        alone: z.boolean().optional(),
      }),
    )
    .optional()
    .describe("the request of each owner; the drain lasts until the last one ends"),
  released: z.array(text).optional().describe("owners who have ended their hold while others remained"),
  automatic: z
    .looseObject({
      owner: text.describe("the region whose agent started the drain and will end it"),
      cause: text.describe("errors, latency, journey or dependency"),
      relapses: wholeNumber.describe("attempts to return the traffic that were rolled back"),
      failedShare: z.number().describe("failed share of the region's requests when traffic left it, 0 to 1"),
      meanMs: millis.describe("mean latency of the region's requests when traffic left it"),
    })
    .optional()
    .describe("set by traffic failover; absent: an operator or a plan started the drain"),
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

export const drainResponse = z.looseObject({
  schema: wholeNumber,
  region: text,
  service: text.nullable().describe("null: all services of the region"),
  order: drainedOrder,
  before: z.array(drainedOrder).describe("the newest first"),
});

export const sessionsResponse = z.array(
  z.looseObject({
    member: text,
    sessions: z
      .array(
        z.looseObject({
          address: text.describe("host:port of the client"),
          region: text
            .nullable()
            .describe("region of the edge that the client connected through; null: unknown"),
          backendPid: wholeNumber
            .nullable()
            .describe("as in pg_stat_activity.pid; null: not authenticated yet"),
          busy: z.boolean().describe("inside a transaction, or a statement is in progress"),
          forMs: millis,
          application: text.optional().describe("application_name at the login"),
          atRisk: z
            .looseObject({ because: text, isWork: z.boolean().describe("a switchover waits for it") })
            .optional()
            .describe("a switchover would close the session, or may fail its transaction"),
          isEarly: z.boolean().optional().describe("the session has turned synchronous commit off"),
        }),
      )
      .nullable()
      .describe("null: the member's gate does not report sessions"),
    because: text,
  }),
);

const ability = z.looseObject({ can: openEnum("yes", "partly", "no"), how: text });

export const routersResponse = z.looseObject({
  region: text,
  wanted: tableVersion.nullable(),
  tookMs: millis,
  planes: z.array(
    z.looseObject({
      name: text,
      kind: openEnum("edge", "haproxy"),
      state: openEnum("current", "behind", "drifted", "refused", "unreachable"),
      table: tableVersion.nullable(),
      drift: z.array(text),
      because: text,
      mended: wholeNumber,
      mendedLast: text,
      abilities: z.record(text, ability),
      counts: z
        .looseObject({
          requests: z.array(
            z.looseObject({ service: text, region: text, answered: wholeNumber, failed: wholeNumber }),
          ),
          versions: z
            .array(
              z.looseObject({
                service: text,
                region: text,
                version: text,
                answered: wholeNumber,
                failed: wholeNumber,
                rejected: wholeNumber.optional().describe("responses with a 4xx status"),
                redirected: wholeNumber.optional().describe("responses with a 3xx status other than 304"),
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
          holding: wholeNumber,
          holdCapacity: wholeNumber.optional(),
          held: wholeNumber,
          late: wholeNumber
            .optional()
            .describe("responses slower than the latency target of their request class"),
          errors: z.record(text, wholeNumber).optional().describe("why requests failed, and how many"),
        })
        .optional()
        .describe("counted since the data plane started"),
    }),
  ),
});

export const incidentsResponse = z.array(
  z.looseObject({
    id: text,
    title: text,
    beganAt: z.iso.datetime(),
    status: text,
    partOf: text.optional().describe("for a change of primary: the alert whose review includes it"),
  }),
);

const change = z.looseObject({
  schema: wholeNumber,
  id: text,
  kind: openEnum("failover", "switchover", "failback", "bootstrap"),
  dataStore: text,
  epochBefore: wholeNumber,
  epoch: wholeNumber,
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
      outcome: openEnum("started", "succeeded", "failed", "unknown", "undone"),
      because: text,
    }),
  ),
  status: openEnum("running", "declared", "paused"),
  redundancy: wholeNumber,
});

const degradation = levelOrder.extend({ kind: z.literal("degradation"), id: text, service: text });

export const incidentResponse = z.union([degradation, change]);

export const walResponse = z.looseObject({
  timeline: z.int(),
  history: text.describe("content of the history file of that timeline"),
  begins: z.int().describe("WAL position at which the WAL copy begins"),
  end: z.int(),
  bytes: text.describe("base64"),
});

export const peerResponse = z.looseObject({
  kind: z.enum(["promised", "refused"]),
  because: text.optional(),
});
