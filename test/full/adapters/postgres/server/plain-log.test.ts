/** A server that fails to start reports the reason, even if its log is redirected or translated. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { TranslatedPrograms, translated } from "../../../../adapters/postgres/translated.ts";
import { ok, within } from "../../../../contract/database.ts";

const logs = {
  "in German": translated,
  "in CSV files": { logging_collector: "on", log_destination: "csvlog" },
  "in the system's log": { log_destination: "syslog" },
} as const;

for (const [where, log] of Object.entries(logs))
  void test(`with its log ${where} a standby reports why it does not start`, {
    timeout: 120_000,
  }, async (t) => {
    const [installation] = await installations();
    assert.ok(installation);
    using programs = new TranslatedPrograms(installation.binDir, "de");
    if (log === translated && !programs.areTranslated) return t.skip("this PostgreSQL speaks English alone");
    await using lab = await Lab.make(programs.binDir, ["pg-a", "pg-b"]);
    const [, first] = await lab.cluster(0);
    assert.ok(first);
    ok(await first.end(within(5000)));
    await first.close();
    const standby = await lab.open("pg-b", { settings: log });
    const { address } = lab.member("pg-b");
    const stranger = createServer();
    await new Promise<void>((done) => stranger.listen(address.port, address.host, done));
    const request = { upstream: lab.upstream("pg-a", 1), onProgress: () => undefined };
    const refused = await standby.rejoin(request, within(60_000));
    await new Promise((done) => stranger.close(done));
    assert.ok(refused.kind === "failed", JSON.stringify(refused));
    assert.match(refused.because, /could not create listen socket.*; port \d+ is taken: stop the program/);
  });

test("a standby that logs elsewhere requests only the new timeline's WAL from a new primary", {
  timeout: 120_000,
}, async (t) => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir);
  const [a, ...others] = await lab.cluster(1);
  assert.ok(a);
  await Promise.all(others.map((each) => each.close()));
  const b = await lab.open("pg-b", { settings: { log_replication_commands: "on" } });
  const c = await lab.open("pg-c", { settings: { log_destination: "syslog" } });
  // These settings take effect without a restart.
  const { dataDir } = lab.member("pg-c");
  const inForce = () =>
    readFileSync(join(dataDir, "postgresql.conf"), "utf8").includes("syslog") || undefined;
  await until(inForce, 20, within(10_000));
  ok(await a.end(within(3000)));
  ok(await c.seal({ basis: 1 }, within(5000)));
  ok(await b.seal({ basis: 1 }, within(5000)));
  const promoted = ok(await b.promote({ epoch: 2, acknowledgements: 1, standbys: ["pg-c"] }, within(5000)));
  const { position: promotedAt, fork } = promoted;
  assert.ok(fork);
  const began = performance.now();
  ok(await c.follow({ upstream: lab.upstream("pg-b", 2), promotedAt, fork }, within(5000)));
  t.diagnostic(`followed within ${Math.round(performance.now() - began)} ms`);
  const log = readFileSync(`${lab.member("pg-b").dataDir}.holdfast/postgresql.log`, "utf8");
  const asked = [...log.matchAll(/START_REPLICATION .*TIMELINE (\d+)/g)].map(([, timeline]) => timeline);
  assert.deepEqual([...new Set(asked)], ["2"]);
});
