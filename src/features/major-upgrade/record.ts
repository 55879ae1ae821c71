/** The record `upgrade/STORE`: the current or last run of `holdfast upgrade postgres`. */
import { z } from "zod";
import {
  type UpgradeRecord,
  upgradeActions,
  upgradePhases,
  upgradeSteps,
} from "../../core/model/database/major-upgrade.ts";
import { millis, text, wholeNumber } from "../../runtime/routes.ts";

const progress = z.looseObject({
  step: z.enum(upgradeSteps),
  status: z.enum(["running", "succeeded", "failed"]),
  detail: text,
  boot: text,
  findings: z
    .array(z.looseObject({ kind: z.enum(["obstacle", "risk", "note"]), code: text, text }))
    .optional(),
  major: wholeNumber.optional(),
  incarnation: text.optional(),
  position: wholeNumber.optional(),
  expectedPauseMs: millis.optional(),
});

export const upgradeRecordSchema = z.looseObject({
  schema: z.literal(1),
  id: text,
  dataStore: text,
  action: z.enum(upgradeActions),
  to: wholeNumber,
  pauseMaxMs: millis,
  accept: z.array(text),
  by: text,
  why: text,
  at: millis,
  epoch: wholeNumber,
  primary: text,
  phase: z.enum(upgradePhases),
  members: z.record(text, progress),
  failure: text.describe("empty: nothing has failed"),
  stopped: z.looseObject({ at: millis, position: wholeNumber }).optional(),
  resumed: z.looseObject({ at: millis, epoch: wholeNumber }).optional(),
  kept: z
    .looseObject({
      incarnations: z.record(text, text),
      position: wholeNumber,
      major: wholeNumber,
      at: millis,
    })
    .optional()
    .describe("the data that the last upgrade or rollback replaced"),
});

export function parseUpgradeRecord(json: string): UpgradeRecord | undefined {
  try {
    return upgradeRecordSchema.parse(JSON.parse(json));
  } catch {
    return undefined;
  }
}
