/**
 * Decodes records of the control store, and refuses invalid ones.
 *
 * An invalid record changes nothing: the agent keeps the previous one, and logs a warning. (Google Cloud, June 2025: records with null
 * fields, replicated within seconds, sent every reader into a crash loop.)
 *
 * A record of a newer version is read as far as this version understands it (FORMAT-1, FORMAT-2 in `core/model/formats.ts`): unknown fields
 * stay, and unknown words become `unknown`.
 */

import { z } from "zod";
import type { SharedRecord } from "../../core/machine/event.ts";
import { portStates } from "../../core/model/database/reachability.ts";
import {
  type AgentRecord,
  type LeaseRecord,
  type RequestRecord,
  recordKeys,
  splitKey,
} from "../../core/model/record.ts";
import type { SignedTable } from "../../core/model/routing.ts";
import type { AssertNone, FieldMismatch } from "../../core/model/schema-fields.ts";
import type { LevelRecord } from "../../core/model/traffic/degradation.ts";
import type { DrainRecord } from "../../core/model/traffic/drain.ts";
import { drainRecord, levelRecord } from "../../features/traffic-orders/record.ts";
import type { StoredRecord } from "../../ports/store.ts";
import { unpackTable } from "./table-text.ts";

const whole = z.number().int().nonnegative();
/** May be negative (FOLLOWER-6). */
const basis = z.number().int();

/** One of `known`, or `unknown` for a word that a newer version has added. */
function word<const Known extends string>(known: readonly Known[]) {
  return z.union([
    z.enum(known),
    z
      .string()
      .min(1)
      .transform((): "unknown" => "unknown"),
  ]);
}

/** Keeps unknown fields, since agents write these records again when they renew, answer or end them. */
const copy = z.looseObject({ member: z.string().min(1), incarnation: z.string().min(1) });
const publishedCopy = copy.extend({ flushed: whole.optional() });

const durable = z.looseObject({
  acknowledgements: whole,
  standbys: z.array(publishedCopy).max(100),
  position: whole,
  final: z.boolean(),
  publication: whole.optional(),
  followers: z.array(publishedCopy).max(100).optional(),
  rpo: z.looseObject({ position: whole, maxMs: z.number().nonnegative() }).optional(),
  promotion: z.looseObject({ from: whole, to: whole }).optional(),
});

const leaseRecord = z.looseObject({
  schema: z.literal(1),
  epoch: whole.min(1),
  phase: word(["claimed", "committed", "vacant", "released"]),
  holder: z.string().min(1),
  renewal: whole,
  stamp: z.string(),
  basis,
  primary: copy
    .extend({
      epoch: whole,
      fork: z.looseObject({ timeline: whole, parent: whole, at: whole }).optional(),
      asked: z.literal(true).optional(),
    })
    .nullable(),
  durable,
  handover: z
    .looseObject({ to: z.string().min(1), request: z.string(), syncedState: z.array(z.string()).optional() })
    .nullable(),
  stateHold: z.enum(["requests", "routes", "promotion"]).optional().catch("routes"),
  stateFailovers: z.record(z.string(), whole).optional(),
  voters: z.array(z.string()).optional(),
  lossAt: whole.optional(),
  timelineReusedAt: whole.optional(),
  lossMaxMs: z.number().nonnegative().optional(),
  cutover: z
    .looseObject({
      id: z.string(),
      epoch: whole,
      members: z.record(z.string(), z.looseObject({ from: z.string(), to: z.string() })),
      intactSince: whole,
      before: z.looseObject({ incarnation: z.string(), durable }).optional(),
      reverted: z.string().optional(),
    })
    .optional(),
  restored: z.looseObject({ at: whole, request: z.string() }).optional(),
  leaseMs: z.number().positive().max(600_000).optional(),
  previousLease: z.looseObject({ epoch: whole, leftMs: z.number().nonnegative().max(600_000) }).optional(),
  writeGap: z.looseObject({ epoch: whole, pauseMs: whole.optional(), stuckMs: whole.optional() }).optional(),
  abandoned: z.looseObject({ epoch: whole, unusableMs: whole, successors: z.array(z.string()) }).optional(),
  storageMoves: z
    .array(
      z.looseObject({
        epoch: whole,
        cause: word(["stalled", "slow", "unusable"]),
        ageMs: z.number(),
        stalledMs: whole,
        because: z.string(),
      }),
    )
    .optional(),
  because: z.string().default(""),
});

export const memberReport = z.object({
  state: word(["unknown", "absent", "stopped", "standby", "primary", "hung", "rejoining"]),
  incarnation: z.string().nullable(),
  timeline: whole,
  position: whole,
  epoch: whole,
  floor: whole,
  publication: whole.optional(),
  seal: z.object({ basis, position: whole }).nullable(),
  streaming: z.boolean(),
  full: z.literal(true).optional(),
  storage: z
    .object({
      condition: word(["ok", "slow", "stalled"]),
      syncMs: whole,
      waitingMs: whole.optional(),
      isRecovering: z.literal(true).optional(),
      commitWait: z.object({ ms: whole, on: word(["storage", "standbys", "server"]) }).optional(),
    })
    .optional(),
  rpo: z
    .object({ state: word(["off", "held"]), lagMs: whole.optional(), lagBytes: whole.optional() })
    .optional(),
  streamsTo: z.array(z.string()).max(100).optional(),
  freePercent: whole.max(100).optional(),
  leastFree: z.string().optional(),
  connections: z.object({ taken: whole, max: whole }).optional(),
  damaged: z.object({ failures: whole, since: z.number() }).optional(),
  replay: z
    .object({
      behindBytes: whole,
      behindMs: z.number().nonnegative().nullable(),
      heldBy: z.string(),
      isPausedByUser: z.literal(true).optional(),
    })
    .optional(),
  timeToServe: z.object({ ms: whole, walBytes: whole, isAdvancing: z.literal(true).optional() }).optional(),
  refused: z.string().optional(),
  because: z.string().optional(),
  isFailing: z.literal(true).optional(),
  pending: z
    .array(z.object({ name: z.string(), is: z.string(), will: z.string().nullable() }))
    .max(100)
    .optional(),
  coupled: z
    .object({ has: z.record(z.string(), whole), wants: z.record(z.string(), whole).optional() })
    .optional(),
  early: z
    .array(z.object({ who: z.string(), mend: z.string(), cause: z.string().optional() }))
    .max(100)
    .optional(),
  aside: z
    .array(
      z.object({
        id: z.string(),
        epoch: whole,
        transactions: whole,
        from: z.string(),
        to: z.string(),
        tables: z.array(z.string()),
        folder: z.string(),
        early: z.literal(true).optional(),
        rows: z.array(z.string()).max(100).optional(),
      }),
    )
    .max(100)
    .optional(),
  remarks: z
    .array(
      z.object({
        key: z.string(),
        code: z.string().optional(),
        urgency: z.enum(["page", "look", "note"]).nullable().catch("look"),
        text: z.string(),
        isLostByChange: z.literal(true).optional(),
        lagMs: z.number().nonnegative().optional(),
      }),
    )
    .max(100)
    .optional(),
  shared: z
    .object({
      behindMs: z.record(z.string(), z.number().nonnegative()),
      lost: z.record(z.string(), whole),
    })
    .optional(),
  slots: z.array(z.string().max(63)).max(100).optional(),
  lostSlots: z.array(z.string().max(63)).max(100).optional(),
  slotCopies: z.array(z.string().max(63)).max(100).optional(),
  passwords: z.string().optional(),
  adoptable: z.literal(true).optional(),
  oldPrimary: z.string().optional(),
  follows: z
    .object({
      address: z.string(),
      behindBytes: whole.nullable(),
      behindMs: z.number().nonnegative().nullable(),
      activity: z.string().optional(),
    })
    .optional(),
});

/**
 * Drops unknown fields, since only its own agent writes this record. Fields that a later version may omit have a default, which is neither
 * a vote nor a report of a failure.
 */
const agentRecord = z.object({
  schema: z.literal(1),
  region: z.string().min(1),
  boot: z.string(),
  beat: whole,
  expired: z.record(z.string(), whole).default({}),
  unledMs: z.record(z.string(), whole).optional(),
  members: z.record(z.string(), memberReport).default({}),
  // An unknown state of a service counts as neither up nor down.
  sees: z
    .record(
      z.string(),
      z.union([z.enum(["up", "suspected", "down"]), z.string().transform(() => "suspected")]),
    )
    .default({}),
  unlisted: z.literal("up").optional(),
  applied: whole.default(0),
  roundTripMs: z.record(z.string(), whole).optional(),
  storeMs: whole.optional(),
  pauseMs: whole.optional(),
  version: z.string().max(100).optional(),
  reads: z.array(z.string().max(100)).max(1000).optional(),
  beside: z.record(z.string(), z.string()).optional(),
  awaits: z.record(z.string(), z.array(z.string())).optional(),
  reachability: z
    .record(
      z.string(),
      z.object({
        epoch: whole,
        gate: z.record(z.string(), word(portStates)),
        replication: z.record(z.string(), word(portStates)),
      }),
    )
    .optional(),
  silentPlanes: z.array(z.string()).optional(),
  topology: z.string().default(""),
  holding: z.record(z.string(), z.string()).default({}),
  // Other kinds belong to later versions, and are ignored.
  asks: z
    .record(z.string(), z.object({ kind: z.enum(["approval", "loss"]), awaits: z.array(z.string()) }))
    .optional()
    .catch(undefined),
  isExcluded: z.literal(true).optional(),
  isCold: z.literal(true).optional(),
  wall: z.number().optional(),
  fit: z.string().max(1000).optional(),
});

const requestRecord = z.looseObject({
  schema: z.literal(1),
  id: z.string().min(1),
  kind: word(["switchover", "failback", "approve", "allow-data-loss", "reseed", "restart", "restore"]),
  dataStore: z.string().nullable().default(null),
  toRegion: z.string().nullable().default(null),
  toMember: z.string().optional(),
  sessions: z.looseObject({ waitMs: whole.optional(), keep: z.boolean().optional() }).optional(),
  acceptsStateLoss: z.boolean().optional(),
  confirmOff: z.string().optional(),
  interrupted: z.string().optional(),
  cancelledBy: z.string().optional(),
  isWaiting: z.literal(true).optional(),
  ifEpoch: whole,
  by: z.string(),
  why: z.string().default(""),
  at: z.number(),
  status: word(["pending", "running", "succeeded", "refused", "failed", "unknown"]),
  detail: z.string().default(""),
  restart: z
    .looseObject({
      members: z.array(z.string()).max(100),
      done: z.array(z.string()).max(100),
      turn: z.looseObject({ member: z.string(), how: word(["start", "hand-over", "in-place"]) }).nullable(),
    })
    .optional(),
  restore: z
    .looseObject({
      to: z.number().nullable(),
      from: z.string().nullable(),
      branch: z.string().optional(),
      acceptsVersionChange: z.boolean().optional(),
      acceptsSuspectBackup: z.boolean().optional(),
    })
    .optional(),
});

/** Checks only that the record is a table. Every data plane checks its content (TABLE-1, TABLE-2). */
const signedTable = z.looseObject({
  table: z.looseObject({
    schema: z.literal(1),
    generation: whole,
    epoch: whole,
    stores: z.record(z.string(), z.looseObject({})),
  }),
  keyId: z.string(),
  signature: z.string(),
});

const featureLevel = z.looseObject({
  schema: z.literal(1),
  version: z.string().max(100).optional(),
  formats: z.record(z.string(), z.string()),
  hosts: z.array(z.string()),
  withdrawn: z.array(z.string()),
});

const incidentRecord = z.looseObject({ schema: z.literal(1), id: z.string(), status: z.string() });

/** A field that a schema lacks would be dropped, or pass unchecked. */
export type RecordSchemasAreComplete = [
  AssertNone<FieldMismatch<LeaseRecord, z.output<typeof leaseRecord>>>,
  AssertNone<FieldMismatch<AgentRecord, z.output<typeof agentRecord>>>,
  AssertNone<FieldMismatch<RequestRecord, z.output<typeof requestRecord>>>,
  AssertNone<FieldMismatch<LevelRecord, z.output<typeof levelRecord>>>,
  AssertNone<FieldMismatch<DrainRecord, z.output<typeof drainRecord>>>,
];

/** By the first segment of the key. */
const schemas: Readonly<Record<string, z.ZodType>> = {
  // Compiled, because these arrive with every renewal and heartbeat.
  lease: z.compile(leaseRecord),
  agent: z.compile(agentRecord),
  request: requestRecord,
  routing: signedTable,
  incident: incidentRecord,
  level: levelRecord,
  drain: drainRecord,
  [recordKeys.featureLevel]: featureLevel,
};

export type Decoded =
  | { readonly kind: "decoded"; readonly record: SharedRecord }
  /** This version does not know the key, and ignores it. */
  | { readonly kind: "foreign" }
  | { readonly kind: "poisoned"; readonly because: string };

export function decodeRecord(key: string, text: string): Decoded {
  const schema = schemas[splitKey(key)[0]];
  if (!schema) return { kind: "foreign" };
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    return { kind: "poisoned", because: `${key} is not JSON: ${String(error)}` };
  }
  const parsed = schema.safeParse(value);
  if (parsed.success && key === recordKeys.routing) return decodeTable(parsed.data as SignedTable);
  if (parsed.success) return { kind: "decoded", record: parsed.data as SharedRecord };
  const issue = parsed.error.issues[0];
  return {
    kind: "poisoned",
    because: `${key} does not match its schema: ${issue?.path.join(".") || "record"}: ${issue?.message ?? "unknown"}`,
  };
}

/** Returns null if the record is missing or cannot be read. `R` must be the type of its key. */
export function recordIn<R>(stored: StoredRecord | null): R | null {
  const decoded = stored && decodeRecord(stored.key, stored.value);
  return decoded?.kind === "decoded" ? (decoded.record as R) : null;
}

function decodeTable(record: SignedTable): Decoded {
  try {
    return { kind: "decoded", record: unpackTable(record) };
  } catch (error) {
    return {
      kind: "poisoned",
      because: `the packed services of the routing table cannot be read: ${String(error)}`,
    };
  }
}
