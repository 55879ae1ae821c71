/** A real edge judges instances by their health checks and by their responses. */
import assert from "node:assert/strict";
import type { RequestListener, ServerResponse } from "node:http";
import { test } from "node:test";
import type { ServiceRoute, Target } from "../../../src/core/model/routing.ts";
import { rulesOf } from "../../../src/core/model/traffic/traffic-failover.ts";
import { targetOf } from "../../../src/core/traffic/endpoints/instances.ts";
import { edgeConfig, folder, startHere, until } from "../parts/edges.ts";
import { endpointOf, listedSource } from "../parts/instances.ts";
import { startOrigin } from "../parts/origins.ts";
import { patient, service, signed, table, target } from "../parts/tables.ts";

const checks = {
  path: "/ready",
  everyMs: 100,
  jitter: 0,
  timeoutMs: 20_000,
  healthyAfter: 1,
  unhealthyAfter: 1,
};

async function startWorld() {
  const stack = new AsyncDisposableStack();
  const edge = stack.use(await startHere(edgeConfig(stack.use(folder()).path, { drainMs: 1 })));
  let generation = 0;
  return {
    http: edge.http,
    origin: async (listener: RequestListener) => stack.use(await startOrigin(listener)),
    apply: (services: Record<string, ServiceRoute>) => edge.apply(signed(table(++generation, { services }))),
    async instance(status = 200, health = 200) {
      const state = { port: 0, served: 0, checked: 0, health };
      const origin = await startOrigin(({ url }, response) => {
        state[url === "/" ? "served" : "checked"]++;
        response.writeHead(url === "/" ? status : state.health).end();
      });
      return Object.assign(state, { port: stack.use(origin).port });
    },
    route(targets: readonly Target[], more = {}) {
      const services = { orders: service(targets, { rules: patient, ...more }) };
      return edge.apply(signed(table(++generation, { services })));
    },
    async send(count: number) {
      for (let sent = 0; sent < count; sent++) await (await fetch(edge.http)).text();
    },
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}

const group = (region: string, all: readonly { readonly port: number }[]) =>
  targetOf(
    endpointOf(
      region,
      all.map((one) => listedSource(one)),
    ),
  );

test("an instance that passes its check and fails its requests is ejected by default, and its region keeps the traffic", async () => {
  await using world = await startWorld();
  const bad = await world.instance(500);
  const central = await world.instance();
  const targets = [group("west", [bad, await world.instance()]), target("central", central.port)];
  await world.route(targets, { traffic: { failover: { ...rulesOf({}), slowAboveMs: 600_000 } } });
  await world.send(120);
  const before = [bad.served, central.served];
  await world.send(30);
  assert.deepEqual([bad.served, central.served], before);
});

test("while health checks fail in all regions, requests sampled from a failing region still reach every instance of the next one", async () => {
  await using world = await startWorld();
  const west = await world.instance(500, 404);
  const central = [await world.instance(200, 404), await world.instance(200, 404)];
  await world.route([target("west", west.port), group("central", central)], {
    traffic: { checks, failover: rulesOf({}) },
  });
  await until(() => [west, ...central].every(({ checked }) => 3 < checked), "all were checked");
  await until(() => world.send(5).then(() => central.every(({ served }) => 0 < served)), "both get requests");
});

test("a redirect passes the check, and a region with under half of its instances spills over", async () => {
  await using world = await startWorld();
  const west = await Promise.all([302, 503, 503, 503].map((health) => world.instance(200, health)));
  const central = await world.instance();
  await world.route([group("west", west), target("central", central.port)], { traffic: { checks } });
  await until(() => west.every(({ checked }) => 1 < checked), "all were checked");
  await world.send(30);
  assert.deepEqual(
    [...west, central].map(({ served }) => 0 < served),
    [true, false, false, false, true],
  );
});

test("a new version gets requests only after it has passed a check", async () => {
  await using world = await startWorld();
  const [next, old] = [await world.instance(200, 503), await world.instance()];
  await world.route([target("west", old.port), target("central", old.port)]);
  await world.route([{ ...target("west", next.port), version: "2" }, target("central", old.port)]);
  await world.send(10);
  assert.equal(next.served, 0);
  next.health = 200;
  await until(() => world.send(1).then(() => 0 < next.served), "it gets requests");
});

for (const fault of ["fails uploads", "breaks off its responses"])
  test(`an instance that ${fault} is ejected`, async () => {
    await using world = await startWorld();
    const isUpload = fault === "fails uploads";
    const responses: ServerResponse[] = [];
    const bad = await world.origin((request, response) => {
      if (request.url !== "/") return void response.end();
      responses.push(response);
      request
        .resume()
        .on("end", () => (isUpload ? response.writeHead(500).end() : response.write(Buffer.alloc(100_000))));
    });
    const good = await world.origin((request, response) => request.resume().on("end", () => response.end()));
    await world.route([group("west", [bad, good])]);
    const options = isUpload ? { method: "POST", body: Buffer.alloc(1_100_000) } : {};
    for (let inRow = 0; inRow < 20;) {
      const before = responses.length;
      const response = await fetch(world.http, options);
      if (!isUpload) responses[before]?.destroy();
      await response.arrayBuffer().catch(() => undefined);
      inRow = responses.length === before ? inRow + 1 : 0;
      assert.ok(responses.length < 80);
    }
  });

test("services at one URL are judged by their own checks, and a changed health path is followed", async () => {
  await using world = await startWorld();
  const paths = new Set<string | undefined>();
  const west = await world.origin(({ url }, response) => {
    paths.add(url);
    response.writeHead(url === "/blog/ready" ? 503 : 200).end();
  });
  const central = target("central", (await world.instance()).port);
  const checkedAt = (path: string | null, healthPath = "/old") =>
    service([{ ...target("west", west.port), healthPath }, central], {
      rules: patient,
      traffic: { checks: { ...checks, path } },
    });
  const regionOf = async (path: string) =>
    (await fetch(world.http + path, { method: "HEAD" })).headers.get("x-holdfast-region");
  await world.apply({ blog: checkedAt("/blog/ready"), shop: checkedAt(null) });
  await until(async () => (await regionOf("/blog")) === "central", "blog has left west");
  assert.equal(await regionOf("/shop"), "west");
  await world.apply({ blog: checkedAt("/blog/ready"), shop: checkedAt(null, "/new") });
  await until(() => paths.has("/new"), "the new path is checked");
});

test("a stream stays open when its region gets a second instance", async () => {
  await using world = await startWorld();
  const streams: ServerResponse[] = [];
  const first = await world.origin(({ url }, response) => {
    if (url !== "/") return void response.end();
    streams.push(response);
    response.writeHead(200, { "content-type": "text/event-stream" }).write("a");
  });
  const second = await world.instance();
  await world.route([target("west", first.port)]);
  const response = await fetch(world.http);
  await world.route([group("west", [first, second])], { traffic: { checks } });
  await until(() => 1 < second.checked, "the drain time has passed");
  streams[0]?.end("b");
  assert.equal(await response.text(), "ab");
});

test("a session stays in the region of its login, whether that is a partly drained region or a standby region", async () => {
  await using world = await startWorld();
  let sessions = 0;
  const { port } = await world.origin((_, response) =>
    response.setHeader("set-cookie", `id=${sessions++}`).end(),
  );
  await world.route([{ ...target("west", port), keeps: 0.5 }, target("east", port)], {
    traffic: { affinity: { kind: "cookie", name: "id" } },
  });
  const journeys = new Set<string>();
  for (let user = 0; user < 25; user++) {
    const login = await fetch(world.http, { method: "HEAD" });
    const next = await fetch(world.http, {
      method: "HEAD",
      headers: { cookie: login.headers.getSetCookie().join("; ") },
    });
    journeys.add([login, next].map(({ headers }) => headers.get("x-holdfast-region")).join());
  }
  assert.deepEqual([...journeys].sort(), ["east,east", "west,west"]);
});
