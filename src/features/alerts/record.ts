/** Reads the record of an alert and its notifications. Fields that a newer version adds are kept. */
import { z } from "zod";
import type { AlertRecord } from "../../core/model/notification.ts";
import { readAs } from "../../host/files/read-as.ts";

const urgency = z.enum(["page", "look", "note"]).catch("note");
const acknowledgement = z.looseObject({ by: z.string(), at: z.number() });
const alertRecordSchema = z.looseObject({
  schema: z.literal(1),
  id: z.string(),
  openedAt: z.number(),
  beganAt: z.number().optional(),
  previousClosedAt: z.number().optional(),
  conditions: z.record(
    z.string(),
    z.looseObject({
      urgency,
      text: z.string(),
      latest: z.string().optional(),
      since: z.number(),
      until: z.number().nullable(),
      returned: z
        .looseObject({ at: z.number(), after: z.array(z.tuple([z.number(), z.number()])) })
        .optional(),
    }),
  ),
  acknowledged: acknowledgement.nullable(),
  lapsed: acknowledgement.optional(),
  closedAt: z.number().nullable(),
  told: z.record(
    z.string(),
    z.looseObject({
      number: z.int(),
      about: z.enum(["opened", "worse", "acknowledged", "over"]).catch("worse"),
      by: z.string(),
      at: z.number(),
      isDone: z.boolean(),
      failedBy: z.array(z.string()).optional(),
      alert: z.int().optional(),
      newsAt: z.number().optional(),
      wasUnserved: z.boolean().optional(),
    }),
  ),
});

/** Returns null if the record is corrupt or has an incompatible format. */
export const readAlertRecord = (text: string) => readAs<AlertRecord>(alertRecordSchema, text);
