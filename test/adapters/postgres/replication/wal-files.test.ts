/** Where the WAL of a running server ends. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { lastRecordEnd } from "../../../../src/adapters/postgres/replication/wal-files.ts";
import { parseLsn } from "../../../../src/core/model/database/lsn.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const folder = temporaryDirectory();

for (const [inserted, end, why] of [
  ["0/3002018", "0/3002000", "the last record ends with its page"],
  ["0/4000028", "0/4000000", "the last record ends with its segment"],
  ["0/3002028", "0/3002028", "a record of the page before ends there"],
  ["0/3002030", "0/3002030", "a record ends there"],
] as const)
  test(`with insert position ${inserted}, the last record ends at ${end}: ${why}`, () => {
    assert.equal(lastRecordEnd(folder, parseLsn(inserted)), parseLsn(end));
  });
