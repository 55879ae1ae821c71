/** Three real edges and PostgreSQL, with links that drop everything on request. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { describe, test } from "node:test";
import { createCa, issueLeaf } from "../../../../src/adapters/system/certificate-authority.ts";
import { rulesOf } from "../../../../src/core/model/traffic/traffic-failover.ts";
import type { PathsView } from "../../../../src/core/traffic/distance/link-health.ts";
import { targetOf } from "../../../../src/core/traffic/endpoints/instances.ts";
import type { EdgeConfig } from "../../../../src/edge/config.ts";
import { RelayClient } from "../../../../src/host/instances/relay-client.ts";
import { LiveTrust } from "../../../../src/host/trust/live-trust.ts";
import { edgeConfig, folder, startHere, type TestEdge, until } from "../../../edge/parts/edges.ts";
import { endpointOf, srvName, srvRecords, srvSource, startDns } from "../../../edge/parts/instances.ts";
import { startOrigin } from "../../../edge/parts/origins.ts";
import { clientOf, startPostgres } from "../../../edge/parts/postgres.ts";
import { adminToken, rules, service, sign, signed, table, target } from "../../../edge/parts/tables.ts";

const at = (port: number) => ({ host: "127.0.0.1", port });
const portOf = (url: string) => Number(new URL(url).port);
const pathsOf = async (edge: TestEdge) => (await edge.state()).paths as PathsView & { reaches: object };
const tunnelsOf = async (edge: TestEdge) =>
  Number(/^holdfast_edge_relay_tunnels (\d+)/m.exec(await edge.metrics())?.[1]);

/** Forwards to `port`. While it is cut, it discards all bytes. */
async function startLink(stack: AsyncDisposableStack, port: number) {
  const link = { port: 0, isCut: false, discarded: "" };
  const sockets: Socket[] = [];
  const forward = (from: Socket, to: Socket) => {
    sockets.push(from.setNoDelay());
    from.on("error", () => undefined).on("close", () => link.isCut || to.destroySoon());
    from.on("data", (bytes) => {
      if (link.isCut) link.discarded += bytes.toString("latin1");
      else to.write(bytes);
    });
  };
  const server = createServer((client) => {
    const upstream = connect(at(port));
    forward(client, upstream);
    forward(upstream, client);
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  link.port = (server.address() as AddressInfo).port;
  stack.defer(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return link;
}

/** The service and the primary are in west. Central reaches the other edges over links. */
async function startRegions(stack: AsyncDisposableStack, processes: number, postgresPort = 1) {
  const authority = await createCa("shop");
  const edgeIn = async (region: string, more: Partial<EdgeConfig> = {}) => {
    const identity = { topology: "shop", region, role: "edge", name: region } as const;
    const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] });
    const first = { leaf: key + certificate, authorities: authority.certificate, revoked: "" };
    const processTls = { topology: "shop", agents: [region], first };
    return stack.use(await startHere(edgeConfig(stack.use(folder()).path, { region, processTls, ...more })));
  };
  const west = await edgeIn("west", {
    gates: [{ member: "pg", dataStore: "db", listen: at(0), target: at(postgresPort) }],
  });
  const central = await edgeIn("central", { processes, tcp: { db: at(0) }, tcpHoldMaxMs: 30_000 });
  const east = await edgeIn("east");
  const origin = stack.use(await startOrigin((_, response) => response.end()));
  const toService = await startLink(stack, origin.port);
  const toWest = await startLink(stack, portOf(west.admin));
  const toEast = await startLink(stack, portOf(east.admin));
  let generation = 0;
  const tableWith = (ports: Record<string, number>, orders = target("west", toService.port)) =>
    table(++generation, {
      services: {
        orders: service([orders], {
          relayed: orders.relays ? [orders] : [],
          rules: { ...rules, tryTimeoutMs: 2000, holdMaxMs: 60_000 },
        }),
      },
      stores: {
        db: { epoch: 1, changing: false, writer: { member: "pg", region: "west", gate: west.gates.pg! } },
      },
      sites: Object.entries(ports).map(([region, port]) => ({
        region,
        agents: [],
        edges: [at(port)],
        stores: ["db"],
      })),
    });
  await east.apply(signed(tableWith({ west: portOf(west.admin), east: portOf(east.admin) })));
  await central.apply(signed(tableWith({ west: toWest.port, east: toEast.port })));
  await until(async () => Object.keys((await pathsOf(central)).reaches).length === 2, "both links are up");
  return { west, central, east, toService, toWest, toEast, authority, tableWith };
}

describe("edges with failing links", { concurrency: true }, () => {
  for (const isEncrypted of [false, true])
    test(`SQL (TLS: ${isEncrypted}) and HTTP pass through a third edge while the link is cut, and return`, async () => {
      await using stack = new AsyncDisposableStack();
      const postgres = stack.use(await startPostgres());
      const { west, central, east, toWest, authority } = await startRegions(stack, 1, postgres.port);
      const order = { member: "pg", epoch: 1, mode: "open", holdAt: null, cutAt: null };
      await west.post("/v1/gate", order);
      await central.post("/v1/roles", { dataStore: "db", storedKeys: {}, isSynchronous: true });
      const trust = {
        number: 1,
        certificate: "",
        authorities: authority.certificate,
        revoked: "",
        isRequired: isEncrypted,
      };
      const { status } = await fetch(`${central.admin}/v1/certificate`, {
        method: "PUT",
        headers: { authorization: `Bearer ${adminToken}` },
        body: JSON.stringify(sign(JSON.stringify(trust))),
      });
      assert.equal(status, 200);
      const stranger = new RelayClient(new LiveTrust(null));
      const relay = { region: "east", admin: at(portOf(east.admin)) };
      await assert.rejects(stranger.connectThrough(relay, `127.0.0.1:${west.gates.pg!.port}`), /403/);
      const login = async () => {
        const client = clientOf(central.tcp.db!.port, {
          query_timeout: 30_000,
          connectionTimeoutMillis: 30_000,
        });
        await client.connect();
        stack.defer(() => client.end());
        return client;
      };

      toWest.isCut = true;
      await until(
        async () => /^holdfast_edge_second_paths 1/m.test(await central.metrics()),
        "there is a second path",
      );
      assert.equal((await fetch(central.http, { method: "POST" })).status, 200);
      assert.ok(1 <= (await tunnelsOf(east)));
      const client = await login();
      const text = "x".repeat(3_000_000);
      const first = (await client.query("select $1::text as text, pg_backend_pid() as pid", [text])).rows[0];
      assert.ok(first.text === text);

      if (isEncrypted) {
        // The gate's deadline also holds behind a relay.
        await west.post("/v1/gate", { ...order, holdAt: 0 });
        await assert.rejects(
          client.query({ text: "select 1", query_timeout: 500 } as { text: string }),
          /timeout/,
        );
        await west.post("/v1/gate", order);
      }
      toWest.isCut = false;
      const isMoved = async () =>
        (await client.query("select pg_backend_pid() as pid")).rows[0].pid !== first.pid;
      await until(async () => (await tunnelsOf(east)) === 0, "all connections are direct again", 90_000);
      assert.ok(await isMoved());
    });

  for (const kind of ["discovered", "private"])
    test(`${kind} instances are reached through a third region's edge while the direct link is cut`, async () => {
      await using stack = new AsyncDisposableStack();
      const { west, central, east, toService, toWest, toEast, tableWith } = await startRegions(stack, 1);
      const dns = stack.use(await startDns());
      dns.records.set(srvName, srvRecords([toService]));
      const relays = kind === "private" ? { relays: [at(portOf(west.admin))] } : {};
      const orders = targetOf({ ...endpointOf("west", [srvSource(dns)]), ...relays });
      for (const edge of [west, east])
        await edge.apply(signed(tableWith({ west: portOf(west.admin), east: portOf(east.admin) }, orders)));
      await central.apply(signed(tableWith({ west: toWest.port, east: toEast.port }, orders)));
      assert.equal((await fetch(central.http)).status, 200);
      assert.equal(await tunnelsOf(east), 0);

      toWest.isCut = true;
      await until(async () => "west" in (await pathsOf(central)).detours, "there is a second path");
      assert.equal((await fetch(central.http, { method: "POST" })).status, 200);
      assert.ok(1 <= (await tunnelsOf(east)));
    });

  test("a POST is held, not sent, if the service becomes unreachable while its region's edge is already unreachable", async () => {
    await using stack = new AsyncDisposableStack();
    const { central, toService, toWest, toEast } = await startRegions(stack, 1);
    toWest.isCut = toEast.isCut = true;
    await until(async () => (await pathsOf(central)).silent.includes("west"), "west is silent");
    assert.equal((await fetch(central.http, { method: "POST" })).status, 200);
    toService.isCut = true;
    const staleAt = performance.now() + 600;
    await until(async () => staleAt < performance.now(), "the last response is old");
    const posted = fetch(central.http, { method: "POST" });
    await until(async () => toService.discarded !== "", "the edge has sent something");
    toService.isCut = toWest.isCut = toEast.isCut = false;
    assert.equal((await posted).status, 200);
    assert.doesNotMatch(toService.discarded, /POST/);
  });

  test("POSTs do not move from a region that returns errors to an unreachable one, which is only probed", async () => {
    await using stack = new AsyncDisposableStack();
    const { central, toService, toWest, toEast, tableWith } = await startRegions(stack, 1);
    const local = stack.use(
      await startOrigin(({ url }, response) => response.writeHead(url === "/bad" ? 500 : 200).end()),
    );
    const orders = service([target("central", local.port), target("west", toService.port)], {
      rules: { ...rules, tryTimeoutMs: 2000 },
      traffic: { failover: rulesOf({}) },
    });
    const { generation, sites = [] } = tableWith({ west: toWest.port, east: toEast.port });
    await central.apply(signed(table(generation, { sites, services: { orders } })));
    toWest.isCut = toService.isCut = true;
    await until(async () => (await pathsOf(central)).silent.includes("west"), "west is silent");
    for (let n = 0; n < 80; n++) {
      await (
        await fetch(`${central.http}${n % 2 ? "/bad" : "/good"}`, {
          method: "POST",
          signal: AbortSignal.timeout(10_000),
        })
      ).text();
      assert.doesNotMatch(toService.discarded, /POST/);
    }
    await until(async () => toService.discarded !== "", "the edge has probed west instead");
  });

  test("an isolated edge holds a POST and refuses connections, until its links return", async () => {
    await using stack = new AsyncDisposableStack();
    const { central, toService, toWest, toEast } = await startRegions(stack, 2);
    const accepts = async () => {
      const socket = connect(at(portOf(central.http)));
      return once(socket, "connect").then(
        () => Boolean(socket.destroy()),
        () => false,
      );
    };
    const links = [toService, toWest, toEast];
    for (const link of links) link.isCut = true;
    await until(async () => (await pathsOf(central)).silent.includes("west"), "west is silent");
    // The workers respond to this after they have received the paths.
    await central.state();
    const posted = fetch(central.http, { method: "POST" });
    await until(async () => !(await accepts()), "connections are refused");
    assert.doesNotMatch(toService.discarded, /POST/);

    for (const link of links) link.isCut = false;
    assert.equal((await posted).status, 200);
    await until(accepts, "connections are accepted");
    assert.equal((await fetch(central.http)).status, 200);
  });
});
