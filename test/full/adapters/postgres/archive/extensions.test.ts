/** A restored copy loads the data store's libraries, and runs none of their jobs. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { restoreFromArchive } from "../../../../../src/adapters/postgres/archive/restore.ts";
import { findProgram } from "../../../../../src/host/find-program.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { ArchivedLab } from "../../../../adapters/postgres/archive/archived-lab.ts";
import { Lab } from "../../../../adapters/postgres/lab.ts";
import { ok } from "../../../../contract/database.ts";

const prefix = "/opt/holdfast-postgres/17";
const skip = !(existsSync(prefix) && findProgram("gcc")) && `needs gcc and ${prefix}`;

/** An extension with its own WAL resource manager. */
const source = `#include "postgres.h"
#include "fmgr.h"
#include "access/xlog_internal.h"
#include "access/xloginsert.h"
PG_MODULE_MAGIC;
static void replay(XLogReaderState *reader) {}
static RmgrData manager = { .rm_name = "custom", .rm_redo = replay };
void _PG_init(void) { RegisterCustomRmgr(RM_EXPERIMENTAL_ID, &manager); }
PG_FUNCTION_INFO_V1(write_record);
Datum write_record(PG_FUNCTION_ARGS) { XLogBeginInsert(); PG_RETURN_INT64(XLogInsert(RM_EXPERIMENTAL_ID, 0)); }`;

test("WAL that only a preloaded library can replay is restored", { skip, timeout: 300_000 }, async () => {
  await using lab = await Lab.make(`${prefix}/bin`, ["pg-a"]);
  const [first] = (await lab.cluster(0)) as [Database];
  const library = join(lab.root, "custom.so");
  execFileSync("gcc", ["-shared", "-fPIC", `-I${prefix}/include/server`, "-o", library, "-xc", "-"], {
    input: source,
  });
  await first.close();
  const primary = await lab.open("pg-a", { settings: { shared_preload_libraries: library } });
  const archive = new ArchivedLab(lab, primary, `${prefix}/bin`);
  const { signal } = archive;
  ok(await primary.restart({ as: "primary" }, signal));
  await archive.backUp();
  const admin = await lab.admin("pg-a");
  await admin.query(`create function public.write_record() returns bigint language c as '${library}';
    create table public.written as select public.write_record()`);
  await admin.end();
  await archive.ship();
  await assert.rejects(archive.restore(null), { code: "HOLDFAST_RESTORE_FAILED" });

  const preload = ["not_installed", library, "pg_prewarm"];
  const store = { ...lab.store, preload, settings: { "pg_prewarm.autoprewarm_interval": "7s" } };
  const request = { ...(await archive.plan(null)), store, folder: join(lab.root, "restored") };
  await using server = (await restoreFromArchive(request, signal)).server;
  const query = `select (select count(*)::int from public.written) as rows,
    (select setting from pg_settings where name = 'pg_prewarm.autoprewarm_interval') as interval`;
  assert.deepEqual(await server.ask("orders", query, 30_000, signal), [{ rows: 1, interval: "7" }]);
  // The background worker of pg_prewarm would write this file at the shutdown.
  await server.stop(signal);
  assert.equal(existsSync(join(request.folder, "data/autoprewarm.blocks")), false);
});
