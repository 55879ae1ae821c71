/**
 * The frozen schemas of what 0.1.0 agents and edges accept; never change them. This version's output must
 * match them while one of those runs.
 */
import { z } from "zod";
import { parseNetwork } from "../../src/core/model/traffic/network.ts";

const whole = z.number().int().nonnegative();
const basis = z.number().int();
const copy = z.object({ member: z.string().min(1), incarnation: z.string().min(1) });

const leaseRecord = z.object({
  schema: z.literal(1),
  epoch: whole.min(1),
  phase: z.enum(["claimed", "committed", "vacant"]),
  holder: z.string().min(1),
  renewal: whole,
  stamp: z.string(),
  basis,
  primary: copy
    .extend({ epoch: whole, fork: z.object({ timeline: whole, parent: whole, at: whole }).optional() })
    .nullable(),
  durable: z.object({
    acknowledgements: whole,
    standbys: z.array(copy).max(100),
    position: whole,
    final: z.boolean(),
    publication: whole.optional(),
  }),
  handover: z.object({ to: z.string().min(1), request: z.string() }).nullable(),
  because: z.string(),
});

const memberReport = z.object({
  state: z.enum(["unknown", "absent", "stopped", "standby", "primary", "hung", "rejoining"]),
  incarnation: z.string().nullable(),
  timeline: whole,
  position: whole,
  epoch: whole,
  floor: whole,
  publication: whole.optional(),
  seal: z.object({ basis, position: whole }).nullable(),
  streaming: z.boolean(),
  full: z.literal(true).optional(),
  freePercent: whole.max(100).optional(),
  damaged: z.object({ failures: whole, since: z.number() }).optional(),
});

const agentRecord = z.object({
  schema: z.literal(1),
  region: z.string().min(1),
  boot: z.string(),
  beat: whole,
  expired: z.record(z.string(), whole),
  members: z.record(z.string(), memberReport),
  sees: z.record(z.string(), z.enum(["up", "suspected", "down"])),
  applied: whole,
  storeMs: whole.optional(),
  topology: z.string(),
  holding: z.record(z.string(), z.string()),
});

const requestRecord = z.object({
  schema: z.literal(1),
  id: z.string().min(1),
  kind: z.enum(["switchover", "failback", "approve", "allow-data-loss", "mode", "reseed"]),
  dataStore: z.string().nullable(),
  toRegion: z.string().nullable(),
  ifEpoch: whole,
  by: z.string(),
  why: z.string(),
  at: z.number(),
  status: z.enum(["pending", "running", "succeeded", "refused", "failed", "unknown"]),
  detail: z.string(),
});

const signedTable = z.object({
  table: z.looseObject({
    schema: z.literal(1),
    generation: whole,
    epoch: whole,
    stores: z.record(z.string(), z.looseObject({})),
  }),
  keyId: z.string(),
  signature: z.string(),
});

const levelOrder = z.object({
  number: whole,
  level: whole,
  by: z.string(),
  why: z.string(),
  at: z.number(),
  forMs: z.number().nonnegative(),
  ended: z.object({ at: z.number(), because: z.string() }).nullable(),
});

const levelRecord = z.object({
  schema: z.literal(1),
  service: z.string().min(1),
  order: levelOrder,
  before: z.array(levelOrder).max(100),
});

const incidentRecord = z.looseObject({ schema: z.literal(1), id: z.string(), status: z.string() });

/** By the first part of their keys. */
export const recordsOfFirstVersion: Readonly<Record<string, z.ZodType>> = {
  lease: leaseRecord,
  agent: agentRecord,
  request: requestRecord,
  routing: signedTable,
  incident: incidentRecord,
  level: levelRecord,
};

const name = z
  .string()
  .regex(/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/, "small letters, digits and dashes, at most 63");

export const questionOfFirstVersion = z.strictObject({
  from: name,
  dataStore: name,
  epoch: z.int().min(1),
  revision: z.int().min(0),
});

export const noticeOfFirstVersion = z.strictObject({
  member: name,
  boot: z.string().max(100),
  beat: whole,
  report: memberReport,
  ended: z.strictObject({ epoch: z.int().min(1), basis: z.int() }).optional(),
});

const share = z.number().min(0).max(1);
const flags = z.record(z.string().regex(/^[a-z][a-z0-9_.-]{0,62}$/), z.boolean());

const trafficClass = z.object({
  name: z.string().min(1),
  priority: z.enum(["critical", "standard", "sheddable"]),
  methods: z.array(z.string()).optional(),
  paths: z.array(z.string().startsWith("/")).optional(),
  header: z.object({ name: z.string().lowercase(), value: z.string().nullable() }).optional(),
  latencyTargetMs: z.number().positive().optional(),
  divertTo: z.array(z.string()).optional(),
});

const level = z.object({
  name: z.string(),
  mode: z.enum(["rw", "ro", "static"]),
  flags,
  classes: z.record(z.string(), z.enum(["serve", "queue", "refuse", "stale", "divert"])),
  saves: share,
});

const page = z.object({
  status: whole.min(200).max(599),
  contentType: z.string().regex(/^[\x20-\x7e]{1,200}$/),
  body: z.string(),
});

const degradationShape = {
  classes: z.array(trafficClass).optional(),
  levels: z
    .object({ automatic: whole, flags, page: page.nullable(), steps: z.array(level).min(1) })
    .optional(),
  level: whole.optional(),
  capacity: z.array(z.object({ region: z.string(), rps: z.number().nonnegative(), edges: whole })).optional(),
};

const positiveMs = z.number().positive();
const count = z.number().int().min(1);
const named = (kind: "header" | "cookie") => z.object({ kind: z.literal(kind), name: z.string().min(1) });

const mark = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("header"), name: z.string().min(1), value: z.string() }),
  z.object({ kind: z.literal("host"), name: z.string().min(1) }),
  z.object({ kind: z.literal("path"), prefix: z.string().startsWith("/") }),
  z.object({
    kind: z.literal("network"),
    cidr: z.string().refine((cidr) => parseNetwork(cidr) !== null, "no network such as 10.0.0.0/8"),
  }),
]);

const trafficRules = z.object({
  sovereignty: z
    .object({
      limits: z.array(z.object({ when: mark, regions: z.array(z.string()) })),
      others: z.enum(["allow", "refuse"]),
    })
    .optional(),
  balance: z
    .object({
      regions: z.enum(["local-first", "shared"]),
      pick: z.enum(["weight", "latency"]),
      overprovisioning: z.number().min(1),
      panicBelow: share,
    })
    .optional(),
  affinity: z
    .discriminatedUnion("kind", [named("header"), named("cookie"), z.object({ kind: z.literal("client") })])
    .optional(),
  slowStartMs: positiveMs.optional(),
  outliers: z
    .object({
      failures: count,
      count: z.enum(["gateway", "all-5xx"]),
      ejectionMs: positiveMs,
      ejectionMaxMs: positiveMs,
      shareMax: share,
    })
    .optional(),
  checks: z
    .object({
      path: z.string().startsWith("/").nullable(),
      everyMs: z.number().min(100),
      jitter: share,
      timeoutMs: positiveMs,
      healthyAfter: count,
      unhealthyAfter: count,
    })
    .optional(),
  bulkhead: z.object({ connections: count, pending: z.number().int().min(0), requests: count }).optional(),
  deadlineMs: positiveMs.optional(),
  hedge: z.object({ after: share }).optional(),
});

const spanMs = z.number().nonnegative();
const address = z.object({ host: z.string().min(1), port: z.number().int().min(1).max(65535) });

const storeRoute = z.object({
  epoch: whole,
  writer: z.object({ member: z.string(), region: z.string(), gate: address }).nullable(),
  changing: z.boolean(),
});

const target = z.object({
  region: z.string(),
  url: z.url({ protocol: /^https?$/ }),
  healthPath: z.string().startsWith("/"),
  weight: z.number().nonnegative(),
});

export const routeOfFirstVersion = z.object({
  traffic: trafficRules.optional(),
  mode: z.enum(["rw", "ro", "static", "off"]),
  dataStores: z.array(z.string()),
  targets: z.array(target),
  allow: z.array(z.string()),
  rules: z.object({
    holdMaxMs: spanMs,
    holdMaxCount: whole,
    tryTimeoutMs: z.number().positive(),
    retryBudget: z.number().min(0).max(1),
    staleMaxMs: spanMs,
    ttlMs: spanMs,
  }),
  ...degradationShape,
});

export const tableOfFirstVersion = z.object({
  keyId: z.string(),
  signature: z.string(),
  table: z.looseObject({
    schema: z.literal(1),
    topology: z.string(),
    epoch: whole,
    generation: whole,
    digest: z.string(),
    digestBefore: z.string(),
    issuedAt: z.number(),
    issuedBy: z.string(),
    because: z.string(),
    regions: z.record(
      z.string(),
      z.enum(["active", "standby", "draining", "drained", "forbidden", "fenced"]),
    ),
    stores: z.record(z.string(), storeRoute.loose()),
    services: z.record(z.string(), z.unknown()),
  }),
});
