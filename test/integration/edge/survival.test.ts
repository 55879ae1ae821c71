/** Upstreams that die, freeze and change under load: no idempotent request fails (P5). */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Pool } from "undici";
import { edgeConfig, folder, startHere, startProcess, until } from "../../edge/parts/edges.ts";
import { type OriginProcess, readAll, startOrigin, startOriginProcess } from "../../edge/parts/origins.ts";
import { patient, rules, service, signed, table, target } from "../../edge/parts/tables.ts";

interface Load {
  readonly total: number;
  readonly failed: readonly string[];
  readonly regions: ReadonlySet<string>;
}

/** Runs `clients` concurrent clients until `stop`. Every request is idempotent. */
function startLoad(base: string, clients: number): { readonly total: () => number; stop(): Promise<Load> } {
  const pool = new Pool(base, { connections: clients });
  const failed: string[] = [];
  const regions = new Set<string>();
  let total = 0;
  let stopped = false;
  const one = async (n: number): Promise<void> => {
    while (!stopped) {
      const kind = total++ % 3;
      try {
        const answer = await pool.request({
          path: `/orders/${total}`,
          method: kind === 0 ? "GET" : kind === 1 ? "PUT" : "POST",
          ...(kind === 0 ? {} : { body: "x" }),
          ...(kind === 2 ? { headers: { "idempotency-key": `${n}-${total}` } } : {}),
        });
        const text = await answer.body.text();
        if (answer.statusCode !== 200) failed.push(`${answer.statusCode} ${text}`);
        regions.add(String(answer.headers["x-holdfast-region"]));
      } catch (error) {
        failed.push(String(error));
      }
    }
  };
  const running = Promise.all(Array.from({ length: clients }, (_, n) => one(n)));
  return {
    total: () => total,
    stop: async () => {
      stopped = true;
      await running;
      await pool.close();
      return { total, failed, regions };
    },
  };
}

async function runThrough(
  injectFault: (west: OriginProcess) => void,
  routeRules: typeof rules,
): Promise<Load> {
  using state = folder();
  await using west = await startOriginProcess("west");
  await using central = await startOriginProcess("central");
  await using edge = await startProcess(edgeConfig(state.path));
  const route = service([target("west", west.port), target("central", central.port)], { rules: routeRules });
  await edge.apply(signed(table(1, { services: { orders: route } })));
  const load = startLoad(edge.http, 16);
  try {
    await until(() => load.total() > 300, "the load flows", 60_000);
    injectFault(west);
    const atFault = load.total();
    await until(() => load.total() > atFault + 1000, "the load flows on", 60_000);
  } catch (error) {
    // The clients would otherwise keep the test process alive.
    await load.stop();
    throw error;
  }
  return await load.stop();
}

test("an upstream killed under load fails no idempotent request", async () => {
  const load = await runThrough((west) => west.child.kill("SIGKILL"), patient);
  assert.deepEqual(load.failed, []);
  assert.deepEqual([...load.regions].sort(), ["central", "west"]);
});

test("an upstream frozen under load fails no idempotent request", async () => {
  // Only the frozen upstream may time out: timeouts of the other one would spend the retry budget.
  const load = await runThrough((west) => west.child.kill("SIGSTOP"), {
    ...rules,
    tryTimeoutMs: 2000,
    holdMaxMs: 30_000,
  });
  assert.deepEqual(load.failed, []);
  assert.deepEqual([...load.regions].sort(), ["central", "west"]);
});

test("with every upstream dead, requests wait for the first that returns", async () => {
  using state = folder();
  const west = await startOriginProcess("west");
  const { port } = west;
  await using edge = await startHere(edgeConfig(state.path));
  await edge.apply(signed(table(1, { services: { orders: service([target("west", port)]) } })));
  await west[Symbol.asyncDispose]();
  const answer = fetch(`${edge.http}/orders`);
  await until(async () => ((await edge.state()) as { held: number }).held === 1, "the request is held");
  await using _again = await startOriginProcess("west", port);
  const { status, headers } = await answer;
  assert.equal(status, 200);
  assert.ok(Number(headers.get("x-holdfast-held-ms")) > 0);
});

test("a held request gets 503 with Retry-After after the hold time, or at once if the queue is full", async () => {
  using state = folder();
  await using edge = await startHere(edgeConfig(state.path));
  const impatient = { ...rules, holdMaxMs: 200, holdMaxCount: 1 };
  const route = service([target("west", 1)], { rules: impatient });
  await edge.apply(signed(table(1, { services: { orders: route } })));
  const both = await Promise.all([fetch(edge.http), fetch(edge.http)]);
  for (const answer of both) {
    assert.equal(answer.status, 503);
    assert.equal(answer.headers.get("retry-after"), "1");
    assert.equal(answer.headers.get("content-type"), "application/problem+json");
    const { detail } = (await answer.json()) as { detail: string };
    assert.match(detail, /held (already|for \d+ ms)/);
  }
});

test("a request held for a removed service is refused in time, without affecting others", async () => {
  using state = folder();
  await using west = await startOrigin((_request, response) => response.end("west"));
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", 1)], { rules: { ...rules, holdMaxMs: 700 } });
  await edge.apply(signed(table(1, { services: { orders } })));
  const answer = fetch(edge.http);
  await until(async () => ((await edge.state()) as { held: number }).held === 1, "the request is held");
  // When regions change, the targets of every service are sorted again.
  const regions = { west: "active", central: "drained", east: "standby" } as const;
  const services = { stock: service([target("west", west.port)]) };
  const next = signed(table(2, { topology: "t2", services, regions }));
  assert.equal((await edge.apply(next)).kind, "applied");
  assert.equal((await answer).status, 503);
  assert.equal(await (await fetch(edge.http)).text(), "west");
});

test("writes wait during a change of primary, and one without an idempotency key is never sent twice", async () => {
  using state = folder();
  let isChanging = true;
  const seen: string[] = [];
  await using west = await startOrigin(async (request, response) => {
    seen.push(`${request.method} ${request.headers["idempotency-key"] ?? "-"} ${await readAll(request)}`);
    if (isChanging) response.writeHead(503, { "x-holdfast-retry": "writer-changing" }).end();
    else response.end("written");
  });
  await using edge = await startHere(edgeConfig(state.path));
  await edge.apply(signed(table(1, { services: { orders: service([target("west", west.port)]) } })));
  const unkeyed = await fetch(edge.http, { method: "POST", body: "a" });
  assert.equal(unkeyed.status, 503);
  assert.deepEqual(seen, ["POST - a"]);

  const keyed = fetch(edge.http, { method: "POST", body: "b", headers: { "idempotency-key": "k1" } });
  await until(() => seen.length >= 4, "it is repeated");
  isChanging = false;
  const answer = await keyed;
  assert.equal(await answer.text(), "written");
  assert.ok(Number(answer.headers.get("x-holdfast-held-ms")) > 0);
  assert.equal(new Set(seen.slice(1)).size, 1);
});

test("a 503 with `x-holdfast-retry: nothing-done` is retried, even for a write without an idempotency key", async () => {
  using state = folder();
  let refusals = 3;
  await using west = await startOrigin((_request, response) => {
    if (refusals-- > 0) response.writeHead(503, { "x-holdfast-retry": "nothing-done" }).end();
    else response.end("written");
  });
  await using edge = await startHere(edgeConfig(state.path));
  await edge.apply(
    signed(table(1, { services: { orders: service([target("west", west.port)], { rules: patient }) } })),
  );
  const answer = await fetch(edge.http, { method: "POST", body: "a" });
  assert.equal(await answer.text(), "written");
  assert.equal(answer.headers.get("x-holdfast-tries"), "4");
});

test("writes that time out waiting for the primary do not eject their service", async (t) => {
  using state = folder();
  let isWriterBack = false;
  let waiting = 0;
  await using west = await startOrigin(async (request, response) => {
    if (isWriterBack) response.end("west");
    else if ((await readAll(request)) === "told")
      response.writeHead(503, { "x-holdfast-retry": "writer-changing" }).end();
    else {
      waiting++;
      response.on("close", () => waiting--);
    }
  });
  await using central = await startOrigin((_request, response) => response.end("central"));
  const mute = createServer((socket) => socket.on("error", () => undefined)).listen(0, "127.0.0.1");
  await once(mute, "listening");
  t.after(() => mute.close());
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", west.port), target("central", central.port)], {
    dataStores: ["orders-db"],
    rules: { ...rules, tryTimeoutMs: 2000 },
  });
  const storesAt = (epoch: number, port: number) => ({
    "orders-db": {
      epoch,
      writer: { member: `pg-${epoch}`, region: "west", gate: { host: "127.0.0.1", port } },
      changing: false,
    },
  });
  const { port } = mute.address() as AddressInfo;
  await edge.apply(signed(table(1, { services: { orders }, stores: storesAt(1, port) })));
  const put = async (body: string) => (await fetch(edge.http, { method: "PUT", body })).text();
  // One failure more than an ejection needs.
  const answers = Array.from({ length: 4 }, () => put("waits"));
  await until(() => waiting === 4, "all are under way");
  const reported = put("told");
  await until(async () => ((await edge.state()).writersFailing as string[]).length === 1, "it is noticed");
  await until(() => waiting === 0, "none has had a response");
  const { upstreams } = (await edge.state()) as { upstreams: { ejected: boolean }[] };
  assert.deepEqual(
    upstreams.map(({ ejected }) => ejected),
    [false, false],
  );
  isWriterBack = true;
  await edge.apply(signed(table(2, { epoch: 2, services: { orders }, stores: storesAt(2, 1) })));
  assert.deepEqual(new Set(await Promise.all(answers)), new Set(["west"]));
  // After that response, the edge tries another target.
  assert.equal(await reported, "central");
});

test("after a write without a response, an edge probes the primary's gate and holds writes while it is closed", async () => {
  using state = folder();
  await using west = await startOrigin(() => undefined);
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", west.port)], {
    dataStores: ["orders-db"],
    rules: { ...rules, answerTimeoutMs: 2000 },
  });
  const writer = { member: "pg-west", region: "west", gate: { host: "127.0.0.1", port: 1 } };
  const stores = { "orders-db": { epoch: 1, writer, changing: false } };
  await edge.apply(signed(table(1, { services: { orders }, stores })));
  assert.equal((await fetch(edge.http, { method: "POST", body: "once" })).status, 502);
  await until(async () => ((await edge.state()).writersFailing as string[]).length === 1, "it is noticed");
});

test("writes first go to the new primary's region, and reads stay local", async () => {
  using state = folder();
  await using west = await startOrigin((_request, response) => response.end("west"));
  await using central = await startOrigin((_request, response) => response.end("central"));
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", west.port), target("central", central.port)], {
    dataStores: ["orders-db"],
    rules: patient,
  });
  const ledBy = (region: string, epoch: number) => {
    const writer = { member: `pg-${region}`, region, gate: { host: "127.0.0.1", port: 1 } };
    return signed(
      table(epoch, {
        epoch,
        services: { orders },
        stores: { "orders-db": { epoch, writer, changing: false } },
      }),
    );
  };
  const ask = async (method: string) => (await fetch(edge.http, { method })).text();
  await edge.apply(ledBy("west", 1));
  await edge.apply(ledBy("central", 2));
  assert.equal(await ask("POST"), "central");
  assert.equal(await ask("GET"), "west");
  for (let n = 1; n < 12; n++) assert.equal(await ask("POST"), "central");
  assert.equal(await ask("POST"), "west");
});

test("if one instance cannot reach a healthy primary, a write is retried at another instance", async (t) => {
  using state = folder();
  const gate = createServer((socket) => {
    socket.on("error", () => undefined).on("data", () => socket.write("N"));
  }).listen(0, "127.0.0.1");
  await once(gate, "listening");
  t.after(() => gate.close());
  await using west = await startOrigin((_request, response) => {
    response.writeHead(503, { "x-holdfast-retry": "writer-changing" }).end();
  });
  await using central = await startOrigin((_request, response) => response.end("central"));
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", west.port), target("central", central.port)], {
    dataStores: ["orders-db"],
    rules: patient,
  });
  const { port } = gate.address() as AddressInfo;
  const writer = { member: "pg-west", region: "west", gate: { host: "127.0.0.1", port } };
  const stores = { "orders-db": { epoch: 1, writer, changing: false } };
  await edge.apply(signed(table(1, { services: { orders }, stores })));
  const answer = await fetch(edge.http, { method: "PUT", body: "once" });
  assert.equal(await answer.text(), "central");
  assert.equal(answer.headers.get("x-holdfast-tries"), "2");
});

test("while a planned change is announced, writes wait unsent and reads flow", async () => {
  using state = folder();
  const seen: string[] = [];
  await using west = await startOrigin((request, response) => {
    seen.push(request.method as string);
    response.end("ok");
  });
  await using edge = await startHere(edgeConfig(state.path));
  const services = {
    orders: service([target("west", west.port)], { dataStores: ["orders-db"], rules: patient }),
  };
  const gate = { host: "127.0.0.1", port: 1 };
  const stores = (changing: boolean) => ({
    "orders-db": { epoch: 1, writer: { member: "pg-west", region: "west", gate }, changing },
  });
  await edge.apply(signed(table(1, { services, stores: stores(true) })));
  const write = fetch(edge.http, { method: "POST", body: "w" });
  await until(async () => ((await edge.state()) as { held: number }).held === 1, "the write is held");
  assert.equal(await (await fetch(edge.http)).text(), "ok");
  assert.deepEqual(seen, ["GET"]);
  await edge.apply(signed(table(2, { services, stores: stores(false) })));
  assert.equal(await (await write).text(), "ok");
  assert.deepEqual(seen, ["GET", "POST"]);
});

test("a recovered primary gets the writes of waiting clients, not of those that gave up", async () => {
  using state = folder();
  // Two database sessions at 20 ms a commit serve 100 a second. A queued request is executed even if its client has left.
  const free = [1, 2];
  const waiting: (() => void)[] = [];
  let abandonedWrites = 0;
  await using west = await startOrigin(async (request, response) => {
    await readAll(request);
    if (free.pop() === undefined) await new Promise<void>((turn) => waiting.push(turn));
    await sleep(20);
    const next = waiting.shift();
    if (next) next();
    else free.push(1);
    if (response.destroyed) abandonedWrites++;
    response.end("written");
  });
  await using edge = await startHere(edgeConfig(state.path));
  // The 400 writes take 4 s, and longer on a busy machine.
  const more = { dataStores: ["orders-db"], rules: { ...rules, holdMaxMs: 60_000 } };
  const services = { orders: service([target("west", west.port)], more) };
  const writer = { member: "pg-west", region: "west", gate: { host: "127.0.0.1", port: west.port } };
  const stores = (epoch: number, changing: boolean) => ({ "orders-db": { epoch, writer, changing } });
  await edge.apply(signed(table(1, { services, stores: stores(1, true) })));
  const writes = Array.from({ length: 400 }, async (_, n) => {
    const answer = await fetch(edge.http, { method: "POST", headers: { "idempotency-key": `${n}` } });
    return await answer.text();
  });
  await until(async () => ((await edge.state()) as { held: number }).held === 400, "all are held");
  await edge.apply(signed(table(2, { epoch: 2, services, stores: stores(2, false) })));
  assert.deepEqual(new Set(await Promise.all(writes)), new Set(["written"]));
  assert.ok(abandonedWrites < 40, `${abandonedWrites} writes were done for nobody`);
});

test("a write without an idempotency key that gets no response has an unknown outcome, and is not retried", async () => {
  using state = folder();
  let seen = 0;
  await using west = await startOrigin((request) => {
    seen++;
    request.socket.destroy();
  });
  await using central = await startOrigin((_request, response) => response.end("central"));
  await using edge = await startHere(edgeConfig(state.path));
  const route = service([target("west", west.port), target("central", central.port)], { rules: patient });
  await edge.apply(signed(table(1, { services: { orders: route } })));
  const answer = await fetch(edge.http, { method: "POST", body: "once" });
  assert.equal(answer.status, 502);
  assert.equal(((await answer.json()) as { code: string }).code, "HOLDFAST_OUTCOME_UNKNOWN");
  assert.equal(seen, 1);
  const headers = { "idempotency-key": "" };
  assert.equal((await fetch(edge.http, { method: "POST", body: "once", headers })).status, 502);
  assert.equal(seen, 2, "an empty key is none");
  // As a read, the same request is retried in the next region.
  assert.equal(await (await fetch(edge.http)).text(), "central");
});

test("a small response that breaks in mid-body is retried, and arrives complete", async () => {
  using state = folder();
  await using west = await startOrigin((_request, response) => {
    response.writeHead(200, { "content-length": 1000 });
    response.write("half of it", () => response.destroy());
  });
  await using central = await startOrigin((_request, response) => response.end("whole"));
  await using edge = await startHere(edgeConfig(state.path));
  const route = service([target("west", west.port), target("central", central.port)]);
  await edge.apply(signed(table(1, { services: { orders: route } })));
  assert.equal(await (await fetch(edge.http)).text(), "whole");
});

test("a read-only service refuses writes with a code, and serves reads", async () => {
  using state = folder();
  await using west = await startOrigin((_request, response) => response.end("read"));
  await using edge = await startHere(edgeConfig(state.path));
  const route = service([target("west", west.port)], { mode: "ro" });
  await edge.apply(signed(table(1, { services: { orders: route } })));
  assert.equal(await (await fetch(edge.http)).text(), "read");
  const refused = await fetch(edge.http, { method: "DELETE" });
  assert.equal(refused.status, 503);
  assert.equal(((await refused.json()) as { code: string }).code, "HOLDFAST_READ_ONLY");
});

test("requests in flight to a fenced region are aborted, and retried elsewhere if that is safe", async () => {
  using state = folder();
  let asked = 0;
  await using west = await startOrigin(() => {
    asked++;
  });
  await using central = await startOrigin((_request, response) => response.end("central"));
  await using edge = await startHere(edgeConfig(state.path));
  const both = service([target("west", west.port), target("central", central.port)], { rules: patient });
  await edge.apply(signed(table(1, { services: { orders: both } })));
  const read = fetch(edge.http);
  const write = fetch(edge.http, { method: "POST", body: "no key" });
  await until(() => asked === 2, "both are under way in west");
  const elsewhere = service([target("central", central.port)], { rules: patient });
  const regions = { west: "fenced", central: "active", east: "standby" } as const;
  await edge.apply(signed(table(2, { services: { orders: elsewhere }, regions })));
  assert.equal(await (await read).text(), "central");
  assert.equal((await write).status, 502);
});
