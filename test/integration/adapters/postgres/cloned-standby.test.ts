/** The primary shuts out a clone of a standby, without the help of the clone's agent. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { standbyName } from "../../../../src/adapters/postgres/server/settings/settings.ts";
import { until } from "../../../../src/adapters/postgres/until.ts";
import { installations, Lab, secrets } from "../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../contract/database.ts";

const cloneAddress = "127.0.0.9";

for (const { name, binDir } of (await installations()).filter(({ binDir }) =>
  existsSync(join(binDir, "pg_receivewal")),
))
  void test(`${name}: CLONE-3: a second receiver with a standby's name is refused, and a silent one is not`, {
    timeout: 120_000,
  }, async (t) => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [primary, standby] = [
      await lab.open("pg-a", { replicationFrom: ["127.0.0.0/8"] }),
      await lab.open("pg-b"),
    ];
    ok(await primary.initialize({ epoch: 1 }, within(60_000)));
    ok(await primary.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
    ok(await standby.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress() {} }, within(60_000)));
    ok(await primary.setQuorum({ epoch: 1, acknowledgements: 1, standbys: ["pg-b"] }, within(5000)));

    await using relay = createServer((client) => {
      const server = connect({ ...lab.member("pg-a").address, localAddress: cloneAddress });
      client.pipe(server).pipe(client);
      client.on("error", () => undefined).on("close", () => server.destroy());
      server.on("error", () => undefined).on("close", () => client.destroy());
    }).listen(0, "127.0.0.1");
    await once(relay, "listening");
    const directory = join(lab.root, "clone");
    mkdirSync(directory);
    const env = {
      PGHOST: "127.0.0.1",
      PGPORT: String((relay.address() as AddressInfo).port),
      PGUSER: "replicator",
      PGPASSWORD: secrets.replicator,
      PGAPPNAME: standbyName("pg-b", 1),
    };
    const startClone = () =>
      spawn(join(binDir, "pg_receivewal"), ["-D", directory, "--synchronous", "--no-loop"], { env });
    const admin = await lab.admin("pg-a");
    t.after(() => admin.end());
    const sources = async () =>
      (
        await admin.query(
          "select host(client_addr) as address from pg_stat_replication where flush_lsn is not null order by 1",
        )
      ).rows.map(({ address }) => address);
    const writeAndInspect = async () => {
      await admin.query("select pg_logical_emit_message(true, 'test', '')");
      await primary.inspect(5000);
    };

    const clone = startClone();
    using _clone = { [Symbol.dispose]: () => void clone.kill("SIGKILL") };
    await until(async () => (await sources()).length === 2 || undefined, 20, within(30_000));
    clone.kill("SIGSTOP");
    try {
      for (let round = 0; round < 5; round++) await writeAndInspect();
      assert.deepEqual(await sources(), ["127.0.0.1", cloneAddress]);
    } finally {
      clone.kill("SIGCONT");
    }
    await until(() => writeAndInspect().then(() => clone.exitCode ?? undefined), 20, within(30_000));

    using again = startClone();
    assert.match(String(await again.stderr.toArray()), /pg_hba.conf rejects replication connection/);
    assert.deepEqual(await sources(), ["127.0.0.1"]);
  });
