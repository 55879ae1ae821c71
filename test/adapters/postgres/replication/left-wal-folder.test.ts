/** Tests where a former primary's unarchived WAL is stored after its disk was replaced. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { saveUnarchivedWal } from "../../../../src/adapters/postgres/replication/unarchived-wal.ts";
import type { Server } from "../../../../src/adapters/postgres/server/server.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const segment = "000000010000000000000003";

test("unarchived WAL is saved even if the disk that held earlier unarchived WAL is gone", async (t) => {
  const place = temporaryDirectory(t);
  const [dataDir, stateDir] = [join(place, "data"), join(place, "state")];
  mkdirSync(join(dataDir, "pg_wal", "archive_status"), { recursive: true });
  writeFileSync(join(dataDir, "pg_wal", segment), "wal");
  writeFileSync(join(dataDir, "pg_wal", "archive_status", `${segment}.ready`), "");
  mkdirSync(join(stateDir, "unarchived"), { recursive: true });
  symlinkSync(join(place, "gone", "pgsql_tmp.unarchived"), join(stateDir, "unarchived", "pg_wal"));
  const { uid, gid, username: name } = userInfo();
  const overrides = { archive_mode: "on", archive_command: "true" };
  const conf = { overrides, store: {}, member: {} };
  const account = { uid, gid, name, switches: false };
  await saveUnarchivedWal({ dataDir, context: { stateDir, account, conf } } as unknown as Server);
  assert.deepEqual(readdirSync(join(stateDir, "unarchived", "pg_wal")).sort(), [segment, "archive_status"]);
});
