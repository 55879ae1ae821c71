/** A region is lost while its clients hold row locks: the gate closes their sessions, and no others. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { SessionInfo } from "../../../src/core/model/session.ts";
import { monotonicNow } from "../../../src/host/monotonic.ts";
import { edgeConfig, folder, startHere, startProcess, type TestEdge, until } from "../../edge/parts/edges.ts";
import { clientOf, startPostgres } from "../../edge/parts/postgres.ts";
import { adminToken, service, signed, table, target } from "../../edge/parts/tables.ts";

const anyPort = { host: "127.0.0.1", port: 0 };

async function point(edge: TestEdge, gate: { host: string; port: number }): Promise<void> {
  const stores = {
    "orders-db": { epoch: 1, writer: { member: "pg-west", region: "west", gate }, changing: false },
  };
  const services = { orders: service([target("west", 1)]) };
  assert.equal((await edge.apply(signed(table(1, { epoch: 1, services, stores })))).kind, "applied");
}

test("a region's row locks are released once its edge stops sending heartbeats, and other regions keep theirs", async () => {
  await using postgres = await startPostgres();
  using folders = new DisposableStack();
  const stateDir = () => folders.use(folder()).path;
  const gate = { member: "pg-west", dataStore: null, listen: anyPort };
  await using west = await startHere(
    edgeConfig(stateDir(), { gates: [{ ...gate, target: { host: "127.0.0.1", port: postgres.port } }] }),
  );
  // "east" is another host of the gate's own region.
  const edgeOf = (place: { region: string; host?: string }) =>
    startProcess({ ...edgeConfig(stateDir(), { tcp: { "orders-db": anyPort } }), ...place });
  await using north = await edgeOf({ region: "north" });
  await using east = await edgeOf({ region: "west", host: "east" });
  const order = (lostRegions: readonly string[]) =>
    west.post("/v1/gate", {
      member: "pg-west",
      epoch: 1,
      mode: "open",
      holdAt: null,
      cutAt: null,
      lostRegions,
    });
  await order([]);
  for (const edge of [north, east]) await point(edge, west.gates["pg-west"] ?? anyPort);

  const clients = [north, east].map((edge) => clientOf(edge.tcp["orders-db"]?.port ?? 0));
  const observer = clientOf(postgres.port);
  try {
    await Promise.all([observer, ...clients].map((client) => client.connect()));
    await observer.query("create table t (region text primary key, n int)");
    await observer.query("insert into t values ('north', 0), ('east', 0)");
    for (const [index, region] of ["north", "east"].entries()) {
      await clients[index]?.query("begin");
      await clients[index]?.query("update t set n = 1 where region = $1", [region]);
    }
    const locked = async () =>
      (
        await observer.query(
          "select region from t where region not in (select region from t for update skip locked)",
        )
      ).rows;
    assert.equal((await locked()).length, 2);

    // Like a vanished region: connections stay open, but nothing responds.
    north.child.kill("SIGSTOP");
    const from = monotonicNow();
    // Both agents are silent, but one region's edge still sends heartbeats.
    const isOnlyEast = async () => {
      await order(["north", "east"]);
      const rows = await locked();
      return rows.length === 1 && rows[0].region === "east";
    };
    await until(isOnlyEast, "the lock of north is gone", 6000);
    assert.ok(2000 < monotonicNow() - from, "it had time to report");
    await until(async () => (await isOnlyEast()) && 4000 < monotonicNow() - from, "the lock of east stays");
    east.child.kill("SIGSTOP");
    await until(
      () => order(["east"]).then(async () => (await locked()).length === 0),
      "the lock of east is gone",
    );
  } finally {
    await observer.end();
    for (const client of clients) void client.end().catch(() => undefined);
  }
});

test("a client behind edge and gate is identifiable in pg_stat_activity, and keeps its application_name", async () => {
  await using postgres = await startPostgres();
  using state = folder();
  const gate = { member: "pg-west", dataStore: null, listen: anyPort };
  await using edge = await startHere(
    edgeConfig(state.path, {
      tcp: { "orders-db": anyPort },
      gates: [{ ...gate, target: { host: "127.0.0.1", port: postgres.port } }],
    }),
  );
  await edge.post("/v1/gate", { member: "pg-west", epoch: 1, mode: "open", holdAt: null, cutAt: null });
  await point(edge, edge.gates["pg-west"] ?? anyPort);
  const client = clientOf(edge.tcp["orders-db"]?.port ?? 0);
  const named = clientOf(edge.tcp["orders-db"]?.port ?? 0);
  Object.assign((named as unknown as { connectionParameters: object }).connectionParameters, {
    application_name: "reports",
  });
  const optioned = clientOf(edge.tcp["orders-db"]?.port ?? 0);
  Object.assign((optioned as unknown as { connectionParameters: object }).connectionParameters, {
    options: "-c application_name=batch",
  });
  const all = [client, named, optioned];
  try {
    const sql =
      "select pg_backend_pid() as pid, current_setting('application_name') as name, current_setting('holdfast.client_address') as address";
    const [own, theirs, batch] = await Promise.all(
      all.map(async (one) => {
        await one.connect();
        return (await one.query(sql)).rows[0];
      }),
    );
    assert.match(own.address, /^127\.0\.0\.1:\d+$/);
    assert.equal(own.name, `${own.address} west`);
    assert.deepEqual([theirs.name, batch.name], ["reports", "batch"]);
    const headers = { authorization: `Bearer ${adminToken}` };
    const reported = (await (await fetch(`${edge.admin}/v1/sessions`, { headers })).json()) as Record<
      string,
      object[]
    >;
    const places = (reported["pg-west"] ?? []).map((one) => {
      const { backendPid, address, region } = one as SessionInfo;
      return { backendPid, address, region };
    });
    const expected = [own, theirs, batch].map(({ pid, address }) => ({
      backendPid: pid,
      address,
      region: "west",
    }));
    const byPid = (a: { backendPid: number | null }, b: { backendPid: number | null }) =>
      (a.backendPid ?? 0) - (b.backendPid ?? 0);
    assert.deepEqual(places.sort(byPid), expected.sort(byPid));
  } finally {
    await Promise.all(all.map((one) => one.end()));
  }
});
