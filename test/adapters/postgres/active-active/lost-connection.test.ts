/** A connection that breaks while rows are applied must make the stream send them again. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "pg";
import type { SentRow } from "../../../../src/adapters/postgres/active-active/changes.ts";
import { mergeRemoteRows } from "../../../../src/adapters/postgres/active-active/merge-rows.ts";
import { tableOf } from "./replay.ts";

test("a socket error whose code looks like a SQLSTATE is never taken for a refused row", async (context) => {
  const client = new Client();
  const broken = Object.assign(new Error("write EPIPE"), { code: "EPIPE" });
  context.mock.method(client, "query", () => Promise.reject(broken));
  const table = tableOf("items", { row: "last-writer", columns: {} });
  const rows = [{ key: "[1]", row: { values: {} } }] as unknown as SentRow[];
  await assert.rejects(mergeRemoteRows(client, table, 1, rows), { code: "EPIPE" });
});
