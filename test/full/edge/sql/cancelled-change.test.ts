/** Switchovers that are cancelled after sessions were offered to move: each statement runs once, and no client hangs. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Client } from "pg";
import { createCa, issueLeaf } from "../../../../src/adapters/system/certificate-authority.ts";
import { MemberGate } from "../../../../src/edge/sql/gate/gate.ts";
import { GateDialer } from "../../../../src/edge/sql/gate-dialer.ts";
import { TcpProxy } from "../../../../src/edge/sql/proxy/tcp-proxy.ts";
import { Metrics } from "../../../../src/edge/telemetry/metrics.ts";
import { Credentials } from "../../../../src/host/trust/credentials.ts";
import { LiveTrust } from "../../../../src/host/trust/live-trust.ts";
import { until } from "../../../edge/parts/edges.ts";
import { SqlWorld } from "../../../edge/parts/sql-world.ts";
import { table } from "../../../edge/parts/tables.ts";

const anyPort = { host: "127.0.0.1", port: 0 };
const forEver = { holdAt: Number.POSITIVE_INFINITY, cutAt: Number.POSITIVE_INFINITY };
const world = new SqlWorld();
before(() => world.start());
after(() => world.end());

/** Each row must exist exactly once. */
async function writeThrough(connect: () => Promise<Client>, cancelChange: () => Promise<void>) {
  await world.observer.query("create table steps (who int, n int); grant all on steps to app");
  let isOver = false;
  let total = 0;
  const clients = await Promise.all(Array.from({ length: 8 }, connect));
  const write = async (client: Client, who: number): Promise<void> => {
    for (let n = 0; !isOver; n++) {
      await client.query("insert into steps values ($1, $2)", [who, n]);
      total++;
    }
  };
  const writers = Promise.all(clients.map(write));
  for (let change = 0; change < 5; change++) {
    const before = total;
    await until(() => before + 50 < total, "they write");
    await cancelChange();
  }
  isOver = true;
  await writers;
  const { rows } = await world.observer.query(
    "select count(*)::int as n, count(distinct (who, n))::int as different from steps",
  );
  assert.deepEqual(rows, [{ n: total, different: total }]);
  await Promise.all(clients.map((client) => client.end()));
  await world.observer.query("drop table steps");
}

test("continuous writes are executed once, however many switchovers are cancelled", async () => {
  await writeThrough(
    () => world.connect({ query_timeout: 20_000 }),
    async () => {
      await world.drain(false);
      await world.cancel();
    },
  );
});

test("writes from another region, over TLS, are executed once despite cancelled switchovers", async () => {
  await using stack = new AsyncDisposableStack();
  const authority = await createCa("t");
  const trustOf = async (region: string): Promise<LiveTrust> => {
    const identity = { topology: "t", region, role: "edge", name: `edge-${region}` } as const;
    const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] }, Date.now());
    const texts = { leaf: key + certificate, authorities: authority.certificate, revoked: "" };
    const trust = new LiveTrust(new Credentials(texts));
    trust.isRequired = true;
    return trust;
  };
  const metrics = new Metrics();
  const target = { host: "127.0.0.1", port: world.postgres.port };
  const at = { member: "one", dataStore: "orders-db", listen: anyPort, target };
  const gate = stack.adopt(new MemberGate(at, metrics, null, await trustOf("west")), (one) => one.close());
  const gates = new GateDialer(await trustOf("north"), "north");
  const limits = { holdMaxMs: 20_000, sessionsMax: 10, tls: null, cancel: async () => null };
  const config = { store: "orders-db", region: "north", listen: anyPort, gates, ...limits };
  const proxy = stack.adopt(new TcpProxy(config, metrics, () => undefined), (one) => one.close());
  proxy.setRoleKeys(await world.terms());
  const writer = { member: "one", region: "west", gate: await gate.listen() };
  let generation = 0;
  const tell = (changing: boolean): void => {
    const stores = { "orders-db": { epoch: 1, writer, changing } };
    proxy.follow(table(++generation, { epoch: 1, services: {}, stores }));
  };
  gate.order({ epoch: 1, mode: "open", ...forEver });
  tell(false);
  const { port } = await proxy.listen();
  await writeThrough(
    () => world.connect({ port, query_timeout: 20_000 }),
    async () => {
      tell(true);
      assert.equal(await gate.writers.drain(10_000), 0);
      gate.order({ epoch: 1, mode: "open", ...forEver });
      tell(false);
    },
  );
});

test("a session continues at the same primary even if its edge never learned of the switchover", async () => {
  const client = await world.connect();
  await client.query("select 1");
  await world.prepare();
  const [store] = (await world.edge.state()).stores as { writer: string }[];
  assert.equal(await world.gate.drain(store?.writer ?? "", AbortSignal.timeout(10_000)), 0);
  const answer = client.query("select 1 as it");
  await world.cancel();
  assert.deepEqual((await answer).rows, [{ it: 1 }]);
  await client.end();
});
