/** Validates the JSON of a signed routing table. */
import { z } from "zod";
import type { ServiceRoute, SignedTable } from "../../core/model/routing.ts";
import { degradationFields } from "./degradation-schema.ts";
import { openEnum } from "./open-enum.ts";
import { trafficRules } from "./traffic-schema.ts";

const nonNegativeInt = z.number().int().nonnegative();
const spanMs = z.number().nonnegative();
const address = z.object({ host: z.string().min(1), port: z.number().int().min(1).max(65535) });

const storeRoute = z.object({
  epoch: nonNegativeInt,
  /** The primary, or null if there is none. `gate` is the address of the SQL proxy in front of it. */
  writer: z.object({ member: z.string(), region: z.string(), gate: address }).nullable(),
  /**
   * True during a planned change, such as a switchover. Edges then hold unsafe requests that they have not
   * sent.
   */
  changing: z.boolean(),
  /** True while commits block for seconds. Edges then hold unsafe HTTP requests. */
  stalled: z.boolean().optional(),
  stateHold: z.string().optional(),
  hasFollowingState: z.boolean().optional(),
  holdMs: spanMs.optional(),
  external: z.string().optional(),
  replayAfterLocks: z.boolean().optional(),
  localReads: z
    .object({
      members: z.array(z.object({ member: z.string(), region: z.string(), gate: address })),
      cookieMaxAgeMs: spanMs,
    })
    .optional(),
  /** As in `history`, for a data store without session continuity. */
  intactSince: nonNegativeInt.optional(),
  history: z
    .object({
      /** The primary has every write that was acknowledged in this epoch or a later one. */
      intactSince: nonNegativeInt,
      /** The PostgreSQL timeline switch at the primary's promotion, if known. */
      fork: z.object({ timeline: nonNegativeInt, parent: nonNegativeInt, at: nonNegativeInt }).optional(),
    })
    .optional(),
});

const instance = z.object({
  url: z.url({ protocol: /^https?$/ }),
  healthPath: z.string().startsWith("/"),
  weight: z.number().nonnegative(),
});

const instanceSource = instance.extend({
  discover: openEnum(["addresses", "srv", "unknown"], "unknown").optional(),
  nameservers: z.array(z.string()).optional(),
});

const target = instance.extend({
  region: z.string(),
  instances: z.array(instanceSource).optional(),
  relays: z.array(address).optional(),
  protocol: openEnum(["http2", "grpc", "unknown"], "unknown").optional(),
  healthService: z.string().max(127).optional(),
  /** The share of its requests that a partly drained region retains. */
  keeps: z.number().positive().max(1).optional(),
  version: z.string().optional(),
  /** Whether the target runs the new version of a canary release. */
  isTrial: z.boolean().optional(),
});

const serviceRoute = z.object({
  traffic: trafficRules.optional(),
  // An unknown mode becomes `ro`, so that the edge lets no write through by mistake.
  mode: openEnum(["rw", "ro", "static", "off"], "ro"),
  dataStores: z.array(z.string()),
  targets: z.array(target),
  prefer: z
    .object({
      regions: z.array(z.string()),
      writesOnly: z.boolean().optional(),
      overflowIn: z.array(z.string()).optional(),
    })
    .optional(),
  isPrimaryOnly: z.boolean().optional(),
  drained: z.array(target).optional(),
  relayed: z.array(target).optional(),
  versions: z.record(z.string(), z.string()).optional(),
  routes: z
    .array(z.object({ host: z.string().optional(), prefix: z.string(), isPublic: z.boolean().optional() }))
    .optional(),
  isInternal: z.boolean().optional(),
  graph: z
    .object({
      requiredStores: z.array(z.string()),
      optionalStores: z.array(z.string()),
      optionalCallees: z.array(z.string()),
      isOptional: z.boolean(),
      chainLength: z.number().int().positive(),
    })
    .optional(),
  grpc: z.object({ readOnly: z.array(z.string()), idempotent: z.array(z.string()) }).optional(),
  allow: z.array(z.string()),
  rules: z.object({
    holdMaxMs: spanMs,
    holdMaxCount: nonNegativeInt,
    adaptive: z.array(z.string()).optional(),
    tryTimeoutMs: z.number().positive(),
    answerTimeoutMs: z.number().positive().optional(),
    retryBudget: z.number().min(0).max(1),
    staleMaxMs: spanMs,
    ttlMs: spanMs,
  }),
  ...degradationFields,
});

// Unknown fields are allowed, because the signature also covers fields that a newer agent has added.
const signedTable = z.object({
  keyId: z.string(),
  signature: z.string(),
  table: z.looseObject({
    schema: z.literal(1),
    topology: z.string(),
    epoch: nonNegativeInt,
    generation: nonNegativeInt,
    digest: z.string(),
    digestBefore: z.string(),
    issuedAt: z.number(),
    issuedBy: z.string(),
    because: z.string(),
    // Unknown states pass too; the edge sends nothing to a region in such a state (TABLE-6).
    regions: z.record(z.string(), z.string().min(1)),
    stores: z.record(z.string(), storeRoute.loose()),
    sites: z
      .array(
        z.object({
          region: z.string(),
          agents: z.array(address),
          edges: z.array(address),
          stores: z.array(z.string()),
        }),
      )
      .optional(),
    internalNetworks: z.array(z.string()).optional(),
    // `readRoute` validates the services one by one, so that unchanged ones are skipped.
    services: z.record(z.string(), z.unknown()),
  }),
});

export type ParseOutcome =
  /** Valid except for its services, which are not validated yet. */
  | { readonly kind: "parsed"; readonly signed: SignedTable }
  | { readonly kind: "malformed"; readonly because: string };

export function readSignedTable(text: string): ParseOutcome {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    return { kind: "malformed", because: `not JSON: ${(error as Error).message}` };
  }
  const parsed = signedTable.safeParse(value);
  // Returns the original value and not zod's copy: inner objects are not loose, and the signature covers what was sent.
  if (parsed.success) return { kind: "parsed", signed: value as SignedTable };
  return { kind: "malformed", because: formatIssue(parsed.error, "") };
}

export type RouteOutcome =
  /** `route` has unknown enum values replaced by their safe defaults. */
  | { readonly kind: "parsed"; readonly route: ServiceRoute }
  | { readonly kind: "malformed"; readonly because: string };

export function readRoute(name: string, route: unknown): RouteOutcome {
  const parsed = looseRoute.safeParse(route);
  return parsed.success
    ? { kind: "parsed", route: parsed.data as ServiceRoute }
    : { kind: "malformed", because: formatIssue(parsed.error, `table.services.${name}.`) };
}

const looseRoute = serviceRoute.loose();

function formatIssue({ issues: [first] }: z.ZodError, pathPrefix: string): string {
  return `${pathPrefix}${first?.path.join(".") || "table"}: ${first?.message}`;
}
