/** Clients that are in the middle of their SCRAM login when the primary fails. All cases share one failover. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { after, before, test } from "node:test";
import { until } from "../../../edge/parts/edges.ts";
import { FailoverWorld } from "../../../edge/parts/failover-world.ts";
import { clientOf } from "../../../edge/parts/postgres.ts";

const world = new FailoverWorld();

/** Begins a login whose SCRAM message of this number (1 or 2) is delayed until `release`. */
async function beginLogin(delayed: number, options: object = {}) {
  let release: (() => void) | null = null;
  let count = 0;
  const relay = createServer((client) => {
    relay.close();
    const edge = connect(world.port, "127.0.0.1");
    for (const socket of [client, edge]) socket.on("error", () => client.destroy());
    edge.pipe(client).on("close", () => edge.destroy());
    client.on("data", (bytes: Buffer) => {
      if (bytes[0] === "p".charCodeAt(0) && ++count === delayed) release = () => void edge.write(bytes);
      else edge.write(bytes);
    });
  });
  await once(relay.listen(0, "127.0.0.1"), "listening");
  const patience = { connectionTimeoutMillis: 120_000, query_timeout: 120_000 };
  const client = clientOf((relay.address() as AddressInfo).port, { user: "app", ...patience, ...options });
  const isIn = client.connect().then(
    () => true,
    () => false,
  );
  await until(() => release !== null, "the client has responded to the server");
  return { client, isIn, release: () => release?.() };
}

type Login = Awaited<ReturnType<typeof beginLogin>>;
let logins: Record<"offered" | "challenged" | "proven" | "wrong", Login>;

before(async () => {
  await world.start();
  await world.observer.query("create database shop template template0");
  await world.untilReceived();
  logins = {
    offered: await beginLogin(1),
    challenged: await beginLogin(2),
    proven: await beginLogin(2, { database: "shop" }),
    wrong: await beginLogin(2, { password: "another" }),
  };
  // PostgreSQL has the proof, and waits for this lock before it responds.
  await world.observer.query("begin; alter database shop rename to renamed");
  logins.proven.release();
  await world.untilTrue("select count(*) = 1 from pg_locks where not granted");
  await world.failOver();
  await world.addStandby();
  for (const name of ["offered", "challenged", "wrong"] as const) logins[name].release();
});

after(async () => {
  for (const { client } of Object.values(logins)) void client.end().catch(() => undefined);
  await world[Symbol.asyncDispose]();
});

for (const name of ["offered", "challenged", "proven"] as const)
  test(`a login that was ${name} completes at the next primary`, async () => {
    const { client, isIn } = logins[name];
    assert.equal(await isIn, true);
    assert.deepEqual((await client.query("select current_user")).rows, [{ current_user: "app" }]);
  });

test("a wrong password is not accepted", async () => {
  assert.equal(await logins.wrong.isIn, false);
});

test("the client can cancel a statement with the key that it got", async () => {
  const { client, isIn } = logins.challenged;
  assert.equal(await isIn, true);
  const sleeping = client.query("select pg_sleep(100)").catch(({ code }) => code);
  await world.untilTrue("select count(*) = 1 from pg_stat_activity where wait_event = 'PgSleep'");
  const { processID, secretKey } = client as unknown as { processID: number; secretKey: number };
  const request = Buffer.alloc(16);
  for (const [at, value] of [16, 80_877_102, processID, secretKey].entries())
    request.writeInt32BE(value, 4 * at);
  connect(world.port, "127.0.0.1").end(request).resume();
  assert.equal(await sleeping, "57014");
});

test("sessions with a resumed login survive the next failover too", async () => {
  const clients = [logins.offered.client, logins.challenged.client];
  assert.deepEqual(await Promise.all([logins.offered.isIn, logins.challenged.isIn]), [true, true]);
  for (const client of clients) await client.query("set app.tenant = 7");
  await world.failOver();
  await world.addStandby();
  for (const client of clients)
    assert.equal((await client.query("show app.tenant")).rows[0]["app.tenant"], "7");
});
