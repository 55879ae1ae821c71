/** WAL is kept for a standby that streams over a slow link, and removed when it has caught up. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createServer, connect as dial, type Socket } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

const MB = 2 ** 20;

test("a standby behind a slow link keeps streaming while more than wal_keep_size is written", async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a", "pg-b"]);
  const settings = { wal_keep_size: "64MB", max_wal_size: "32MB" };
  const a = await lab.open("pg-a", { settings });
  const b = await lab.open("pg-b", { settings });
  ok(await a.initialize({ epoch: 1 }, within(30_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));

  // A slow link: it forwards each chunk, and then pauses before it reads the next.
  let isFree = true;
  const sockets: Socket[] = [];
  const { address } = lab.member("pg-a");
  const link = createServer((near) => {
    const far = dial(address.port, address.host);
    sockets.push(near, far);
    for (const one of [near, far])
      one.on("error", () => undefined).on("close", () => [near, far].map((each) => each.destroy()));
    near.pipe(far);
    far.on("data", (chunk) => {
      near.write(chunk);
      if (isFree) return;
      far.pause();
      // Keepalives still arrive, and 4 MB/s of WAL.
      setTimeout(() => far.resume(), 1000 * (chunk.length / (4 * MB)));
    });
  }).listen(0, "127.0.0.1");
  await new Promise((received) => link.once("listening", received));
  const { port } = link.address() as { port: number };
  const upstream = { ...lab.upstream("pg-a", 1), address: { host: "127.0.0.1", port } };
  ok(await b.rejoin({ upstream, onProgress: () => undefined }, within(60_000)));

  const admin = await lab.admin("pg-a");
  // An inspection before the standby's first reply would count it as absent, and retain the whole budget for a minute.
  const hasReplied = async () =>
    (await admin.query("select from pg_stat_replication where flush_lsn is not null")).rows[0];
  await until(hasReplied, 50, within(30_000));

  isFree = false;
  const stop = new AbortController();
  const looking = (async () => {
    while (!stop.signal.aborted)
      await Promise.all([a.inspect(1000), new Promise((wake) => setTimeout(wake, 100))]);
  })();
  try {
    const behind = async () => {
      const { rows } = await admin.query(
        "select pid, pg_wal_lsn_diff(pg_current_wal_lsn(), flush_lsn)::float8 as bytes from pg_stat_replication",
      );
      return rows[0] as { pid: number; bytes: number } | undefined;
    };
    const begun = await behind();
    await admin.query("create table big (n int, t text)");
    // The limit is small and the load fast here, so each batch waits for an inspection.
    const keepSize = async () =>
      (await admin.query("select pg_size_bytes(current_setting('wal_keep_size'))::float8 as n")).rows[0].n;
    const isKept = async () => ((await behind())?.bytes ?? 0) + 16 * MB < (await keepSize()) || undefined;
    for (let part = 0; part < 30 && ((await behind())?.bytes ?? 0) <= 128 * MB; part++) {
      await admin.query(
        "insert into big select n, repeat(md5(n::text), 30) from generate_series(1, 12000) n",
      );
      await until(isKept, 50, within(10_000));
      await admin.query("checkpoint");
    }
    const farthest = await behind();
    assert.ok(farthest && 112 * MB < farthest.bytes, `it is only ${farthest?.bytes} bytes behind`);
    const kept = await keepSize();
    assert.ok(kept <= 2048 * MB, `${kept / MB} MB are retained for a standby that streams`);
    // Its connection is lost, and the WAL that it misses must be retained.
    isFree = true;
    for (const socket of sockets) socket.destroy();
    let now: Awaited<ReturnType<typeof behind>>;
    const caughtUp = async () => {
      now = await behind();
      return (now !== undefined && now.pid !== begun?.pid && now.bytes < MB) || undefined;
    };
    const log = join(`${lab.member("pg-b").dataDir}.holdfast`, "postgresql.log");
    await until(caughtUp, 100, within(60_000)).catch(() =>
      assert.fail(`${JSON.stringify(now)}: ${readFileSync(log, "utf8").slice(-600)}`),
    );
  } finally {
    stop.abort();
    await looking;
    await admin.end();
    link.close();
    for (const socket of sockets) socket.destroy();
  }
});
