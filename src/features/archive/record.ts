/** Parses the record of an archive destination in the control store. Unknown fields are kept (FORMAT-1). */

import { z } from "zod";
import type { ArchiveRecord } from "../../core/model/archive.ts";
import { readAs } from "../../host/files/read-as.ts";

const backupSight = z.looseObject({
  name: z.string(),
  takenAt: z.number(),
  endedAt: z.number(),
  bytes: z.number(),
  end: z.number(),
  base: z.looseObject({ name: z.string(), bytes: z.number() }).optional(),
  whyFull: z.string().optional(),
  changed: z.looseObject({ since: z.number(), bytes: z.number() }).optional(),
});
const mark = z.looseObject({ xid: z.string(), begunAt: z.number(), doneAt: z.number() });
const proof = z.looseObject({
  at: z.number(),
  to: z.number(),
  problem: z.string(),
  copyRate: z.number(),
  replayRate: z.number(),
  tables: z.number(),
  rows: z.number(),
});

const keyHistory = z.looseObject({
  since: z.number(),
  recipients: z.array(z.string()),
  listed: z.array(z.string()),
  retired: z.array(z.looseObject({ recipients: z.array(z.string()), until: z.number() })),
  unopenedUntil: z.number().optional(),
});

const archiveRecord = z.looseObject({
  schema: z.literal(1),
  by: z.string(),
  of: z.string().optional(),
  beat: z.number(),
  upTo: z
    .looseObject({
      timeline: z.string(),
      position: z.number(),
      lineage: z
        .array(z.looseObject({ id: z.string(), begin: z.number(), firstRecordCrc: z.number().optional() }))
        .optional(),
      epoch: z.number().optional(),
    })
    .nullable(),
  walFrom: z.number().optional(),
  backlogBytes: z.number().optional(),
  completeAt: z.number().nullable(),
  problem: z.string(),
  undone: z
    .looseObject({
      kind: z.enum(["back-up", "prove"]),
      text: z.string(),
      isPersistent: z.literal(true).optional(),
    })
    .optional(),
  unchecked: z.string().optional(),
  isPlaceFault: z.literal(true).optional(),
  replaces: z.literal(true).optional(),
  gap: z.looseObject({ at: z.number(), from: z.number(), to: z.number() }).optional(),
  backups: z
    .looseObject({ first: backupSight, last: backupSight, afterGap: backupSight.optional() })
    .optional(),
  earlier: z.array(z.looseObject({ from: z.number(), until: z.number() })).optional(),
  marks: z.array(mark).optional(),
  proof: proof.optional(),
  keys: keyHistory.optional(),
  damaged: z.array(z.string()).optional(),
  damage: z.looseObject({ ids: z.array(z.string()), text: z.string(), at: z.number() }).optional(),
  mayBePruned: z.literal(true).optional(),
  backupRequestedAt: z.number().optional(),
  fullRequestedAt: z.number().optional(),
  backingUp: z.looseObject({ by: z.string(), since: z.number() }).optional(),
});

/** Returns null if the text is not an archive record. */
export const parseArchiveRecord = (text: string) => readAs<ArchiveRecord>(archiveRecord, text);
