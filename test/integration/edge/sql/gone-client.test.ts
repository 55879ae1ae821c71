/** Clients that disconnect without Terminate, as killed processes do. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { until } from "../../../edge/parts/edges.ts";
import { SqlWorld } from "../../../edge/parts/sql-world.ts";

const world = new SqlWorld();
before(() => world.start());
after(() => world.end());

const sessions = async () =>
  Number(
    (await world.observer.query("select count(*) from pg_stat_activity where usename = 'app'")).rows[0].count,
  );

test("a session whose client has disconnected is not moved", async () => {
  const asked = await world.countAsked();
  const clients = await Promise.all([world.connect(), world.connect(), world.connect()]);
  assert.equal(await sessions(), clients.length);
  await until(async () => asked + clients.length <= (await world.countAsked()), "gates know what they hold");
  for (const client of clients) {
    client.on("error", () => undefined);
    client.connection.stream.end();
  }
  await until(async () => (await sessions()) === 0, "their sessions end", 5000);
  // Each would be restarted immediately, and nothing would ever close those sessions.
  await new Promise((resolve) => setTimeout(resolve, 300));
  assert.equal(await sessions(), 0);
});
