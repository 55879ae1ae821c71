/** Reads the record of the last change of secrets. Unknown fields are kept (FORMAT-1). */
import { z } from "zod";
import type { SecretsRecord } from "../../core/model/secrets.ts";
import { readAs } from "../../host/files/read-as.ts";

const secretsRecord = z.looseObject({
  schema: z.literal(1),
  number: z.int().min(1),
  did: z.string(),
  by: z.string(),
  at: z.number(),
  sealed: z.string(),
  adminSignature: z.string().optional(),
});

export const readSecrets = (text: string) => readAs<SecretsRecord>(secretsRecord, text);
