/** The routes of major upgrades. */
import { z } from "zod";
import { upgradeActions, upgradeRisks } from "../../core/model/database/major-upgrade.ts";
import { by, readRoute, text, why, writeRoute } from "../../runtime/routes.ts";
import { upgradeRecordSchema } from "./record.ts";

export const majorUpgradeRoutes = {
  majorUpgrades: {
    ...readRoute,
    path: "/v1/major-upgrades",
    responseSchema: z.array(upgradeRecordSchema),
    summary: "The current or last major upgrade of PostgreSQL for each data store",
    answers: { 200: "an array of UpgradeRecords" },
  },
  upgradeMajor: {
    ...writeRoute,
    path: "/v1/major-upgrades",
    responseSchema: upgradeRecordSchema,
    summary:
      "Check, rehearse, start, cancel or roll back a major upgrade of PostgreSQL, or drop the old data",
    needs: ["upgrade-postgres", "try-upgrade", "roll-back-upgrade"],
    requestSchema: z.strictObject({
      id: text.min(1).max(100).describe("requests with the same id start only one run"),
      dataStore: text,
      action: z.enum([...upgradeActions, "cancel"]),
      to: z.int().min(0).default(0).describe("the major version"),
      pauseMaxMs: z.number().min(1000).max(3_600_000).default(60_000),
      accept: z.array(z.enum(upgradeRisks)).max(20).default([]),
      by,
      why,
    }),
    answers: {
      200: "an UpgradeRecord",
      409: "refused: a member is not healthy, or another run is in progress",
      422: "not a valid request",
      503: "the request could not be saved to the control store",
      504: "the control store has not confirmed the request",
    },
  },
  upgradePiece: {
    ...writeRoute,
    path: "/v1/peer/upgrade-piece",
    responseSchema: z.looseObject({ bytes: text.describe("base64") }),
    summary: "Another agent reads the files that pg_upgrade has created here",
    needs: ["process"],
    requestSchema: z.looseObject({ member: text, index: z.int().min(0) }),
    answers: { 200: "a piece", 404: "no such piece", 422: "not a valid request" },
  },
} as const;
