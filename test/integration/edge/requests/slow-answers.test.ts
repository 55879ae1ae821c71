/** An edge waits for slow responses, and abandons services that have stopped responding. */
import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { ServiceRoute } from "../../../../src/core/model/routing.ts";
import { accustom, edgeConfig, folder, startHere, until } from "../../../edge/parts/edges.ts";
import { type Listener, startOrigin } from "../../../edge/parts/origins.ts";
import { patient, rules, service, signed, table, target } from "../../../edge/parts/tables.ts";

/** A liveness probe gets half of this time, which must be enough on a busy machine. */
const hasty = { ...rules, tryTimeoutMs: 1500 };

async function startTwo(west: Listener, central: Listener, how: ServiceRoute["rules"] = hasty) {
  const state = folder();
  const origins = [await startOrigin(west), await startOrigin(central)] as const;
  const edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", origins[0].port), target("central", origins[1].port)], {
    rules: how,
  });
  await edge.apply(signed(table(1, { services: { orders } })));
  return {
    edge,
    [Symbol.asyncDispose]: async () => {
      await edge[Symbol.asyncDispose]();
      for (const origin of origins) await origin[Symbol.asyncDispose]();
      state[Symbol.dispose]();
    },
  };
}

/** Responds later than the timeout for a silent target, and counts its requests. */
function slowService() {
  const seen: string[] = [];
  const listener: Listener = async ({ method, url }, response) => {
    if (url !== "/healthz") {
      seen.push(`${method} ${url}`);
      await sleep(2 * hasty.tryTimeoutMs);
    }
    response.end("done");
  };
  return { listener, seen };
}

test("a slow request is executed once, and gets its response", async () => {
  const { listener, seen } = slowService();
  await using it = await startTwo(listener, listener);
  const requests: readonly RequestInit[] = [
    { method: "GET" },
    { method: "PUT", body: "1" },
    { method: "POST", body: "1" },
    { method: "POST", body: "1", headers: { "idempotency-key": "a-key-of-its-own" } },
  ];
  const answers = await Promise.all(requests.map((each, at) => fetch(`${it.edge.http}/slow-${at}`, each)));
  assert.deepEqual(
    answers.map(({ status }) => status),
    [200, 200, 200, 200],
  );
  assert.deepEqual([...seen].sort(), ["GET /slow-0", "POST /slow-2", "POST /slow-3", "PUT /slow-1"]);
  assert.match(await it.edge.metrics(), /breaker_open\{region="west"[^}]*\} 0/);
});

test("services whose only worker is busy with a slow request execute it once", async () => {
  let asked = 0;
  // Later requests wait in its queue, including health checks.
  const oneWorker = (): Listener => {
    let last = Promise.resolve();
    return ({ url }, response) => {
      if (url === "/report") asked++;
      last = last
        .then(() => sleep(url === "/report" ? 2 * hasty.tryTimeoutMs : 0))
        .then(() => void response.end("done"));
    };
  };
  await using it = await startTwo(oneWorker(), oneWorker());
  await (await fetch(it.edge.http)).text();
  assert.equal(await (await fetch(`${it.edge.http}/report`)).text(), "done");
  assert.equal(asked, 1);
});

test("a request whose response does not begin in time is not retried elsewhere", async () => {
  const { listener, seen } = slowService();
  await using it = await startTwo(listener, listener, { ...hasty, answerTimeoutMs: hasty.tryTimeoutMs });
  const read = await fetch(it.edge.http);
  assert.deepEqual([read.status, ((await read.json()) as { code: string }).code], [504, "HOLDFAST_DEADLINE"]);
  const write = await fetch(it.edge.http, { method: "PUT", body: "1" });
  assert.match(await write.text(), /HOLDFAST_OUTCOME_UNKNOWN/);
  assert.equal(seen.length, 2);
});

test("PACE-3: requests move to another region if a normally fast service responds only to its health check", async () => {
  let hangs = false;
  await using it = await startTwo(
    ({ url }, response) => {
      if (!hangs || url === "/healthz") response.end("west");
    },
    (_request, response) => response.end("central"),
  );
  await accustom(it.edge.http, "/");
  hangs = true;
  const answers = await Promise.all(
    Array.from({ length: 20 }, async () => (await fetch(it.edge.http)).text()),
  );
  assert.deepEqual([...new Set(answers)], ["central"]);
});

test("PACE-1: 600 open long polls delay no other request, and do not lower the concurrency limit", async () => {
  const polls: ServerResponse[] = [];
  const listener: Listener = ({ url }, response) => {
    if (url?.startsWith("/news")) polls.push(response);
    else response.end("page");
  };
  await using it = await startTwo(listener, listener, { ...patient, holdMaxMs: 60_000 });
  // More than an upstream's initial limit, and than its connections.
  const clients = Array.from({ length: 600 }, (_, at) => fetch(`${it.edge.http}/news?client=${at}`));
  await until(() => polls.length === clients.length, "all of them wait at the service");
  const page = await fetch(`${it.edge.http}/page`);
  assert.deepEqual([await page.text(), page.headers.get("x-holdfast-held-ms")], ["page", "0"]);
  for (const poll of polls) poll.end("news");
  for (const answer of await Promise.all(clients)) assert.equal(answer.status, 200);
  const { upstreams } = (await it.edge.state()) as { upstreams: { region: string; limit: number }[] };
  assert.ok(
    32 <= (upstreams.find(({ region }) => region === "west")?.limit ?? 0),
    "nothing was learnt from them",
  );
});

test("PACE-3: open event streams do not make an idle service count as hung", async () => {
  const { listener, seen } = slowService();
  const streams: ServerResponse[] = [];
  await using it = await startTwo((request, response) => {
    if (request.url === "/page") response.end("page");
    else if (request.url === "/events") {
      streams.push(response.writeHead(200, { "content-type": "text/event-stream" }));
      response.flushHeaders();
    } else void listener(request, response);
  }, listener);
  await accustom(it.edge.http, "/page");
  const end = new AbortController();
  const events = Array.from({ length: 10 }, () => fetch(`${it.edge.http}/events`, { signal: end.signal }));
  for (const { status } of await Promise.all(events)) assert.equal(status, 200);
  assert.equal(await (await fetch(`${it.edge.http}/report`)).text(), "done");
  assert.deepEqual([seen, streams.length], [["GET /report"], 10]);
  end.abort();
});

test("a GET on an idle connection that its instance closes is sent to the same instance again", async () => {
  const used = new Set<unknown>();
  const closesIdle: Listener = ({ socket }, response) => {
    if (used.has(socket)) socket.destroy();
    else response.setHeader("connection", "keep-alive").end("west");
    used.add(socket);
  };
  await using it = await startTwo(closesIdle, (_, response) => response.end("central"), patient);
  await (await fetch(it.edge.http)).text();
  await sleep(1100);
  assert.equal(await (await fetch(it.edge.http)).text(), "west");
});
