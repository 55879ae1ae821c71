/** Readable messages for invalid values, in place of the schema library's own. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { z } from "zod";
import { describeIssue } from "../../src/host/files/schema-errors.ts";

const schema = z.strictObject({
  processes: z.union([z.literal("auto"), z.number().int().min(1)]).optional(),
  port: z.number().min(1).max(65_535).optional(),
  name: z.string().min(1).optional(),
  tls: z.strictObject({ listen: z.strictObject({}) }).optional(),
  level: z.enum(["text", "json"]).optional(),
  own: z.string("say whose").optional(),
  at: z
    .string()
    .refine((text) => text === "here", "write here")
    .optional(),
});

const rows: readonly (readonly [given: unknown, told: string])[] = [
  [{ processes: "2" }, 'processes: takes "auto", or a number, without quotes'],
  [{ port: "80" }, "port: takes a number, without quotes"],
  [{ port: 0 }, "port: takes at least 1"],
  [{ port: 70_000 }, "port: takes at most 65535"],
  [{ name: "" }, "name: takes at least 1 characters"],
  [{ tls: {} }, "tls.listen: is missing, and takes an object in { }"],
  [{ tls: { listen: { hots: 1 } } }, 'tls.listen: has no field "hots"'],
  [{ prot: 1 }, 'file: has no field "prot"'],
  [{ level: "yaml" }, 'level: takes "text", or "json"'],
  [{ own: 1 }, "own: say whose"],
  [{ at: "there" }, "at: write here"],
  [[], "file: takes an object in { }"],
];

test("an invalid value is reported with its path and the expected form", () => {
  for (const [given, reported] of rows) {
    const { error } = schema.safeParse(given, { error: describeIssue });
    assert.deepEqual(
      error?.issues.map(({ path, message }) => `${path.join(".") || "file"}: ${message}`),
      [reported],
    );
  }
});
