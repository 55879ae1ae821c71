/** Private instances, which edges and agents of other regions reach through an edge of their region. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { HttpProber } from "../../../../src/adapters/http/prober.ts";
import { createCa, issueLeaf } from "../../../../src/adapters/system/certificate-authority.ts";
import { targetOf } from "../../../../src/core/traffic/endpoints/instances.ts";
import { RelayClient, relayPathOf } from "../../../../src/host/instances/relay-client.ts";
import { Credentials } from "../../../../src/host/trust/credentials.ts";
import type { Role } from "../../../../src/host/trust/identity.ts";
import { LiveTrust } from "../../../../src/host/trust/live-trust.ts";
import { edgeConfig, folder, startHere, until } from "../../../edge/parts/edges.ts";
import { echoClient, startEcho } from "../../../edge/parts/grpc.ts";
import {
  endpointOf,
  listedSource,
  srvName,
  srvRecords,
  srvSource,
  startDns,
  startInstances,
} from "../../../edge/parts/instances.ts";
import { patient, service, signed, table } from "../../../edge/parts/tables.ts";

test("private instances are reached through their region's edge, only by edges and agents", async () => {
  const authority = await createCa("shop");
  const textsOf = async (region: string, role: Role) => {
    const identity = { topology: "shop", region, role, name: region };
    const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] }, Date.now());
    return { leaf: key + certificate, authorities: authority.certificate, revoked: "" };
  };
  const trustOf = async (role: Role) => new LiveTrust(new Credentials(await textsOf("west", role)));
  await using stack = new AsyncDisposableStack();
  const edgeIn = async (region: string) => {
    const processTls = { topology: "shop", agents: [region], first: await textsOf(region, "edge") };
    return stack.use(await startHere(edgeConfig(stack.use(folder()).path, { region, processTls })));
  };
  const dns = stack.use(await startDns());
  const instances = stack.use(await startInstances(3));
  const echo = stack.use(await startEcho());
  const [one, two, unlisted] = instances;
  assert.ok(one && two && unlisted);
  dns.records.set(srvName, srvRecords([one, two]));
  const [west, central] = [await edgeIn("west"), await edgeIn("central")];
  const relays = [{ host: "127.0.0.1", port: Number(new URL(central.admin).port) }];
  const group = { ...endpointOf("central", [srvSource(dns)]), relays };
  const calls = { ...endpointOf("central", [listedSource(echo)]), relays, protocol: "grpc" as const };
  const routeOf = (targets: ReturnType<typeof targetOf>[]) =>
    service(targets, { rules: patient, relayed: targets });
  const routes = signed(
    table(1, { services: { orders: routeOf([targetOf(group)]), echo: routeOf([targetOf(calls)]) } }),
  );
  const probe = async () => {
    const prober = new HttpProber({ region: "west", trust: await trustOf("agent") });
    stack.defer(() => prober.close());
    return (await prober.http("", 20_000, group)).problem;
  };

  // In a rollout, agents probe before the table is published.
  assert.equal(await probe(), "");
  assert.equal(one.checked + two.checked, 0);
  await central.apply(routes);
  await west.apply(routes);
  const ports = new Set<string>();
  await until(async () => {
    const response = await fetch(`${west.http}/orders`, { method: "POST", body: "order" });
    assert.equal(response.status, 200);
    return ports.add(await response.text()).size === 2;
  }, "both instances have responded");
  using client = echoClient(west.http, "echo.test");
  assert.deepEqual((await client.bidi(["a", "b"])).messages, ["a", "b"]);
  assert.match(await central.metrics(), /^holdfast_edge_relay_tunnels [1-9]/m);
  assert.equal(await probe(), "");

  // RELAY-4, RELAY-3, RELAY-1
  const asEdge = new RelayClient(await trustOf("edge"));
  await assert.rejects(asEdge.tunnel(group, listedSource(unlisted).url), /404/);
  await assert.rejects(new RelayClient(await trustOf("member")).tunnel(group, listedSource(one).url), /403/);
  assert.equal((await fetch(central.admin + relayPathOf(group))).status, 403);
  await assert.rejects(asEdge.instances({ ...group, region: "east" }), /edge of east is expected/);

  await one[Symbol.asyncDispose]();
  await assert.rejects(asEdge.tunnel(group, listedSource(one).url), /cannot connect/);
  two.isReady = false;
  assert.match(await probe(), /none of 2 instances/);
});
