/** When one backend crashes, PostgreSQL closes all sessions. Idle ones continue at the next primary without an error. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Client } from "pg";
import { until } from "../../../edge/parts/edges.ts";
import { SqlWorld } from "../../../edge/parts/sql-world.ts";

const world = new SqlWorld();
before(() => world.start());
after(() => world.end());

test("idle sessions survive the crash of another backend, whether they receive warnings or not", async () => {
  const asked = await world.countAsked();
  const connect = async (more: object) => {
    const client = await world.connect(more);
    const heard: string[] = [];
    client.on("error", ({ message }) => heard.push(message));
    client.on("notice", ({ message = "" }) => heard.push(message));
    await client.query("set app.tenant = '5'");
    return { client, heard };
  };
  const sessions = await Promise.all([
    ...Array.from({ length: 5 }, () => connect({})),
    connect({ options: "-c client_min_messages=error" }),
  ]);
  await until(
    async () => asked + sessions.length <= (await world.countAsked()),
    "all have told what they hold",
  );
  const crashes: Client = await world.connect();
  const { rows } = await crashes.query("select pg_backend_pid() as pid");
  process.kill(rows[0].pid, "SIGKILL");
  await world.open();
  for (const { client, heard } of sessions) {
    const found = await client.query("select current_setting('app.tenant', true) as it");
    assert.deepEqual(found.rows, [{ it: "5" }]);
    assert.deepEqual(heard, []);
    await client.end();
  }
});
