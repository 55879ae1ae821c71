/** An edge with default limits, in front of a busy service whose primary changes, a dead service, and one that asks for retries. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { ServiceRules } from "../../../src/core/model/traffic/rules.ts";
import { edgeConfig, folder, startHere, until } from "../../edge/parts/edges.ts";
import { startOrigin } from "../../edge/parts/origins.ts";
import { rules, service, signed, table, target } from "../../edge/parts/tables.ts";

/** The primary of epoch 1 is dead, and that of epoch 2 responds. */
async function startSite(t: TestContext, port: number, more: Partial<ServiceRules> = {}) {
  const parts = new AsyncDisposableStack();
  t.after(() => parts.disposeAsync());
  const gate = parts.use(await startOrigin(() => undefined));
  const edge = parts.use(await startHere(edgeConfig(parts.use(folder()).path)));
  const defaults = { ...rules, holdMaxMs: 10_000, tryTimeoutMs: 2000, adaptive: ["holdMax", "holdMaxCount"] };
  const orders = service([target("west", port)], { dataStores: ["db"], rules: { ...defaults, ...more } });
  return {
    edge,
    untilHeld: (count: number) =>
      until(async () => count <= Number((await edge.state()).held), `${count} are held`),
    promote(epoch: number) {
      const writer = {
        member: "pg",
        region: "central",
        gate: { host: "127.0.0.1", port: epoch === 1 ? 1 : gate.port },
      };
      return edge.apply(
        signed(
          table(epoch, { epoch, services: { orders }, stores: { db: { epoch, writer, changing: false } } }),
        ),
      );
    },
    async get(path = "/", signal: AbortSignal | null = null) {
      const response = await fetch(edge.http + path, { signal });
      await response.arrayBuffer();
      const numberIn = (name: string) => Number(response.headers.get(name));
      return {
        status: response.status,
        tries: numberIn("x-holdfast-tries"),
        heldMs: numberIn("x-holdfast-held-ms"),
      };
    },
  };
}

test("a backlog that outlasts the default holdMax is served whole and once, except for clients that have gone", async (t) => {
  const primary = Promise.withResolvers<void>();
  const workers = Array.from({ length: 5 }, () => primary.promise);
  const seen: string[] = [];
  await using origin = await startOrigin(({ url = "" }, response) => {
    if (url !== "/healthz") seen.push(url);
    workers.push(workers.shift()!.then(async () => void response.end(await sleep(200))));
  });
  const site = await startSite(t, origin.port, { holdMaxCount: 100 });
  await site.promote(1);
  await site.get("/.holdfast/servez");
  const pages = Array.from({ length: 330 }, (_, number) => site.get(`/${number}`));
  await site.untilHeld(250);
  await assert.rejects(site.get("/gone", AbortSignal.timeout(3000)));
  await site.promote(2);
  primary.resolve();
  const responses = await Promise.all(pages);
  assert.deepEqual(
    responses.filter(({ status }) => status !== 200),
    [],
  );
  assert.ok(responses.some(({ heldMs }) => 10_000 < heldMs));
  assert.equal(seen.length, 330);
});

test("BUDGET-4: requests that failed for lack of a primary are all retried, without any retry budget", async (t) => {
  let status = 500;
  await using origin = await startOrigin((_request, response) =>
    response.writeHead(status, { "content-length": 0 }).end(),
  );
  const site = await startSite(t, origin.port, { retryBudget: 0 });
  await site.promote(1);
  const pages = Array.from({ length: 200 }, () => site.get());
  await site.untilHeld(200);
  status = 200;
  await site.promote(2);
  assert.deepEqual(new Set((await Promise.all(pages)).map((one) => one.status)), new Set([200]));
});

test("BUDGET-4: with a healthy primary, `nothing-done` does not multiply the load, and soon holds no request", async (t) => {
  let requests = 0;
  await using origin = await startOrigin((_request, response) => {
    requests++;
    response.writeHead(503, { "x-holdfast-retry": "nothing-done" }).end();
  });
  const site = await startSite(t, origin.port);
  await site.promote(2);
  const burst = () => Promise.all(Array.from({ length: 200 }, () => site.get()));
  await burst();
  const passedOn = (await burst()).filter(({ heldMs }) => heldMs === 0);
  assert.ok(requests < 600 && 100 < passedOn.length, `${requests} requests, ${passedOn.length} passed on`);
});

test("HOLD-3: a dead service is awaited without tries, then refused at once, and served when it is back", async (t) => {
  const origin = await startOrigin(() => undefined);
  await origin[Symbol.asyncDispose]();
  const site = await startSite(t, origin.port);
  await site.promote(2);
  const first = site.get();
  await site.untilHeld(1);
  const second = await site.get();
  assert.deepEqual([(await first).tries, second.tries, second.status, 0 < second.heldMs], [1, 0, 503, true]);
  assert.deepEqual(await site.get(), { status: 503, tries: 0, heldMs: 0 });
  await using restarted = createServer((_request, response) => response.end()).listen(
    origin.port,
    "127.0.0.1",
  );
  await once(restarted, "listening");
  await until(async () => (await site.get()).status === 200, "it is served");
});
