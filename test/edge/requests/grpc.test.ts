/** gRPC and HTTP/2 towards services: calls behave as on a direct connection, and are held and retried like HTTP requests. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, constants, createServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { Metadata, status } from "@grpc/grpc-js";
import { HttpProber } from "../../../src/adapters/http/prober.ts";
import type { ServiceRoute } from "../../../src/core/model/routing.ts";
import { formatTimeout, parseTimeout } from "../../../src/core/traffic/endpoints/grpc.ts";
import { targetOf } from "../../../src/core/traffic/endpoints/instances.ts";
import { edgeConfig, folder, startHere, until } from "../parts/edges.ts";
import { echoClient, startEcho } from "../parts/grpc.ts";
import { endpointOf, listedSource } from "../parts/instances.ts";
import { patient, service, signed, table, target } from "../parts/tables.ts";

type Server = { readonly port: number };

const grpc = { readOnly: ["/test.Echo/Get"], idempotent: [] };
const groupOf = (region: string, server: Server, protocol: "grpc" | "http2" = "grpc") => ({
  ...endpointOf(region, [listedSource(server)]),
  protocol,
});

/** The first server is in the edge's region. */
async function edgeFor(servers: readonly Server[], more: Partial<ServiceRoute> = {}) {
  const stack = new AsyncDisposableStack();
  const edge = stack.use(await startHere(edgeConfig(stack.use(folder()).path, { graceMs: 100 })));
  const targets = servers.map((server, at) => targetOf(groupOf(at === 0 ? "west" : "central", server)));
  const services = { echo: service(targets, { rules: patient, grpc, dataStores: ["db"], ...more }) };
  let generation = 0;
  const setChanging = (changing: boolean) =>
    edge.apply(
      signed(table(++generation, { services, stores: { db: { epoch: 1, writer: null, changing } } })),
    );
  await setChanging(false);
  const client = stack.use(echoClient(edge.http));
  return { edge, client, setChanging, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

async function startHttp2(onStream: (stream: ServerHttp2Stream, path: string) => void) {
  const settings = { maxConcurrentStreams: 2 };
  const server = createServer({ settings }).on(
    "stream",
    (stream: ServerHttp2Stream, { ":path": path = "" }) => {
      stream.on("error", () => undefined);
      if (path === "/healthz") stream.respond({}, { endStream: true });
      else if (path.startsWith("/grpc.health")) stream.respond({ "grpc-status": "12" }, { endStream: true });
      else onStream(stream, path);
    },
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { port: (server.address() as AddressInfo).port, [Symbol.dispose]: () => void server.close() };
}

test("all four kinds of calls give the same messages, status and trailers as a direct connection", async () => {
  await using echo = await startEcho();
  await using world = await edgeFor([echo]);
  using direct = echoClient(`http://127.0.0.1:${echo.port}`);
  const large = "x".repeat(3_000_000);
  const callsOf = async (client: typeof direct) => [
    await client.unary("hello"),
    await client.unary(large),
    await client.unary("fail 5"),
    await client.unary("fail 14"),
    await client.unary("", {}, "Missing"),
    await client.split("a,b,c"),
    await client.split("a,fail 13"),
    await client.join(["a", large, "c"]),
    await client.join([]),
    await client.join(["a", "fail 3", "c"]),
    await client.bidi(["a", large, "c"]),
    await client.bidi(["a", "fail 9"]),
  ];
  const expected = await callsOf(direct);
  assert.deepEqual(
    expected.map(({ code }) => code),
    [0, 0, 5, 14, 12, 0, 13, 0, 0, 3, 0, 9],
  );
  assert.deepEqual(await callsOf(world.client), expected);
  const errors = [
    ...(await world.edge.metrics()).matchAll(/^holdfast_edge_errors_total.*code="(.*?)".* (\d+)$/gm),
  ];
  assert.deepEqual(
    errors.map(([, code, count]) => `${code} ${count}`),
    ["grpc-UNAVAILABLE 1", "grpc-INTERNAL 1"],
  );
  assert.equal(((await world.edge.state()).services as { active: number }[])[0]?.active, 0);
});

test("a write is held while the primary changes, with its deadline running, and a read is not", async () => {
  await using echo = await startEcho();
  await using world = await edgeFor([echo]);
  let reported = { deadline: 0, tags: [] as unknown[] };
  echo.onUnary = async (_text, call) => {
    reported = { deadline: Number(call.getDeadline()), tags: call.metadata.get("tag-bin") };
  };
  await world.setChanging(true);
  const deadline = Date.now() + 600_000;
  const metadata = new Metadata();
  for (const tag of ["a", "b"]) metadata.add("tag-bin", Buffer.from(tag));
  const write = world.client.unary("write", { deadline }, "Unary", metadata);
  const upload = world.client.join(["x".repeat(2_000_000), "y"]);
  assert.equal((await world.client.unary("read", {}, "Get")).code, status.OK);
  const late = await world.client.unary("late", { deadline: Date.now() + 1000 });
  assert.deepEqual([late.code, echo.seen], [status.DEADLINE_EXCEEDED, ["read"]]);
  await until(async () => (await world.edge.state()).held === 2, "the expired call has left the queue");
  await world.setChanging(false);
  assert.deepEqual([(await write).code, (await upload).messages[0]?.length], [status.OK, 2_000_002]);
  assert.deepEqual(echo.seen, ["read", "write"]);
  assert.deepEqual(reported.tags.map(String), ["a", "b"]);
  assert.ok(reported.deadline < deadline + 1000, "the time in the queue is deducted");
});

test("a deadline reaches the service as a cancellation, also in the middle of a stream", async () => {
  await using echo = await startEcho();
  await using world = await edgeFor([echo]);
  await world.client.unary("connect");
  const [hung, cut] = await Promise.all([
    world.client.unary("hang", { deadline: Date.now() + 1000 }),
    world.client.split("a,hang", { deadline: Date.now() + 1000 }),
  ]);
  assert.deepEqual([hung.code, cut.code], [status.DEADLINE_EXCEEDED, status.DEADLINE_EXCEEDED]);
  await until(() => echo.seen.includes("cancelled"), "the service has stopped");
});

test("a call that may have been executed is retried only if its method is declared", async () => {
  const outcomes = [];
  for (const idempotent of [[], ["/test.Echo/Un*"]]) {
    await using dying = await startEcho();
    await using other = await startEcho();
    dying.onUnary = () => new Promise(() => void dying[Symbol.asyncDispose]());
    await using world = await edgeFor([dying, other], { grpc: { readOnly: [], idempotent } });
    const { code, trailers } = await world.client.unary("order");
    // This one is not sent to the first server at all.
    assert.equal((await world.client.unary("next")).code, status.OK);
    outcomes.push([code, trailers["x-holdfast-code"], other.seen]);
  }
  assert.deepEqual(outcomes, [
    [status.UNAVAILABLE, "HOLDFAST_OUTCOME_UNKNOWN", ["next"]],
    [status.OK, undefined, ["order", "next"]],
  ]);
});

test("a stream whose service dies ends with UNAVAILABLE", async () => {
  await using echo = await startEcho();
  await using world = await edgeFor([echo]);
  const { code, messages } = await world.client.split("hang", {}, () => echo[Symbol.asyncDispose]());
  assert.deepEqual([code, messages], [status.UNAVAILABLE, ["hang"]]);
});

test("a write that a server rejects with REFUSED_STREAM is retried at another server", async () => {
  using refusing = await startHttp2((stream) => stream.close(constants.NGHTTP2_REFUSED_STREAM));
  await using other = await startEcho();
  await using world = await edgeFor([refusing, other]);
  assert.deepEqual((await world.client.join(["a", "b"])).messages, ["a,b"]);
});

test("no write fails or runs twice at a server that closes its connections early and allows two streams", async () => {
  let executed = 0;
  using server = await startHttp2((stream) => {
    if (++executed % 5 === 0) stream.session?.close();
    const fields = { "content-type": "application/grpc", "grpc-status": status.ALREADY_EXISTS };
    stream.resume().on("end", () => stream.respond(fields, { endStream: true }));
  });
  await using world = await edgeFor([server], { rules: { ...patient, holdMaxMs: 60_000 } });
  const codes = new Set<number>();
  const client = async () => {
    for (let call = 0; call < 10; call++) codes.add((await world.client.unary("order")).code);
  };
  await Promise.all(Array.from({ length: 6 }, client));
  assert.deepEqual([[...codes], executed], [[status.ALREADY_EXISTS], 60]);
});

test("an upload that its client resets does not look complete to the service", async () => {
  const events: string[] = [];
  using server = await startHttp2((stream) => {
    stream.once("data", () => events.push("data")).on("close", () => events.push(`close ${stream.rstCode}`));
    stream.on("end", () => stream.closed || events.push("complete"));
  });
  await using world = await edgeFor([server]);
  const session = connect(world.edge.http);
  const reset = new AbortController();
  const fields = { ":method": "POST", ":path": "/test.Echo/Join", "content-type": "application/grpc" };
  session
    .request(fields, { signal: reset.signal })
    .on("error", () => undefined)
    .write("part");
  await until(() => events.length === 1, "the first part has arrived");
  reset.abort();
  await until(() => events.length > 1, "the stream is over");
  session.destroy();
  assert.deepEqual(events, ["data", `close ${constants.NGHTTP2_CANCEL}`]);
});

test("edges and agents treat a server as unhealthy when its gRPC health check returns NOT_SERVING", async () => {
  await using sick = await startEcho();
  await using other = await startEcho();
  sick.isServing = false;
  await using world = await edgeFor([sick, other]);
  const ejected = async () =>
    ((await world.edge.state()).upstreams as { ejected: boolean }[]).map((one) => one.ejected);
  await until(async () => (await ejected()).includes(true), "one is ejected");
  await world.client.unary("order");
  assert.deepEqual([await ejected(), sick.seen, other.seen], [[true, false], [], ["order"]]);
  const prober = new HttpProber();
  const samples = await Promise.all(
    [sick, other].map((one) => prober.http("", 20_000, groupOf("west", one))),
  );
  await prober.close();
  assert.match(samples[0]?.problem ?? "", /NOT_SERVING/);
  assert.equal(samples[1]?.problem, "");
});

test("the edge refuses a call with a gRPC status and its own code", async () => {
  await using echo = await startEcho();
  await using readOnly = await edgeFor([echo], { mode: "ro" });
  const { code, trailers } = await readOnly.client.unary("order");
  assert.deepEqual([code, trailers["x-holdfast-code"]], [status.UNAVAILABLE, "HOLDFAST_READ_ONLY"]);
  assert.equal((await readOnly.client.unary("read", {}, "Get")).code, status.OK);
  const services = {
    echo: service([targetOf(groupOf("west", echo))]),
    web: service([target("west", echo.port)]),
  };
  await readOnly.edge.apply(signed(table(9, { services })));
  using client = echoClient(readOnly.edge.http, "web.test");
  assert.match((await client.unary("order")).details, /protocol: grpc/);
});

test("an HTTP/1.1 client reaches a service that speaks only HTTP/2, and an HTTP/2 client gets its trailers", async () => {
  using server = await startHttp2((stream, path) => {
    stream.respond(path === "/short" ? { "content-length": 2 } : {}, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ checksum: "7" })).pipe(stream);
  });
  await using world = await edgeFor([], { targets: [targetOf(groupOf("west", server, "http2"))] });
  for (const body of ["ok", "x".repeat(2_000_000), "again"])
    assert.equal(await (await fetch(world.edge.http, { method: "POST", body })).text(), body);
  const session = connect(world.edge.http);
  const [trailers] = await once(
    session.request({ ":method": "POST", ":path": "/short" }).end("ok").resume(),
    "trailers",
  );
  session.destroy();
  assert.equal(trailers.checksum, "7");
});

test("grpc-timeout is read in every unit, and written with at most eight digits", () => {
  assert.deepEqual(["2H", "5S", "1500u", "1x", "123456789m"].map(parseTimeout), [
    7_200_000,
    5000,
    1.5,
    null,
    null,
  ]);
  assert.deepEqual([-5, 1.2, 1e8, 99_999_999 * 3_600_000].map(formatTimeout), [
    "1m",
    "2m",
    "100000S",
    "99999999H",
  ]);
});
