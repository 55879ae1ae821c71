/** The load generator's real process against misbehaving edges, over real sockets. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer, type RequestListener, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { getPriority } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { percentile } from "../../../src/core/model/primitives/percentile.ts";
import { monotonicNow } from "../../../src/host/monotonic.ts";
import { configFrom, type Load, type LoadRequest, startLoad } from "../../../src/lab/load/load.ts";
import { Recorder, type RequestRecord, readHistory } from "../../../src/lab/load/record.ts";
import { eventually } from "../../eventually.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const loadMain = new URL("../../../src/lab/load/load-main.ts", import.meta.url).pathname;
const folder = temporaryDirectory();

interface FakeEdge extends AsyncDisposable {
  readonly url: string;
  readonly server: Server;
  /** The Idempotency-Key of each received POST, or empty if it had none. */
  readonly keys: string[];
}

/** Responds like the orders service behind an edge, unless `misbehave` handles the request. */
async function startEdge(misbehave: (...args: Parameters<RequestListener>) => boolean): Promise<FakeEdge> {
  const keys: string[] = [];
  const server = createServer((request, response) => {
    const key = request.headers["idempotency-key"]?.toString() ?? "";
    if (request.method === "POST") keys.push(key);
    if (misbehave(request, response)) return;
    response.setHeader("x-holdfast-region", "west");
    if (request.method === "GET") {
      response.end("{}");
      return;
    }
    response.writeHead(201, { "x-acknowledged-by": "pg-west@3", "x-holdfast-held-ms": "12.5" });
    response.end(JSON.stringify({ id: `id-${key || keys.length}`, epoch: 3, member: "pg-west" }));
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    server,
    keys,
    async [Symbol.asyncDispose]() {
      server.closeAllConnections();
      if (server.listening) await new Promise((resolve) => server.close(resolve));
    },
  };
}

let runs = 0;
function request(edges: readonly string[], rest: Partial<LoadRequest> = {}): LoadRequest {
  const run = `run-${runs++}`;
  return {
    run,
    places: [{ name: "west", edges }],
    recordFile: join(folder, `${run}.json`),
    // The load never slows down. At the default rates, a busy machine falls behind until requests miss their deadline.
    ordersPerSecond: 20,
    readsPerSecond: 40,
    attemptTimeoutMs: 2_000,
    deadlineMs: 6_000,
    ...rest,
  };
}

async function runUntil(load: Load, ended: number): Promise<readonly RequestRecord[]> {
  await eventually(`${ended} requests end`, 60_000, () => {
    const totals = load.latest()?.totals;
    return totals !== undefined && totals.ok + totals.failed >= ended;
  });
  return (await load.stop()).requests;
}

test("each request is recorded with its responder, hold time and acknowledgement", async () => {
  await using edge = await startEdge(() => false);
  await using load = startLoad(request([edge.url], { unsafeShare: 0.5 }));
  const startedAt = monotonicNow();
  const requests = await runUntil(load, 100);
  assert.deepEqual(new Set(requests.map(({ failure }) => failure)), new Set([""]));
  assert.deepEqual(
    new Set(requests.map(({ kind }) => kind)),
    new Set(["order", "unsafe-order", "read", "list"]),
  );
  for (const { kind, receipt, heldMs, tries, region, place, dueAt, lastTryAt, doneAt } of requests) {
    assert.deepEqual([tries, region, place], [1, "west", "west"]);
    assert.ok(dueAt <= lastTryAt && lastTryAt < doneAt, `${dueAt} ${lastTryAt} ${doneAt}`);
    assert.ok(startedAt - 5_000 < dueAt && doneAt < monotonicNow(), "on the clock that all processes share");
    if (kind === "read" || kind === "list") continue;
    assert.equal(heldMs, 12.5);
    assert.deepEqual([receipt?.byMember, receipt?.byEpoch, receipt?.replayed], ["pg-west", 3, false]);
  }
  assert.equal(edge.keys.filter(Boolean).length, requests.filter(({ kind }) => kind === "order").length);
});

test("the request rate is kept without responses, and latency counts from when a request was due", async () => {
  await using edge = await startEdge(() => true);
  await using load = startLoad(
    request([edge.url], { ordersPerSecond: 50, readsPerSecond: 50, attemptTimeoutMs: 200, deadlineMs: 600 }),
  );
  const requests = await runUntil(load, 60);
  const due = requests.map(({ dueAt }) => dueAt).sort((a, b) => a - b);
  const perSecond = ((due.length - 2) * 1000) / ((due.at(-1) ?? 0) - (due[0] ?? 0));
  assert.ok(95 < perSecond && perSecond < 105, `${perSecond} a second`);
  for (const { failure, doneAt, dueAt } of requests) {
    assert.equal(failure, "timeout");
    assert.ok(doneAt - dueAt >= 590, `gave up after ${doneAt - dueAt} ms`);
  }
});

test("an idempotent request is retried at the next edge immediately, and an order without a key is sent once", async () => {
  await using dead = await startEdge((request) => {
    request.socket.destroy();
    return true;
  });
  await using edge = await startEdge(() => false);
  await using load = startLoad(request([dead.url, edge.url], { unsafeShare: 0.5, avoidMs: 0 }));
  const requests = await runUntil(load, 120);
  const [unsafe, safe] = [true, false].map((yes) =>
    requests.filter(({ kind }) => (kind === "unsafe-order") === yes),
  );
  assert.ok((unsafe?.length ?? 0) > 5 && (safe?.length ?? 0) > 20);
  for (const { failure, tries } of safe ?? []) assert.deepEqual([failure, tries], ["", 2]);
  for (const { failure, tries, receipt } of unsafe ?? [])
    assert.deepEqual([failure, tries, receipt], ["reset", 1, null]);
  assert.deepEqual(
    edge.keys.filter((key) => key === ""),
    [],
    "no order without a key reached the second edge",
  );
});

test("after a refused connection, even an order without a key is retried at the next edge", async () => {
  const closed = await startEdge(() => false);
  await closed[Symbol.asyncDispose]();
  await using edge = await startEdge(() => false);
  await using load = startLoad(request([closed.url, edge.url], { unsafeShare: 1, readsPerSecond: 0 }));
  const requests = await runUntil(load, 30);
  for (const { failure, edge: by } of requests) assert.deepEqual([failure, by], ["", edge.url]);
});

test("an unresponsive edge costs one attempt, and is then tried last for a while", async () => {
  await using silent = await startEdge(() => true);
  await using edge = await startEdge(() => false);
  await using load = startLoad(
    request([silent.url, edge.url], { unsafeShare: 0, attemptTimeoutMs: 200, avoidMs: 5_000 }),
  );
  const requests = await runUntil(load, 200);
  const late = requests.filter(({ tries }) => tries === 2);
  assert.ok(late.length > 0 && late.every(({ doneAt, dueAt }) => doneAt - dueAt >= 195));
  assert.ok(requests.some(({ tries }) => tries === 1));
  assert.ok(requests.every(({ failure }) => failure === ""));
});

test("each attempt's timeout is twice the previous one", async () => {
  await using silent = await startEdge(() => true);
  await using load = startLoad(
    request([silent.url], { unsafeShare: 0, attemptTimeoutMs: 100, deadlineMs: 1_500, avoidMs: 0 }),
  );
  const requests = await runUntil(load, 20);
  // Backoffs of 100, 200 and 400 ms, and the rest of the deadline. Without backoff there would be ten attempts.
  for (const { failure, tries } of requests) {
    assert.equal(failure, "timeout");
    assert.ok(tries <= 5, `${tries}`);
  }
  assert.ok(requests.some(({ tries }) => 3 <= tries));
});

test("an error response is final and recorded, and an acknowledgement without a receipt is a failure", async () => {
  await using edge = await startEdge((request, response) => {
    if (request.method === "GET") response.writeHead(503).end("<h1>busy</h1>");
    else response.writeHead(201, { "x-acknowledged-by": "pg-west@3" }).end('{"id":"half');
    return true;
  });
  await using load = startLoad(request([edge.url]));
  const requests = await runUntil(load, 60);
  for (const { kind, failure, receipt } of requests) {
    assert.equal(receipt, null);
    assert.equal(failure, kind === "order" || kind === "unsafe-order" ? "broken-answer" : "status-503");
  }
});

test("a replay that does not name its confirming member is not an acknowledgement", async () => {
  await using edge = await startEdge((request, response) => {
    if (request.method === "GET") return false;
    response.writeHead(201, { "idempotency-replayed": "true" }).end('{"id":"x","epoch":1,"member":"a"}');
    return true;
  });
  await using load = startLoad(request([edge.url], { readsPerSecond: 0 }));
  for (const { failure } of await runUntil(load, 20)) assert.equal(failure, "broken-answer");
});

test("exceeding the limit of requests in flight is reported as a problem", async () => {
  await using edge = await startEdge(() => true);
  await using load = startLoad(
    request([edge.url], { inFlightMax: 10, attemptTimeoutMs: 200, deadlineMs: 500 }),
  );
  await eventually("overload", 60_000, () => (load.latest()?.totals.failed ?? 0) > 0);
  const { problems, requests } = await load.stop();
  assert.match(problems.join(), /requests not sent: 10 were in flight/);
  assert.ok(requests.some(({ failure }) => failure === "overloaded"));
});

test("request rates can be changed during a run", async () => {
  await using edge = await startEdge(() => false);
  await using load = startLoad(request([edge.url], { ordersPerSecond: 0, readsPerSecond: 0 }));
  await eventually("it runs", 60_000, () => load.latest() !== null);
  assert.equal(load.latest()?.totals.sent, 0);
  load.setRates({ ordersPerSecond: 100, readsPerSecond: 0 });
  const requests = await runUntil(load, 20);
  assert.ok(requests.every(({ kind }) => kind !== "read" && kind !== "list"));
});

test("stop throws if the load process wrote no record", async () => {
  await using edge = await startEdge(() => false);
  const asked = request([edge.url]);
  await using load = startLoad(asked);
  await eventually("it runs", 60_000, () => load.latest() !== null);
  process.kill(load.pid, "SIGKILL");
  await assert.rejects(load.stop(), /exited with SIGKILL and wrote no record/);
});

test("stop reports a command that does not exist", async () => {
  const asked = request(["http://127.0.0.1:1"]);
  await using load = startLoad(asked, { prefix: ["/no/such/command"] });
  await assert.rejects(load.stop(), /ENOENT/);
});

test("a load whose parent is gone exits, and leaves its record", async () => {
  await using edge = await startEdge(() => false);
  const config = configFrom(request([edge.url]));
  const configFile = join(folder, "orphan.config.json");
  writeFileSync(configFile, JSON.stringify(config));
  const child = spawn(process.execPath, [loadMain, "--config", configFile], {
    stdio: ["pipe", "ignore", "inherit"],
  });
  const exited = once(child, "exit");
  await eventually("it sends", 60_000, () => edge.keys.length > 0);
  child.stdin.end();
  assert.deepEqual(await exited, [0, null]);
  assert.ok(readHistory(config.recordFile).requests.length > 0);
});

test("a configuration that could prove nothing is refused", () => {
  const good = request(["http://127.0.0.1:1"]);
  assert.doesNotThrow(() => configFrom(good));
  for (const wrong of [
    { run: "a b" },
    { places: [] },
    { places: [{ name: "x", edges: [] }] },
    { unsafeShare: 2 },
    { deadlineMs: 1 },
  ])
    assert.throws(() => configFrom({ ...good, ...wrong }), RangeError);
});

test("a record round-trips through its file", async () => {
  const recorder = new Recorder();
  const base = {
    dueAt: 1.001,
    lastTryAt: 2.5,
    doneAt: 3,
    edge: "http://e",
    region: "west",
    tries: 2,
    heldMs: 0.25,
  };
  const requests: RequestRecord[] = [
    { ...base, number: 0, kind: "list", place: "a", status: 200, failure: "", receipt: null },
    { ...base, number: 2, kind: "read", place: 'b"', status: 404, failure: "status-404", receipt: null },
    {
      ...base,
      number: 1,
      kind: "order",
      place: "a",
      status: 201,
      failure: "",
      receipt: { id: "é", member: "m", epoch: 1, byMember: "n", byEpoch: 2, replayed: true },
    },
  ];
  for (const each of requests) recorder.add(each);
  const file = join(folder, "round-trip.json");
  const frame = { schema: 1, run: "r", startedAt: 0, stoppedAt: 8, endedAt: 9, problems: ["p"] } as const;
  await recorder.write(file, frame);
  assert.deepEqual(readHistory(file), { ...frame, requests });
});

test("percentiles take the nearest rank", () => {
  assert.equal(percentile([], 0.5), null);
  assert.equal(percentile([1, 2, 3, 4], 0.5), 2);
  assert.equal(percentile([1, 2, 3, 4], 0.99), 4);
  assert.equal(percentile([7], 0.01), 7);
});

test("the load keeps the priority of its parent, in a network lab too", async () => {
  await using edge = await startEdge(() => false);
  await using local = startLoad(request([edge.url]));
  await using remote = startLoad(request([edge.url]), { prefix: ["env"] });
  await eventually("both have started", 60_000, () => local.latest() !== null && remote.latest() !== null);
  assert.equal(getPriority(local.pid), getPriority());
  assert.equal(getPriority(remote.pid), getPriority());
});
