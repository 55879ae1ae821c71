/** Schemas of the API's request bodies. */

import { z } from "zod";
import { sessionWaitMaxMs } from "../../core/model/session.ts";
import { by, line, why } from "../../runtime/routes.ts";
import { memberReport } from "../store/decode.ts";

const nameSchema = (error?: string) =>
  z
    .string(error)
    .regex(/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/, "lower-case letters, digits and dashes, at most 63");
const name = nameSchema();

const attribution = { by, why };

export const requestBodySchema = z
  .strictObject({
    kind: z.enum(["switchover", "failback", "approve", "allow-data-loss", "reseed", "restart", "restore"]),
    dataStore: nameSchema("the request must name a data store"),
    toRegion: name
      .nullable()
      .default(null)
      .describe("region whose standby is rebuilt, or that gets the primary"),
    toMember: name.optional().describe("one of several members in that region; absent: any"),
    ifEpoch: z
      .int()
      .min(0)
      .default(0)
      .describe("the request is refused unless this is the current epoch; 0: any epoch"),
    acceptsStateLoss: z
      .boolean()
      .optional()
      .describe("switchover: continue although following state cannot be synchronized"),
    confirmOff: name
      .optional()
      .describe("approve, allow-data-loss: region whose external database is off, and needs no fence"),
    sessions: z
      .strictObject({
        waitMs: z
          .int()
          .min(0)
          .max(sessionWaitMaxMs)
          .optional()
          .describe("how long to wait for their work before holding traffic; default: 30 s"),
        keep: z.boolean().optional().describe("refuse the request if any of them remains"),
      })
      .optional()
      .describe("switchover, failback: how to treat the SQL sessions that it would break"),
    restore: z
      .strictObject({
        to: z
          .int()
          .min(0)
          .nullable()
          .describe("recovery target time, as Unix time; null: the data that the last restore set aside"),
        from: name
          .nullable()
          .default(null)
          .describe("archive destination; null: the first that can serve the restore"),
        branch: z
          .string()
          .regex(/^[\w-]{1,100}$/)
          .optional()
          .describe("branch of the archive; required if several were active at the target time"),
        acceptsVersionChange: z
          .boolean()
          .optional()
          .describe("required if the restored data has another major version of PostgreSQL"),
        acceptsSuspectBackup: z
          .boolean()
          .optional()
          .describe("required if only a backup that may restore wrong rows reaches the target time"),
      })
      .optional()
      .describe("restore: the data that all members start from"),
    ...attribution,
  })
  .superRefine((body, context) => {
    const missing = (path: "toRegion" | "why" | "ifEpoch" | "restore", message: string) =>
      context.addIssue({ code: "custom", path: [path], message });
    if (body.kind === "reseed" && body.toRegion === null)
      missing("toRegion", "specify the region whose standby is to be rebuilt");
    // For the audit log, accepting data loss requires an epoch and a reason.
    if (body.kind === "allow-data-loss" && body.why === "")
      missing("why", "give a reason for accepting data loss");
    if (body.kind === "restore" && body.restore === undefined)
      missing("restore", "specify the recovery target time");
    if (body.kind === "restore" && body.why === "") missing("why", "give a reason for the restore");
    if (body.kind === "allow-data-loss" && body.ifEpoch === 0)
      missing("ifEpoch", "specify the epoch for which data loss is accepted");
  })
  .meta({
    anyOf: [
      { properties: { kind: { enum: ["switchover", "failback", "approve", "restart"] } } },
      { properties: { kind: { const: "reseed" }, toRegion: { type: "string" } }, required: ["toRegion"] },
      {
        properties: { kind: { const: "restore" }, restore: { type: "object" }, why: { minLength: 1 } },
        required: ["restore", "why"],
      },
      {
        properties: {
          kind: { const: "allow-data-loss" },
          why: { minLength: 1 },
          ifEpoch: { minimum: 1 },
        },
        required: ["why", "ifEpoch"],
      },
    ],
  });

/** At most a year. A permanent change belongs in the topology. */
const forMs = z
  .number()
  .min(0)
  .max(365 * 86_400_000)
  .default(0);

export const levelBodySchema = z.strictObject({
  level: z.int().min(0).max(9).describe("0: no degradation"),
  forMs: forMs.describe("duration in milliseconds; 0: until another level is set"),
  ...attribution,
});

export const drainBodySchema = z
  .strictObject({
    service: name.nullable().default(null).describe("null: all services of the region"),
    percent: z
      .int()
      .min(0)
      .max(100)
      .default(100)
      .describe("share of the region's requests to drain; 0 ends the drain"),
    version: z
      .string()
      .min(1)
      .max(100)
      .optional()
      .describe(
        "version of the service in the same region that receives the requests; absent: they go to other regions",
      ),
    forMs: forMs.describe("duration in milliseconds; 0: until the drain is cancelled"),
    ...attribution,
    maintenance: z
      .boolean()
      .default(false)
      .describe(
        "the region's hosts are in maintenance: Holdfast records its primaries, and an operator moves them back",
      ),
    alone: z
      .boolean()
      .default(false)
      .describe(
        "with maintenance: commits elsewhere stop waiting for standbys in the region, even for the last one",
      ),
  })
  .superRefine(({ percent, why, maintenance, service, version }, context) => {
    const addIssue = (path: string, message: string) =>
      context.addIssue({ code: "custom", path: [path], message });
    if (percent > 0 && why === "") addIssue("why", "give a reason for the drain");
    if (version !== undefined && service === null)
      addIssue("version", "specify the service that has this version");
    if (maintenance && service !== null) addIssue("service", "maintenance applies to the whole region");
    if (maintenance && percent !== 0 && percent !== 100)
      addIssue("percent", "maintenance drains the whole region");
  })
  .meta({
    anyOf: [
      { properties: { percent: { const: 0 } }, required: ["percent"] },
      { properties: { why: { minLength: 1 } }, required: ["why"] },
    ],
  });

const boundedText = (maxLength: number) => line.trim().min(1).max(maxLength);

export const settleVersionBodySchema = z.strictObject({
  act: z.enum(["bring-back", "leave"]).describe("restore the losing row version, or keep the current row"),
  by,
});

export const settleBodySchema = z.strictObject({
  why: boundedText(1000).describe("how the lost writes were handled"),
  by,
});

export const reviewBodySchema = z.discriminatedUnion("add", [
  z.strictObject({ add: z.literal("note"), text: z.string().trim().min(1).max(4000), by }),
  z.strictObject({
    add: z.literal("action"),
    text: boundedText(1000),
    owner: boundedText(200),
    due: z
      .string()
      .regex(/^(\d{4}-\d{2}-\d{2})?$/, "a date such as 2027-01-31")
      .default(""),
    by,
  }),
  z.strictObject({
    add: z.literal("done"),
    number: z.int().min(1),
    how: boundedText(1000).describe("evidence that the action is done, such as a drill"),
    by,
  }),
  z.strictObject({
    add: z.literal("role"),
    role: boundedText(50).describe("incident role, such as lead, communication or scribe"),
    person: boundedText(200).optional().describe("absent: the user who sends the request"),
    by,
  }),
]);

const sentence = line.max(300);
const nullableDuration = z.number().min(0).nullable();

/** About 12 KB at most. */
export const drillBodySchema = z.strictObject({
  at: z.number().min(0).describe("start time, as Unix time"),
  failure: z
    .string()
    .regex(/^[a-z0-9][a-z0-9-]{0,62}$/, "a fault or a scenario, such as region-kill")
    .describe("a fault of the demo, or a scenario of the lab"),
  text: sentence.describe("the fault in one sentence"),
  isSimulated: z.boolean().default(true).describe("false: the drill ran on this installation"),
  outcome: z.enum(["met", "missed", "done", "unproven"]),
  problems: z.array(sentence).max(5).default([]),
  objectives: z
    .array(
      z.strictObject({
        label: line.max(100),
        unit: z.enum(["ms", "count"]),
        atMost: z.number(),
        measured: z.number().nullable(),
        met: z.boolean(),
      }),
    )
    .max(20)
    .default([]),
  detectedMs: nullableDuration.default(null),
  recoveredMs: nullableDuration.default(null),
  events: z
    .array(z.strictObject({ atMs: z.number(), who: line.max(100), what: sentence }))
    .max(20)
    .default([]),
  version: line.max(50),
  report: z
    .union([z.literal(""), z.url({ protocol: /^https?$/ }).max(1000)])
    .default("")
    .describe("URL of the full report"),
  by,
});

/**
 * Ignores unknown fields, because a peer may run a newer version. Schemas for users are strict, to catch
 * typos.
 */
export const peerRequestSchema = z.object({
  from: name,
  dataStore: name,
  epoch: z.int().min(1),
  revision: z.int().min(0),
});

const nonNegativeInt = z.int().min(0);

export const sealNoticeSchema = z.object({
  member: name,
  boot: z.string().max(100),
  beat: nonNegativeInt,
  report: memberReport,
  ended: z.object({ epoch: z.int().min(1), basis: z.int() }).optional(),
});

export const walRequestSchema = z.object({
  copy: z.string().max(100),
  from: nonNegativeInt,
  length: z
    .int()
    .min(1)
    .max(4 * 1024 * 1024),
});

/** `toRegion: not a name; by: required` */
export function explain(error: z.ZodError): string {
  return error.issues.map((issue) => `${issue.path.join(".") || "body"}: ${issue.message}`).join("; ");
}
