/** An edge with several processes behaves as one, whichever of them exits. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import cluster from "node:cluster";
import { EventEmitter, once } from "node:events";
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { Agent, request } from "node:http";
import { createServer, type Socket } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { freePort } from "../../../src/adapters/system/free-port.ts";
import { version } from "../../../src/core/model/version.ts";
import type { EdgeConfig } from "../../../src/edge/config.ts";
import { Workers } from "../../../src/edge/processes/workers.ts";
import { Metrics } from "../../../src/edge/telemetry/metrics.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { makeCertificate } from "../../edge/parts/certificates.ts";
import { type EdgeProcess, edgeConfig, folder, startProcess, until } from "../../edge/parts/edges.ts";
import { hearLog } from "../../edge/parts/hear-log.ts";
import { startOrigin } from "../../edge/parts/origins.ts";
import type { RawClient } from "../../edge/parts/raw-client.ts";
import { patient, rules, service, signed, table, target } from "../../edge/parts/tables.ts";
import { askForWebSocket, startEcho } from "../../edge/parts/websockets.ts";
import { startWireClient, startWireServer } from "../../edge/parts/wire-server.ts";

const main = programFile("src/edge/main.ts");
const anyPort = { host: "127.0.0.1", port: 0 };

function start(state: string, more: Partial<EdgeConfig> = {}, errors: "inherit" | "pipe" = "inherit") {
  return startProcess(edgeConfig(state, { processes: 2, ...more }), errors);
}

interface Answer {
  readonly status: number;
  readonly text: string;
  readonly generation: number;
  /** Identifies the worker by the prefix of its request IDs. */
  readonly through: string;
}

/** Uses a new connection, so that the kernel picks a worker again. */
function get(edge: EdgeProcess, path = "/", method = "GET"): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const asked = request(`${edge.http}${path}`, { method, agent: new Agent() }, (response) => {
      let text = "";
      response.setEncoding("utf8").on("data", (chunk: string) => (text += chunk));
      response.on("error", reject).on("end", () => {
        const { "x-holdfast-generation": generation, "x-request-id": id } = response.headers;
        const through = String(id).slice(0, 18);
        resolve({ status: response.statusCode ?? 0, text, generation: Number(generation), through });
      });
    });
    asked.on("error", reject).end();
  });
}

const pidsOf = async (edge: EdgeProcess) => (await edge.state()).processes as readonly number[];

/** A zombie counts as exited, because its parent may be gone too. */
function isAlive(pid: number): boolean {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

/** The number of requests that the edge has responded to, in all its processes. */
async function requestsIn(edge: EdgeProcess): Promise<number> {
  const lines = (await edge.metrics())
    .split("\n")
    .filter((line) => line.startsWith("holdfast_edge_requests_total{"));
  return lines.reduce((sum, line) => sum + Number(line.split(" ").pop()), 0);
}

/** Sends requests until this many workers have responded, and returns the number of requests. */
async function askThrough(edge: EdgeProcess, processes: number): Promise<number> {
  const through = new Set<string>();
  let asked = 0;
  while (through.size < processes && asked < 500) {
    const answers = await Promise.all(Array.from({ length: 10 }, () => get(edge)));
    for (const answer of answers) through.add(answer.through);
    asked += answers.length;
  }
  assert.equal(through.size, processes, `processes that answered, of ${asked} connections`);
  return asked;
}

test("several workers serve one address, and their metrics and state are aggregated", async () => {
  await using origin = await startOrigin((_request, response) => response.end("west"));
  await using state = await startedWith({ processes: 3 });
  const { edge } = state;
  assert.equal((await edge.apply(signed(table(1, { services: orders(origin.port) })))).kind, "applied");
  const asked = await askThrough(edge, 3);
  assert.equal(await requestsIn(edge), asked);
  assert.match(await edge.metrics(), /^holdfast_edge_processes 3$/m);
  assert.match(
    await edge.metrics(),
    new RegExp(`^holdfast_edge_request_seconds_count\\{.*\\} ${asked}$`, "m"),
  );
  assert.equal((await pidsOf(edge)).length, 3);
  assert.ok(!(await pidsOf(edge)).includes(edge.child.pid as number), "the first serves no client");
  const { upstreams, table: mark } = await edge.state();
  assert.equal((upstreams as readonly unknown[]).length, 1);
  assert.equal((mark as { generation: number }).generation, 1);
});

test("once the edge confirms a routing table, every worker uses it", async () => {
  await using origin = await startOrigin((_request, response) => response.end("west"));
  await using state = await startedWith({});
  for (let generation = 1; generation <= 20; generation++) {
    const offered = table(generation, { services: orders(origin.port) });
    assert.equal((await state.edge.apply(signed(offered))).kind, "applied");
    const answers = await Promise.all(Array.from({ length: 8 }, () => get(state.edge)));
    assert.deepEqual([...new Set(answers.map((answer) => answer.generation))], [generation]);
  }
  await askThrough(state.edge, 2);
});

test("a killed worker is replaced without losing new clients or counters", async () => {
  await using origin = await startOrigin((_request, response) => response.end("west"));
  using place = folder();
  await using edge = await start(place.path, {}, "pipe");
  let output = "";
  edge.child.stderr?.on("data", (chunk) => (output += chunk));
  await edge.apply(signed(table(4, { services: orders(origin.port) })));
  const before = await askThrough(edge, 2);
  // Workers report every two seconds, so a killed worker loses its latest counts.
  await until(async () => (await requestsIn(edge)) === before, "all is counted");
  const [killed = 0] = await pidsOf(edge);
  process.kill(killed, "SIGKILL");
  const meanwhile = await Promise.all(Array.from({ length: 40 }, () => get(edge)));
  assert.deepEqual(
    [...new Set(meanwhile.map(({ status, generation }) => `${status} ${generation}`))],
    ["200 4"],
  );
  await until(async () => (await pidsOf(edge)).length === 2, "another takes its place");
  assert.ok(!(await pidsOf(edge)).includes(killed));
  assert.match(
    output,
    new RegExp(
      `^HOLDFAST_EDGE_WORKER: process \\d of 2 \\(pid ${killed}\\) ended by SIGKILL; a new process`,
      "m",
    ),
  );
  const after = await askThrough(edge, 2);
  assert.equal(await requestsIn(edge), before + meanwhile.length + after);
  assert.match(await edge.metrics(), /^holdfast_edge_process_restarts_total 1$/m);
});

test("tables sent while workers are killed are not lost, and no worker uses one older than the last confirmed", async () => {
  await using origin = await startOrigin((_request, response) => response.end("west"));
  using place = folder();
  await using edge = await start(place.path, {}, "pipe");
  edge.child.stderr?.resume();
  let [confirmed, killed] = [0, 0];
  for (let generation = 1; killed < 3; generation++) {
    const offered = signed(table(generation, { services: orders(origin.port) }));
    const [pid = 0, another] = await pidsOf(edge);
    // Without any worker, connections are refused, as when a single-process edge exits.
    if (another !== undefined) killed += Number(process.kill(pid, "SIGKILL"));
    const { kind } = await edge.apply(offered);
    assert.equal(kind, "applied");
    confirmed = generation;
    const answers = await Promise.all(Array.from({ length: 6 }, () => get(edge)));
    for (const answer of answers) assert.equal(answer.generation, confirmed);
  }
  await until(async () => (await pidsOf(edge)).length === 2, "all are back");
  await askThrough(edge, 2);
});

test("a frozen worker is reported, killed and replaced, and the table is not confirmed until then", async () => {
  await using origin = await startOrigin((_request, response) => response.end("west"));
  using place = folder();
  await using edge = await start(place.path, {}, "pipe");
  edge.child.stderr?.resume();
  await edge.apply(signed(table(1, { services: orders(origin.port) })));
  const [still = 0] = await pidsOf(edge);
  process.kill(still, "SIGSTOP");
  const next = signed(table(2, { services: orders(origin.port) }));
  const first = await edge.apply(next);
  assert.equal(first.kind, "unknown");
  assert.match(
    String(first.because),
    new RegExp(
      `^process \\d of 2 \\(pid ${still}\\) did not confirm the newest routing table within 1000 ms`,
    ),
  );
  assert.equal(
    ((await edge.state()).table as { generation: number }).generation,
    1,
    "somebody still goes by it",
  );
  assert.match(await edge.metrics(), /^holdfast_edge_table_generation 1$/m);
  await until(() => !isAlive(still), "it was ended", 5000);
  await until(async () => (await edge.apply(next)).kind === "unchanged", "confirmed");
  assert.equal(((await edge.state()).table as { generation: number }).generation, 2);
  await until(async () => (await pidsOf(edge)).length === 2, "another takes its place");
});

test("a frozen worker is replaced even if no table arrives", async () => {
  await using origin = await startOrigin((_request, response) => response.end("west"));
  using place = folder();
  await using edge = await start(place.path, {}, "pipe");
  let output = "";
  edge.child.stderr?.on("data", (chunk) => (output += chunk));
  await edge.apply(signed(table(1, { services: orders(origin.port) })));
  const [still = 0] = await pidsOf(edge);
  process.kill(still, "SIGSTOP");
  await until(() => !isAlive(still), "it was ended", 20_000);
  await until(() => output.includes("HOLDFAST_EDGE_WORKER"), "the log has it");
  assert.match(
    output,
    new RegExp(`^HOLDFAST_EDGE_WORKER: process \\d of 2 \\(pid ${still}\\) did not respond for 10 s`, "m"),
  );
  await until(async () => !(await pidsOf(edge)).includes(still), "its end is known");
  await until(async () => (await pidsOf(edge)).length === 2, "another takes its place");
  await askThrough(edge, 2);
});

/** Stops the worker that finds no `marker`, as soon as it can receive messages. The marker then holds its process ID. */
function workerFreezer(directory: string) {
  const [program, marker] = [join(directory, "freeze.cjs"), join(directory, "frozen")];
  writeFileSync(
    program,
    `const send = process.send;
    if (send) process.send = (message, ...rest) => {
      const result = send.call(process, message, ...rest);
      try {
        if (message.kind === "up") {
          require("node:fs").writeFileSync(${JSON.stringify(marker)}, String(process.pid), { flag: "wx" });
          process.kill(process.pid, "SIGSTOP");
        }
      } catch {} // The marker exists.
      return result;
    };`,
  );
  const read = () => (existsSync(marker) ? Number(readFileSync(marker, "utf8")) : 0);
  return {
    marker,
    env: { NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ""} --require ${program}` },
    async frozenPid() {
      await until(() => read() > 0, "a worker is frozen", 60_000);
      return read();
    },
  };
}

/** Longer than a worker that serves may lag behind a table or a gate order. */
const beyondLagLimitMs = 4500;

test("a worker that starts slowly is not killed, and the edge serves its stored table", async () => {
  await using origin = await startOrigin((_request, response) => response.end("west"));
  using place = folder();
  {
    await using earlier = await start(place.path, { processes: 1 });
    await earlier.apply(signed(table(1, { services: orders(origin.port) })));
    earlier.child.kill("SIGTERM");
    await once(earlier.child, "exit");
  }
  const { env, frozenPid } = workerFreezer(place.path);
  const starting = startProcess(edgeConfig(place.path, { processes: 2 }), "inherit", env);
  const slow = await frozenPid();
  await pause(beyondLagLimitMs);
  if (isAlive(slow)) process.kill(slow, "SIGCONT");
  await using edge = await starting;
  assert.ok((await pidsOf(edge)).includes(slow));
  await askThrough(edge, 2);
});

test("a replacement that starts slowly delays no table, and never serves an older one", async () => {
  await using origin = await startOrigin((_request, response) => response.end("west"));
  using place = folder();
  const { env, marker, frozenPid } = workerFreezer(place.path);
  writeFileSync(marker, "");
  await using edge = await startProcess(edgeConfig(place.path, { processes: 2 }), "inherit", env);
  await edge.apply(signed(table(1, { services: orders(origin.port) })));
  const [first = 0, second = 0] = await pidsOf(edge);
  rmSync(marker);
  process.kill(first, "SIGKILL");
  const slow = await frozenPid();
  try {
    // The main process has had time to send the first table to the frozen worker.
    await pause(500);
    assert.equal((await edge.apply(signed(table(2, { services: orders(origin.port) })))).kind, "applied");
    await pause(beyondLagLimitMs);
    assert.ok(isAlive(slow));
    // From here on only the slow worker can accept the request.
    process.kill(second, "SIGSTOP");
    const response = get(edge);
    process.kill(slow, "SIGCONT");
    const { status, generation } = await response;
    assert.deepEqual({ status, generation }, { status: 200, generation: 2 });
  } finally {
    for (const pid of [slow, second]) if (isAlive(pid)) process.kill(pid, "SIGCONT");
  }
});

/** What a mocked `cluster.fork` returns. A kill adds the process ID to `killed`. */
function fakeWorker(pid?: number, killed: unknown[] = []) {
  return Object.assign(new EventEmitter(), {
    process: { pid, kill: () => killed.push(pid) },
    isConnected: () => false,
  });
}

const end = (worker: EventEmitter) => worker.emit("exit", null, "SIGKILL") && worker.emit("disconnect");

test("a worker that does not listen within two minutes is replaced, also while the edge starts", async (t) => {
  hearLog();
  const killed: number[] = [];
  const worker = (pid: number) => fakeWorker(pid, killed);
  const [stuck, replacement] = [worker(1), worker(2)];
  const waiting = [stuck, replacement];
  t.mock.method(cluster, "fork", () => waiting.shift());
  t.mock.timers.enable({ apis: ["setInterval"] });
  const config = edgeConfig("nowhere");
  const workers = new Workers({ config, processes: 1, metrics: new Metrics(), logSink: null });
  const listening = workers.listen();
  await until(() => waiting.length === 1, "the first worker is forked");
  t.mock.timers.tick(119_000);
  assert.deepEqual(killed, []);
  t.mock.timers.tick(1000);
  assert.deepEqual(killed, [1]);
  end(stuck);
  await until(() => waiting.length === 0, "its replacement is forked");
  replacement.emit("message", { kind: "listening", addresses: { http: anyPort, tcp: {} } });
  await listening;
  const closed = workers.close();
  end(replacement);
  await closed;
});

test("starting workers listen together, and only after they have the current state", async (t) => {
  const sent = new Map<EventEmitter, string[]>();
  const [early, late] = [1, 2].map((pid) => {
    const kinds: string[] = [];
    const worker = Object.assign(fakeWorker(pid), {
      isConnected: () => true,
      send: ({ kind }: { kind: string }) => kinds.push(kind),
    });
    sent.set(worker, kinds);
    return worker;
  });
  const waiting = [early, late];
  t.mock.method(cluster, "fork", () => waiting.shift());
  const config = edgeConfig("nowhere");
  const workers = new Workers({ config, processes: 2, metrics: new Metrics(), logSink: null });
  const listening = workers.listen();
  await until(() => waiting.length === 0, "both are forked");
  for (const worker of sent.keys()) worker.emit("message", { kind: "up", version });
  early?.emit("message", { kind: "initialized", sequence: 0 });
  workers.applyTable(table(1, { services: {} }), Buffer.alloc(0));
  workers.setRoles("db", { storedKeys: {}, serverKeys: {}, isSynchronous: true });
  assert.deepEqual([...sent.values()], [["initialize"], ["initialize"]]);
  late?.emit("message", { kind: "initialized", sequence: 0 });
  const state = ["table", "cache-setting", "log-settings", "sql", "roles", "paths", "refuse-clients"];
  const all = ["initialize", ...state, "reload", "listen"];
  assert.deepEqual([...sent.values()], [all, all]);
  for (const worker of sent.keys())
    worker.emit("message", { kind: "listening", addresses: { http: anyPort, tcp: {} } });
  await listening;
  const closed = workers.close();
  for (const worker of sent.keys()) end(worker);
  await closed;
});

test("a failed fork is retried, however the system reports the error", async (t) => {
  const { complaints: reported } = hearLog();
  const [first, unborn, last] = [fakeWorker(1), fakeWorker(), fakeWorker(2)];
  // EAGAIN is emitted later, and ENOMEM is thrown.
  const outcomes = [first, unborn, null, last];
  const fork = t.mock.method(cluster, "fork", () => {
    const next = outcomes.shift();
    if (!next) throw new Error("spawn ENOMEM");
    return next;
  });
  const config = edgeConfig("nowhere");
  const workers = new Workers({ config, processes: 1, metrics: new Metrics(), logSink: null });
  const listening = workers.listen();
  await until(() => fork.mock.callCount() === 1, "it is forked");
  first.emit("message", { kind: "listening", addresses: { http: anyPort, tcp: {} } });
  await listening;

  t.mock.timers.enable({ apis: ["setTimeout"] });
  end(first);
  t.mock.timers.tick(100);
  unborn.emit("error", new Error("spawn EAGAIN"));
  t.mock.timers.tick(200);
  t.mock.timers.tick(400);
  assert.equal(fork.mock.callCount(), 4);
  assert.match(String(reported[1]), /EAGAIN; a new process starts in 200 ms$/);
  assert.match(String(reported[2]), /ENOMEM; a new process starts in 400 ms$/);
  const closed = workers.close();
  end(last);
  await closed;
});

test("after an upgrade of the package no process of the new version joins those of the old one", async (t) => {
  const { complaints: reported } = hearLog();
  const killed: number[] = [];
  const worker = (pid: number) => fakeWorker(pid, killed);
  const [first, second, newer, newest] = [worker(1), worker(2), worker(3), worker(4)];
  const waiting = [first, second, newer, newest];
  t.mock.method(cluster, "fork", () => waiting.shift());
  const ending = t.mock.method(process, "kill", () => true);
  const workers = new Workers({
    config: edgeConfig("nowhere"),
    processes: 2,
    metrics: new Metrics(),
    logSink: null,
  });
  const listening = workers.listen();
  await until(() => waiting.length === 2, "both are forked");
  for (const one of [first, second])
    one.emit("message", { kind: "listening", addresses: { http: anyPort, tcp: {} } });
  await listening;

  t.mock.timers.enable({ apis: ["setTimeout"] });
  end(first);
  t.mock.timers.tick(100);
  newer.emit("message", { kind: "up", version: "99.0.0" });
  assert.deepEqual([killed, ending.mock.callCount()], [[3], 0], "the other one continues");
  end(newer);
  assert.match(
    String(reported.at(-1)),
    /the worker's program has a different version from this edge, .*: restart the edge/,
  );
  end(second);
  t.mock.timers.tick(200);
  newest.emit("message", { kind: "up", version: "99.0.0" });
  assert.deepEqual(ending.mock.calls[0]?.arguments, [process.pid, "SIGTERM"], "no region serves any more");
  const closed = workers.close();
  end(newest);
  await closed;
});

test("a write through one worker invalidates the caches of the others", async () => {
  let text = "old";
  await using origin = await startOrigin(({ method }, response) => {
    if (method === "PUT") text = "new";
    response.writeHead(200, { "cache-control": "max-age=60", "content-length": 3 }).end(text);
  });
  await using state = await startedWith({ cache: true });
  const { edge } = state;
  const route = service([target("west", origin.port)], { rules: { ...rules, staleMaxMs: 60_000 } });
  await edge.apply(signed(table(1, { services: { orders: route } })));
  await askThrough(edge, 2);
  await get(edge, "/", "PUT");
  const reported = new Map<string, string>();
  await until(async () => {
    const answer = await get(edge);
    reported.set(answer.through, answer.text);
    return reported.size === 2 && [...reported.values()].every((each) => each === "new");
  }, "both tell the new");
});

test("SIGTERM lets requests in flight finish, and leaves no process behind", async () => {
  // The first request is in flight. One of the probes for open listeners may get through too.
  const unfinished: (() => void)[] = [];
  let isLate = false;
  await using origin = await startOrigin((_request, response) => {
    if (isLate) response.end("late");
    else unfinished.push(() => response.end("late"));
    isLate = true;
  });
  await using state = await startedWith({});
  const { edge } = state;
  await edge.apply(signed(table(1, { services: orders(origin.port) })));
  const pids = await pidsOf(edge);
  const underWay = get(edge);
  await until(
    async () => ((await edge.state()).upstreams as { inFlight: number }[])[0]?.inFlight === 1,
    "under way",
  );
  const gone = once(edge.child, "exit");
  edge.child.kill("SIGTERM");
  await until(
    () =>
      get(edge).then(
        () => false,
        () => true,
      ),
    "nobody takes connections",
  );
  for (const finish of unfinished) finish();
  assert.equal((await underWay).text, "late");
  assert.deepEqual(await gone, [0, null]);
  assert.deepEqual(pids.filter(isAlive), []);
});

test("a signal to all processes at once also shuts them down gracefully", async () => {
  await using origin = await startOrigin((_request, response) => response.end("west"));
  await using state = await startedWith({});
  const { edge } = state;
  await edge.apply(signed(table(1, { services: orders(origin.port) })));
  const pids = await pidsOf(edge);
  const gone = once(edge.child, "exit");
  for (const pid of [...pids, edge.child.pid as number]) process.kill(pid, "SIGTERM");
  assert.deepEqual(await gone, [0, null]);
  assert.deepEqual(pids.filter(isAlive), []);
});

test("workers exit when the main process is killed, and another edge can bind their address at once", async () => {
  await using origin = await startOrigin((_request, response) => response.end("west"));
  using place = folder();
  const http = { host: "127.0.0.1", port: await freePort() };
  const edge = await start(place.path, { http });
  await edge.apply(signed(table(5, { services: orders(origin.port) })));
  const pids = await pidsOf(edge);
  await edge[Symbol.asyncDispose]();
  await until(() => !pids.some(isAlive), "all ended", 1000);
  await using next = await start(place.path, { http });
  assert.equal((await get(next)).generation, 5, "it is read from disk, before any request");
});

test("an edge whose address is in use reports it, and leaves no process behind", async () => {
  using place = folder();
  const taken = createServer().listen(0, "127.0.0.1");
  await once(taken, "listening");
  const { port } = taken.address() as { port: number };
  const file = join(place.path, "edge.json");
  const config = edgeConfig(place.path, { processes: 2, http: { host: "127.0.0.1", port } });
  writeFileSync(file, JSON.stringify(config));
  const child = spawn(process.execPath, [main, "--config", file], { stdio: ["ignore", "ignore", "pipe"] });
  let output = "";
  child.stderr.on("data", (chunk) => (output += chunk));
  const [code] = (await once(child, "close")) as [number];
  taken.close();
  assert.equal(code, 1);
  assert.match(
    output,
    new RegExp(`^HOLDFAST_LISTEN: cannot listen on 127.0.0.1:${port} for http: another process`, "m"),
  );
});

test("all workers together stay within an upstream's limits on requests and connections", async () => {
  let [now, most, mostConnections] = [0, 0, 0];
  const connections = new Set<Socket>();
  await using origin = await startOrigin(async ({ socket, url }, response) => {
    if (url === "/orders") {
      if (!connections.has(socket)) socket.once("close", () => connections.delete(socket));
      connections.add(socket);
      mostConnections = Math.max(mostConnections, connections.size);
    }
    most = Math.max(most, ++now);
    await pause(20);
    now--;
    response.end("west");
  });
  await using state = await startedWith({});
  const bulkhead = { connections: 5, pending: 100, requests: 5 };
  const route = { ...service([target("west", origin.port)]), traffic: { bulkhead } };
  await state.edge.apply(signed(table(1, { services: { orders: route } })));
  for (let round = 0; round < 10; round++)
    await Promise.all(Array.from({ length: 20 }, () => get(state.edge, "/orders")));
  assert.ok(2 < most && most <= 5, `${most} at once`);
  assert.ok(mostConnections <= 5, `${mostConnections} connections`);
});

test("requests held during a change of primary resume in every worker with the next table", async () => {
  await using origin = await startOrigin((_request, response) => response.end("west"));
  await using state = await startedWith({});
  const { edge } = state;
  const services = {
    orders: service([target("west", origin.port)], { dataStores: ["orders-db"], rules: patient }),
  };
  const stores = (epoch: number, changing: boolean) => ({
    "orders-db": {
      epoch,
      writer: changing
        ? null
        : { member: `pg-${epoch}`, region: "west", gate: { host: "127.0.0.1", port: origin.port } },
      changing,
    },
  });
  // The kernel picks the worker, so on a busy machine one of them may get a whole round.
  const through = new Set<string>();
  for (let epoch = 1; through.size < 2 && epoch <= 20; epoch++) {
    await edge.apply(signed(table(2 * epoch - 1, { epoch, services, stores: stores(epoch, true) })));
    const held = Array.from({ length: 30 }, () => get(edge, "/", "POST"));
    await until(async () => (await edge.state()).held === 30, "all are held");
    const next = table(2 * epoch, { epoch: epoch + 1, services, stores: stores(epoch + 1, false) });
    assert.equal((await edge.apply(signed(next))).kind, "applied");
    const answers = await Promise.all(held);
    assert.deepEqual([...new Set(answers.map(({ status }) => status))], [200]);
    for (const answer of answers) through.add(answer.through);
  }
  assert.equal(through.size, 2, "both held some");
});

test("sessions to an old primary are closed in every worker", async () => {
  await using one = await startWireServer("one");
  await using two = await startWireServer("two");
  await using state = await startedWith({ tcp: { "orders-db": anyPort } });
  const { edge } = state;
  const services = { orders: service([target("west", 1)], { dataStores: ["orders-db"] }) };
  const to = (epoch: number, port: number) =>
    signed(
      table(epoch, {
        epoch,
        services,
        stores: {
          "orders-db": {
            epoch,
            writer: { member: `pg-${port}`, region: "west", gate: { host: "127.0.0.1", port } },
            changing: false,
          },
        },
      }),
    );
  await edge.apply(to(1, one.port));
  const port = edge.tcp["orders-db"]?.port as number;
  const clients = Array.from({ length: 12 }, () => startWireClient(port));
  await until(
    () => clients.every((client) => client.received().includes("one")),
    "all speak with the first writer",
  );
  assert.equal(((await edge.state()).stores as { sessions: number }[])[0]?.sessions, 12);
  await edge.apply(to(2, two.port));
  await until(() => clients.every(({ isClosed }) => isClosed), "all ended");
  assert.equal(one.sockets.size, 0);
});

test("every worker carries WebSockets, which are counted together and closed in all workers", async () => {
  await using echo = await startEcho();
  await using state = await startedWith({});
  const { edge } = state;
  const services = { orders: service([target("west", echo.port), target("central", echo.port)]) };
  await edge.apply(signed(table(1, { services })));
  const clients: RawClient[] = [];
  const through = () => new Set(clients.map(({ text }) => /x-request-id: (.{18})/i.exec(text)?.[1]));
  try {
    while (clients.length < 12 || (through().size < 2 && clients.length < 200)) {
      const client = askForWebSocket(edge.http);
      clients.push(client);
      await until(() => client.text.includes("hello"), "it is open");
    }
    assert.equal(through().size, 2);
    for (const { socket } of clients) socket.write("and back");
    await until(() => clients.every(({ text }) => text.endsWith("and back")), "each gets its bytes back");
    assert.match(await edge.metrics(), new RegExp(`^holdfast_edge_websockets ${clients.length}$`, "m"));

    const regions = { west: "fenced", central: "active", east: "standby" } as const;
    const left = { orders: service([target("central", echo.port)]) };
    assert.equal((await edge.apply(signed(table(2, { services: left, regions })))).kind, "applied");
    await until(() => clients.every(({ isClosed }) => isClosed) && echo.open.size === 0, "all ended");
    assert.match(await edge.metrics(), /^holdfast_edge_websockets 0$/m);
    const ended = new RegExp(`ended_total\\{because="region fenced"\\} ${clients.length}$`, "m");
    assert.match(await edge.metrics(), ended);
  } finally {
    for (const { socket } of clients) socket.destroy();
  }
});

test("gate orders and epochs apply to the sessions of every worker", async () => {
  await using server = await startWireServer("one");
  const member = "pg-west-1";
  const gate = { member, dataStore: "orders-db", listen: { ...anyPort, port: await freePort() } };
  const postgres = { host: "127.0.0.1", port: server.port };
  await using state = await startedWith({
    tcp: { "orders-db": anyPort },
    gates: [{ ...gate, target: postgres }],
  });
  const { edge } = state;
  const at = (generation: number, epoch: number) =>
    signed(
      table(generation, {
        epoch,
        services: { orders: service([target("west", 1)], { dataStores: ["orders-db"] }) },
        stores: {
          "orders-db": { epoch, writer: { member, region: "west", gate: gate.listen }, changing: false },
        },
      }),
    );
  await edge.apply(at(1, 1));
  const open = { member, epoch: 1, mode: "open", holdAt: null, cutAt: null };
  assert.equal((await edge.post("/v1/gate", open)).status, 200);
  const clients = Array.from({ length: 8 }, () => startWireClient(edge.tcp["orders-db"]?.port as number));
  await until(() => clients.every((client) => client.received().includes("one")), "all are let in");
  assert.equal(((await edge.state()).gates as { sessions: number }[])[0]?.sessions, 8);
  // The same member, in a later epoch that the gate has no order for.
  await edge.apply(at(2, 2));
  await until(() => clients.every(({ isClosed }) => isClosed), "the epoch closed the gate");
  assert.equal((await edge.post("/v1/gate", open)).status, 409);
  assert.equal(server.sockets.size, 0);
});

test("no access log line is split or lost, even during a rotation", async () => {
  await using origin = await startOrigin((_request, response) => response.end("west"));
  using place = folder();
  const file = join(place.path, "access.log");
  const accessLog = { file, query: true, bufferMaxBytes: 4 * 1024 * 1024 };
  const edge = await start(place.path, { accessLog });
  await edge.apply(signed(table(1, { services: orders(origin.port) })));
  const long = "x".repeat(3000);
  const ask = async (from: number) => {
    for (let n = from; n < from + 100; n += 20)
      await Promise.all(Array.from({ length: 20 }, (_, at) => get(edge, `/orders?n=${n + at}&${long}`)));
  };
  await ask(0);
  renameSync(file, `${file}.1`);
  edge.child.kill("SIGHUP");
  await pause(50);
  await ask(100);
  const gone = once(edge.child, "exit");
  edge.child.kill("SIGTERM");
  assert.deepEqual(await gone, [0, null]);
  const lines = [`${file}.1`, file].flatMap((each) => readFileSync(each, "utf8").trimEnd().split("\n"));
  const seen = lines.map((line) => Number(/n=(\d+)&/.exec((JSON.parse(line) as { path: string }).path)?.[1]));
  assert.deepEqual(
    seen.sort((a, b) => a - b),
    Array.from({ length: 200 }, (_, n) => n),
  );
});

test("SIGHUP changes the certificate of every process", async () => {
  using place = folder();
  const { certFile, keyFile } = makeCertificate(place.path, "a", ["one.test"]);
  const tls = {
    listen: anyPort,
    certificates: [{ certFile, keyFile }],
    minVersion: "TLSv1.2" as const,
    reloadEveryMs: 60_000,
  };
  await using edge = await start(place.path, { tls });
  const shown = () =>
    new Promise<string>((resolve, reject) => {
      const { port } = new URL(edge.https);
      const socket = connectTls({ host: "127.0.0.1", port: Number(port), rejectUnauthorized: false }, () => {
        resolve(String(socket.getPeerCertificate().subject.CN));
        socket.destroy();
      });
      socket.on("error", reject);
    });
  assert.deepEqual([...new Set(await Promise.all(Array.from({ length: 10 }, shown)))], ["one.test"]);
  makeCertificate(place.path, "a", ["two.test"]);
  edge.child.kill("SIGHUP");
  await until(
    async () => new Set(await Promise.all(Array.from({ length: 20 }, shown))).has("one.test") === false,
    "the new one everywhere",
  );
});

test("the load of other workers counts towards a worker's degradation level", async () => {
  await using origin = await startOrigin((_request, response) => response.end("west"));
  await using state = await startedWith({});
  const { edge } = state;
  const step = { name: "lean", mode: "rw" as const, flags: {}, classes: {}, saves: 0.5 };
  const route = service([target("west", origin.port)], {
    levels: { automatic: 1, flags: {}, page: null, steps: [step] },
    capacity: [{ region: "west", rps: 60, edges: 1 }],
  });
  await edge.apply(signed(table(1, { services: { orders: route } })));
  // 100 requests a second, about 50 per worker: only the sum exceeds the region's capacity.
  const deadline = performance.now() + 30_000;
  let level = 0;
  let due = 10;
  while (level === 0 && performance.now() < deadline) {
    const from = performance.now();
    await Promise.all([...Array.from({ length: due }, () => get(edge)), pause(100)]);
    // Catch up after a round that took longer on a busy machine.
    due = Math.ceil((performance.now() - from) / 10);
    level = ((await edge.state()).services as { automatic: number }[])[0]?.automatic ?? 0;
  }
  assert.equal(level, 1);
});

/** With its own directory. */
async function startedWith(more: Partial<EdgeConfig>) {
  const place = folder();
  const edge = await start(place.path, more);
  return {
    edge,
    [Symbol.asyncDispose]: async () => {
      await edge[Symbol.asyncDispose]();
      place[Symbol.dispose]();
    },
  };
}

function orders(port: number) {
  return { orders: service([target("west", port)], { rules: { ...rules, tryTimeoutMs: 5000 } }) };
}
