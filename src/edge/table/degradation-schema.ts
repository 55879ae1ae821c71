/** The JSON schema of a route's degradation rules: what the edge turns off when capacity is short. */
import { z } from "zod";
import { openEnum } from "./open-enum.ts";

const nonNegativeInt = z.number().int().nonnegative();
const share = z.number().min(0).max(1);
const flags = z.record(z.string().regex(/^[a-z][a-z0-9_.-]{0,62}$/), z.boolean());

const trafficClass = z.object({
  name: z.string().min(1),
  priority: openEnum(["critical", "standard", "sheddable"], "standard"),
  methods: z.array(z.string()).optional(),
  paths: z.array(z.string().startsWith("/")).optional(),
  header: z.object({ name: z.string().lowercase(), value: z.string().nullable() }).optional(),
  isLongRunning: z.boolean().optional(),
  isReadOnly: z.boolean().optional(),
  isWrite: z.boolean().optional(),
  latencyTargetMs: z.number().positive().optional(),
  divertTo: z.array(z.string()).optional(),
});

const level = z.object({
  name: z.string(),
  mode: openEnum(["rw", "ro", "static"], "ro"),
  flags,
  classes: z.record(z.string(), openEnum(["serve", "queue", "refuse", "stale", "divert"], "serve")),
  /** The estimated share of the load that this level removes. */
  saves: share,
});

const page = z.object({
  status: nonNegativeInt.min(200).max(599),
  // The value becomes a header line, so it is printable ASCII.
  contentType: z.string().regex(/^[\x20-\x7e]{1,200}$/),
  body: z.string(),
});

export const degradationFields = {
  classes: z.array(trafficClass).optional(),
  levels: z
    .object({ automatic: nonNegativeInt, flags, page: page.nullable(), steps: z.array(level).min(1) })
    .optional(),
  level: nonNegativeInt.optional(),
  capacity: z
    .array(z.object({ region: z.string(), rps: z.number().nonnegative(), edges: nonNegativeInt }))
    .optional(),
};
