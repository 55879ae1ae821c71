/**
 * `readYourWrites` between real edges and gates. A cookie carries the WAL position of a user's last write. The test
 * reports the members' positions in place of the agents.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type IncomingMessage, request, type ServerResponse } from "node:http";
import { text as textOf } from "node:stream/consumers";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { EdgeGate } from "../../../src/adapters/edge/edge-gate.ts";
import type { MemberPosition } from "../../../src/core/model/database/lsn.ts";
import type { RoutingTable, ServiceRoute, StoreRoute } from "../../../src/core/model/routing.ts";
import { monotonicNow } from "../../../src/host/monotonic.ts";
import type { PositionReading } from "../../../src/ports/router.ts";
import { nodeContext, tracedFetch } from "../../../src/sdk/sdk.ts";
import { edgeConfig, folder, startHere, startProcess, until } from "../parts/edges.ts";
import { startOrigin } from "../parts/origins.ts";
import { adminToken, patient, service, signed, table, target } from "../parts/tables.ts";

const anyPort = { host: "127.0.0.1", port: 0 };
const balance = {
  regions: "writes-follow-primary",
  pick: "weight",
  overprovisioning: 1.4,
  panicBelow: 0.5,
  readYourWrites: true,
} as const;
const largeBody = "0123456789".repeat(100_000);

/** The `Cookie` header after these responses. A later cookie replaces one of the same name. */
function jarOf(...responses: readonly (readonly string[])[]): string {
  const pairs = responses.flat().map((text) => text.replace(/;.*/, ""));
  return [...new Map(pairs.map((pair) => [pair.split("=")[0], pair])).values()].join("; ");
}

async function startRegion(
  stack: AsyncDisposableStack,
  region: string,
  isPrimary: boolean,
  processes: number,
) {
  const member = `pg-${region}`;
  const gates = [{ member, dataStore: "db", listen: anyPort, target: { ...anyPort, port: 1 } }];
  const config = edgeConfig(stack.use(folder()).path, { region, gates, processes, cache: true });
  const edge = stack.use(processes === 1 ? await startHere(config) : await startProcess(config));
  const streams: ServerResponse[] = [];
  const origin = stack.use(
    await startOrigin(({ url }, response) => {
      if (url === "/stream" || url === "/chunked") response.write("first ");
      if (url === "/stream") return streams.push(response);
      if (url === "/login") response.setHeader("set-cookie", "session=1; domain=.shop.example; Path=/");
      if (url === "/cached") response.setHeader("cache-control", "public, max-age=60");
      if (url === "/error") response.statusCode = 500;
      return response.end(url === "/large" ? largeBody : region);
    }),
  );
  const control = new EdgeGate({
    admin: { ...anyPort, port: Number(new URL(edge.admin).port) },
    token: adminToken,
  });
  stack.defer(() => control.close());
  const until = monotonicNow() + 600_000;
  if (isPrimary) await edge.post("/v1/gate", { member, epoch: 1, mode: "open", holdAt: until, cutAt: until });
  else await edge.post("/v1/gate/readers", { member, epoch: 1, until, leave: false });
  const agent = {
    position: { epoch: 1, lsn: 100, isPrimary } as MemberPosition,
    stop: new AbortController(),
  };
  const serve = async () => {
    for (let last: PositionReading | null = null; ;) {
      const id: number | null = await control.nextPositionRequest(member, last, agent.stop.signal);
      last = id === null ? null : { id, position: agent.position };
    }
  };
  serve().catch(() => undefined);
  const location = { member, region, gate: edge.gates[member] ?? anyPort };
  const setPosition = (lsn: number, epoch = 1) => {
    agent.position = { epoch, lsn, isPrimary };
  };
  return {
    edge,
    location,
    target: target(region, origin.port),
    setPosition,
    streams,
    stopAgent: () => agent.stop.abort(),
  };
}

/** The user's edge is in `west`, and the primary in `central`. */
async function startRegions(stack: AsyncDisposableStack, processes = 1) {
  const west = await startRegion(stack, "west", false, processes);
  const central = await startRegion(stack, "central", true, processes);
  let generation = 0;
  const apply = async (
    route: Partial<ServiceRoute> = {},
    store: Partial<StoreRoute> = {},
    more: Partial<RoutingTable> = {},
  ) => {
    const prefer = { regions: ["central"], writesOnly: true };
    const orders = service([west.target, central.target], {
      rules: patient,
      dataStores: ["db"],
      prefer,
      traffic: { balance },
      ...route,
    });
    const localReads = { members: [west.location, central.location], cookieMaxAgeMs: 60_000 };
    const db = { epoch: 1, writer: central.location, changing: false, localReads, ...store };
    const next = signed(
      table(++generation, {
        epoch: db.epoch,
        ...more,
        services: { orders, ...more.services },
        stores: { db },
      }),
    );
    for (const { edge } of [west, central]) assert.equal((await edge.apply(next)).kind, "applied");
  };
  await apply();
  const writeOnce = async (path = "/", headers = {}, { http } = west.edge) => {
    const response = await fetch(http + path, { method: "POST", headers });
    const setCookie = response.headers.getSetCookie().find((text) => text.startsWith("holdfast-")) ?? "";
    return {
      status: response.status,
      body: await response.text(),
      setCookie,
      setCookies: response.headers.getSetCookie(),
      cookie: setCookie.replace(/;.*/, ""),
    };
  };
  const read = async (headers: Record<string, string> = {}, path = "/") => {
    const response = await fetch(west.edge.http + path, { headers });
    const text = await response.text();
    return response.ok ? text : response.status;
  };
  /** An agent that has yet to connect, or is slow on a busy machine, yields no position. */
  const write = async (path = "/", edge = west.edge) => {
    let response = await writeOnce(path, {}, edge);
    await until(async () => {
      if (response.cookie.endsWith("unknown")) response = await writeOnce(path, {}, edge);
      return !response.cookie.endsWith("unknown");
    }, "a cookie with a position");
    return response;
  };
  await write();
  return { west, central, apply, write, writeOnce, read };
}

for (const processes of [1, 2])
  test(`OWNWRITES-2: a read stays local only once the standby has replayed the write, with ${processes} processes`, async () => {
    await using stack = new AsyncDisposableStack();
    const { west, central, write, read } = await startRegions(stack, processes);
    central.setPosition(0x1f4);
    const { cookie, setCookie, body } = await write();
    assert.equal(body, "central");
    assert.match(
      setCookie,
      /^holdfast-position-db=1\.1f4\.[\w-]{22}; Path=\/; Max-Age=60; HttpOnly; SameSite=Lax$/,
    );
    assert.equal((await write("/", central.edge)).cookie, cookie, "all edges have one key");

    west.setPosition(0x1f3);
    assert.deepEqual(
      [await read({ cookie }), await read(), await read({ cookie: "other=1" })],
      ["central", "west", "west"],
    );
    west.setPosition(0x1f4);
    await until(async () => (await read({ cookie })) === "west", "the read stays local");
    assert.equal(
      await read({ cookie: cookie.replace("1f4", "1f3") }),
      "central",
      "an altered cookie is ignored",
    );
    const metrics = await west.edge.metrics();
    for (const outcome of ["lagging", "replayed", "unknown-position"])
      assert.match(
        metrics,
        new RegExp(`reads_after_write_total{service="orders",outcome="${outcome}"} [1-9]`),
      );
  });

test("OWNWRITES-1: errors and streamed responses get the cookie, and keep their bodies", async () => {
  await using stack = new AsyncDisposableStack();
  const { write } = await startRegions(stack);
  const [error, large] = await Promise.all([write("/error"), write("/large")]);
  assert.deepEqual([error.status, error.body, large.body === largeBody], [500, "central", true]);
  for (const { cookie } of [error, large]) assert.match(cookie, /=1\.64\./);
});

test("OWNWRITES-1: a write that commits while its response streams is not missed, even after another write", async () => {
  await using stack = new AsyncDisposableStack();
  const { west, central, write, read } = await startRegions(stack);
  const response = await fetch(`${west.edge.http}/stream`, { method: "POST" });
  const other = await write();
  central.setPosition(500);
  central.streams[0]?.end("last");
  assert.equal(await response.text(), "first last");
  assert.equal(await read({ cookie: jarOf(response.headers.getSetCookie(), other.setCookies) }), "central");

  const { body, cookie } = await write("/chunked");
  assert.equal(body, "first central");
  assert.match(cookie, /^holdfast-position-db=1\.1f4\./, "a short response without a length has a position");
});

test("OWNWRITES-5: a second position cookie is set for cross-site frames, and for the domain of the service's session cookie", async () => {
  await using stack = new AsyncDisposableStack();
  const { west, central, write, writeOnce, read } = await startRegions(stack);
  const older = await write();
  central.setPosition(500);
  const secondOf = async (path: string, headers: Record<string, string>) =>
    (await writeOnce(path, headers)).setCookies.find((text) => text.includes(".shared=")) ?? "";
  const browser = { "sec-fetch-site": "same-origin", origin: "https://shop.example" };
  const inFrame = await secondOf("/", browser);
  assert.match(inFrame, /; SameSite=None; Secure; Partitioned$/);
  assert.match(await secondOf("/login", {}), /; Domain=\.shop\.example; SameSite=Lax$/);
  assert.equal(await secondOf("/", { ...browser, origin: "http://localhost" }), "");
  assert.equal(await secondOf("/", {}), "");

  const cookie = jarOf(older.setCookies, [inFrame]);
  assert.deepEqual(
    [await read({ cookie }), await read({ cookie: jarOf([inFrame]) })],
    ["central", "central"],
  );
  west.setPosition(500);
  await until(async () => (await read({ cookie })) === "west", "the read stays local");
});

test("OWNWRITES-3: requests that cannot carry the cookie go to the primary's region", async () => {
  await using stack = new AsyncDisposableStack();
  const { write, writeOnce, read } = await startRegions(stack);
  const { cookie } = await write();
  const embedded = { "sec-fetch-site": "cross-site", "sec-fetch-dest": "iframe" };
  const fromSubdomain = { "sec-fetch-site": "same-site", "sec-fetch-dest": "empty" };
  for (const headers of [
    { authorization: "Bearer a", cookie },
    { "x-api-key": "a" },
    embedded,
    fromSubdomain,
  ])
    assert.equal(await read(headers), "central");
  assert.equal(await read({ ...embedded, "sec-fetch-dest": "document" }), "west");
  assert.equal(await read({ ...fromSubdomain, cookie: "session=1" }), "west");
  const afterToken = await writeOnce("/", { authorization: "Bearer a" });
  assert.equal(await read({ cookie: afterToken.cookie }), "central");
});

test("if the primary has no agent or no lease, the cookie's WAL position is unknown, and reads go to the primary's region", async () => {
  for (const fault of ["agent", "lease"]) {
    await using stack = new AsyncDisposableStack();
    const { central, writeOnce, read } = await startRegions(stack);
    if (fault === "agent") central.stopAgent();
    else
      await central.edge.post("/v1/gate", {
        member: "pg-central",
        epoch: 1,
        mode: "hold",
        holdAt: 0,
        cutAt: monotonicNow() + 60_000,
      });
    const { status, cookie } = await writeOnce();
    assert.deepEqual(
      [status, cookie, await read({ cookie })],
      [200, "holdfast-position-db=unknown", "central"],
    );
  }
});

test("a read stays local only if the standby is in the cookie's epoch or a later one, and is open for reads", async () => {
  await using stack = new AsyncDisposableStack();
  const { west, central, apply, write, read } = await startRegions(stack);
  await apply({}, { epoch: 2 });
  const holdAt = monotonicNow() + 60_000;
  await central.edge.post("/v1/gate", {
    member: "pg-central",
    epoch: 2,
    mode: "open",
    holdAt,
    cutAt: holdAt,
  });
  central.setPosition(500, 2);
  const { cookie } = await write();
  west.setPosition(9000, 1);
  assert.equal(await read({ cookie }), "central");
  west.setPosition(200, 3);
  await until(async () => (await read({ cookie })) === "west", "a later epoch counts");
  await west.edge.post("/v1/gate/readers", { member: "pg-west", epoch: 2, until: 0, leave: false });
  await until(async () => (await read({ cookie })) === "central", "the closed standby is avoided");
});

test("without an instance beside the primary, a read waits for replay, and fails rather than miss the write", async () => {
  await using stack = new AsyncDisposableStack();
  const { west, central, apply, write, read } = await startRegions(stack);
  central.setPosition(500);
  const { cookie } = await write();
  await apply({ targets: [west.target], rules: { ...patient, holdMaxMs: 200 } });
  assert.deepEqual(await Promise.all([read({ cookie }), read({ authorization: "Bearer a" })]), [503, 503]);

  await apply({ targets: [west.target] });
  const reads = Promise.all([read({ cookie }), read({ authorization: "Bearer a" })]);
  assert.equal(await Promise.race([reads, sleep(200, "waiting")]), "waiting");
  west.setPosition(500);
  assert.deepEqual(await reads, ["west", "west"]);
});

test("a user who has written gets no cached response", async () => {
  await using stack = new AsyncDisposableStack();
  const { central, apply, write, read } = await startRegions(stack);
  await apply({ rules: { ...patient, staleMaxMs: 60_000 } });
  assert.equal(await read({}, "/cached"), "west");
  central.setPosition(500);
  const { cookie } = await write();
  assert.equal(await read({ authorization: "Bearer a" }, "/cached"), "west", "the response is cached");
  assert.equal(await read({ cookie }, "/cached"), "central");
});

test("without the setting, the edge sets no cookie and ignores one", async () => {
  await using stack = new AsyncDisposableStack();
  const { central, apply, write, read } = await startRegions(stack);
  central.setPosition(500);
  const { cookie } = await write();
  await apply({ traffic: { balance: { ...balance, readYourWrites: false } } });
  assert.deepEqual([(await write()).cookie, await read({ cookie })], ["", "west"]);
});

test("a GET of a class with `writes` goes to the primary's region, gets the cookie, and is not cached", async () => {
  await using stack = new AsyncDisposableStack();
  const { west, central, apply, read } = await startRegions(stack);
  const classes = [{ name: "callback", priority: "standard", paths: ["/cached"], isWrite: true }] as const;
  await apply({ classes, rules: { ...patient, staleMaxMs: 60_000 } });
  central.setPosition(500);
  await read({}, "/cached");
  const response = await fetch(`${west.edge.http}/cached`);
  assert.deepEqual([await response.text(), response.headers.get("x-holdfast-tries")], ["central", "1"]);
  assert.equal(await read({ cookie: jarOf(response.headers.getSetCookie()) }), "central");
});

test("OWNWRITES-6: positions travel down to a callee and back up, and a call without them reads beside the primary", async () => {
  await using stack = new AsyncDisposableStack();
  const { west, central, apply } = await startRegions(stack);
  // `/web/sdk/POST/GET` makes these calls, and responds with the region that served the last.
  const web = await startOrigin((incoming, response) => {
    const respond = async () => {
      const [, , client, ...methods] = incoming.url?.split("/") ?? [];
      let region = "";
      for (const method of methods)
        region = await (
          await (client === "sdk" ? tracedFetch : fetch)(`${west.edge.http}/orders`, { method })
        ).text();
      if (methods.join() === "GET,GET") response.setHeader("cache-control", "public, max-age=60");
      response.end(region);
    };
    nodeContext(incoming, response, () => void respond());
  });
  const graph = {
    requiredStores: ["db"],
    optionalStores: [],
    optionalCallees: [],
    isOptional: false,
    chainLength: 2,
  };
  const services = {
    web: service([target("west", stack.use(web).port)], { rules: { ...patient, staleMaxMs: 60_000 }, graph }),
  };
  await apply({}, {}, { services, internalNetworks: ["127.0.0.1"] });
  const visit = async (path: string, cookie = "", method = "GET") => {
    const sent = request(`${west.edge.http}/web/${path}`, {
      method,
      headers: { cookie },
      localAddress: "127.0.0.9",
      agent: false,
    });
    const [response] = (await once(sent.end(), "response")) as [IncomingMessage];
    assert.equal(response.headers["x-holdfast-positions"], undefined);
    return { region: await textOf(response), cookie: jarOf(response.headers["set-cookie"] ?? []) };
  };
  central.setPosition(500);
  assert.deepEqual(await visit("sdk/GET"), { region: "west", cookie: "" });
  assert.deepEqual(await visit("plain/GET"), { region: "central", cookie: "" });
  for (const { region, cookie } of [await visit("sdk/POST/GET"), await visit("plain/POST", "", "POST")])
    assert.deepEqual([region, (await visit("sdk/GET", cookie)).region], ["central", "central"]);
  assert.equal((await visit("sdk/GET/GET")).region, "west");
  assert.equal(
    (await visit("sdk/GET/GET", (await visit("sdk/POST")).cookie)).region,
    "central",
    "not cached",
  );
  west.setPosition(500);
  const afterWrite = async () => visit("sdk/GET", (await visit("sdk/POST")).cookie);
  await until(async () => (await afterWrite()).region === "west", "the call stays local after the replay");
});

test("OWNWRITES-6: a call's position does not hide a later write of the caller to the same data store", async () => {
  await using stack = new AsyncDisposableStack();
  const { west, central, apply } = await startRegions(stack);
  let lsn = 100;
  let returned = "";
  const web = await startOrigin((incoming, response) => {
    const respond = async () => {
      west.setPosition(lsn);
      const written = await tracedFetch(`${west.edge.http}/orders`, { method: "POST" });
      await written.text();
      returned = written.headers.get("x-holdfast-positions") ?? "";
      // The caller's own commit, which the standby lacks.
      central.setPosition(++lsn);
      response.end(await (await tracedFetch(`${west.edge.http}/orders`)).text());
    };
    nodeContext(incoming, response, () => void respond());
  });
  const graph = {
    requiredStores: ["db"],
    optionalStores: [],
    optionalCallees: [],
    isOptional: false,
    chainLength: 2,
  };
  const route = { rules: patient, dataStores: ["db"], graph };
  const services = { web: service([target("west", stack.use(web).port)], route) };
  await apply({}, {}, { services, internalNetworks: ["127.0.0.1"] });
  await until(async () => {
    assert.equal(await (await fetch(`${west.edge.http}/web`, { method: "POST" })).text(), "central");
    return /^db=\d/.test(returned);
  }, "a call that returns a position");
});
