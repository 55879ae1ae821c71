/** PostgreSQL knows a standby by its name alone, so that another receiver of WAL can confirm commits in its place. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { AsyncCommitWatch } from "../../../../../src/adapters/postgres/server/checks/async-commits.ts";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../../../src/adapters/postgres/server/process/binaries.ts";
import type { Server } from "../../../../../src/adapters/postgres/server/server.ts";
import type { PreparedQuery } from "../../../../../src/adapters/postgres/server/session.ts";
import { folder, until } from "../../../../edge/parts/edges.ts";
import { clientOf, startPostgres } from "../../../../edge/parts/postgres.ts";

const binaries = await findBinaries({ account: findOsUser(undefined), major: 15 }).catch(() => null);

test("two WAL receivers with the same standby name are reported if both stay connected", {
  skip: binaries === null && "there is no PostgreSQL 15 here",
}, async (t) => {
  using state = folder();
  await using postgres = await startPostgres({ major: 15 });
  const admin = clientOf(postgres.port, { query_timeout: 30_000 });
  await admin.connect();
  await admin.query(`alter system set synchronous_standby_names = 'ANY 1 ("pg-b_e1")'`);
  await admin.query("select pg_reload_conf()");
  let count = 0;
  const receive = async () => {
    const wal = join(state.path, String(++count));
    mkdirSync(wal);
    const from = `host=127.0.0.1 port=${postgres.port} user=test application_name=pg-b_e1`;
    const program = join(dirname(binaries?.postgres ?? ""), "pg_receivewal");
    const child = spawn(program, ["-D", wal, "--synchronous", "-d", from], { stdio: "ignore" });
    t.after(() => child.kill("SIGKILL"));
    const confirming =
      "select from pg_stat_replication where sync_state = 'quorum' and state = 'streaming' and flush_lsn is not null";
    await until(async () => (await admin.query(confirming)).rowCount === count, "it streams", 60_000);
  };
  const watch = new AsyncCommitWatch({
    context: { conf: { store: { replication: "synchronous" } } },
    monitoringQuery: async ({ text }: PreparedQuery) => (await admin.query(text)).rows,
  } as unknown as Server);

  await receive();
  assert.deepEqual([await watch.check(0), await watch.check(0)], [[], []]);
  await receive();
  assert.deepEqual(await watch.check(0), [], "it may be a standby that has connected again");
  const [reported] = await watch.check(0);
  assert.match(
    reported?.cause ?? "",
    /^2 WAL receivers confirm commits as pg-b_e1, from 127\.0\.0\.1:\d+, 127/,
  );
  await admin.end();
});
