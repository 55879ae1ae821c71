/**
 * The logs of three regions at two collectors, decoded with OpenTelemetry's own protocol buffers. The export is turned on while the
 * regions run, and the first collector is lost with the primary's region.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import pg from "pg";
import { parseAllDocuments } from "yaml";
import { inject } from "../../../src/lab/faults.ts";
import { holdfast } from "../../cli/run.ts";
import { type Origin, startOrigin } from "../../edge/parts/origins.ts";
import { eventually } from "../../eventually.ts";
import { Collector, type ReceivedRecord } from "../../host/collector.ts";
import { PagedRegions } from "../../lab/paging.ts";

const traceId = "0af7651916cd43dd8448eb211c80319c";
let first: Collector;
let fallback: Collector;
let regions: PagedRegions;
let origins: Origin[] = [];
let hasReachedCentral = false;

/** Every instance asks the edge to hold `/slow`. Only the canary serves it, once another region has had it. */
const startInstance = (name: "west" | "central" | "canary") =>
  startOrigin((request, response) => {
    const isSlow = request.url?.startsWith("/slow");
    hasReachedCentral ||= isSlow === true && name === "central";
    if (isSlow && !(name === "canary" && hasReachedCentral))
      response.writeHead(503, { "x-holdfast-retry": "writer-changing" }).end();
    else
      response
        .writeHead(request.method === "POST" ? 201 : 200, { "set-cookie": "session=hunter2" })
        .end(name);
  });

async function run(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await holdfast([...args, "--state", regions.world.ownStateFile]);
  assert.equal(code, 0, `${stdout}${stderr}`);
  return stdout;
}

/** Queries both collectors, as one log store behind them would. */
const query = (matches: (record: ReceivedRecord) => boolean) =>
  [...first.logs, ...fallback.logs].filter(matches);
const byRequestId = (id: string) => query(({ attributes }) => attributes["holdfast.request_id"] === id);
const sourceOf = ({ resource }: ReceivedRecord) =>
  `${resource["holdfast.region"]} ${resource["service.name"]}`;

async function getInWest(path: string, headers: Record<string, string>): Promise<string> {
  const { edgeHost, ports } = regions.world.region("eu-west");
  return (await fetch(`http://${edgeHost}:${ports.edge}${path}`, { headers })).text();
}

async function connectInWest(): Promise<pg.Client> {
  const { edgeHost, ports } = regions.world.region("eu-west");
  const client = new pg.Client(regions.world.databaseUrl(ports.edgeTcp, edgeHost));
  client.on("error", () => undefined);
  await client.connect();
  return client;
}

before(
  async () => {
    [first, fallback] = await Promise.all([Collector.start(), Collector.start()]);
    origins = await Promise.all([startInstance("west"), startInstance("central"), startInstance("canary")]);
    const [west, central, canary] = origins.map(({ port }) => `http://127.0.0.1:${port}`);
    const tracing = { collector: fallback.url, share: "0%" };
    regions = await PagedRegions.start("balanced", AbortSignal.timeout(100_000), { tracing });
    const documents = parseAllDocuments(await run("config", "apply", "--print"));
    for (const document of documents) {
      if (document.get("kind") === "Topology")
        document.setIn(["spec", "logs"], {
          collector: first.url.replace("//", "//me:hunter2@"),
          fallback: fallback.url,
          share: "100%",
        });
      if (document.get("kind") === "Service")
        document.setIn(
          ["spec", "endpoints"],
          [
            { region: "eu-west", url: west, version: "2.0" },
            { region: "eu-central", url: central, version: "2.0" },
            { region: "eu-west", url: canary, version: "2.1" },
          ],
        );
    }
    const file = join(regions.world.layout.root, "next.yaml");
    writeFileSync(file, documents.map(String).join(""));
    await run("config", "apply", file, "--yes");
    await eventually("the edge exports requests", 30_000, async () => {
      await getInWest("/", { "x-request-id": "the-first-one" });
      return 0 < byRequestId("the-first-one").length;
    });
  },
  { timeout: 240_000 },
);

after(async () => {
  await regions?.close();
  for (const origin of origins) await origin[Symbol.asyncDispose]();
  first?.[Symbol.dispose]();
  fallback?.[Symbol.dispose]();
});

test("a request ID finds a request that was held, retried in another region and served by a canary", async (t) => {
  const canary = ["--service", "orders", "--percent", "50", "--to-version", "2.1", "--reason", "a test"];
  await run("traffic", "drain", "eu-west", ...canary);
  await eventually("the canary serves", 30_000, async () => (await getInWest("/", {})) === "canary");
  const headers = {
    "x-request-id": "request-0001",
    traceparent: `00-${traceId}-b7ad6b7169203331-01`,
    cookie: "session=hunter2",
    authorization: "Bearer hunter2",
  };
  assert.equal(await getInWest("/slow?token=hunter2", headers), "canary");
  const spanOfRequest = () => fallback.spans.find((span) => span.traceId === traceId);
  await eventually(
    "its record and span arrive",
    20_000,
    () => 0 < byRequestId("request-0001").length && !!spanOfRequest(),
  );

  const [record, ...others] = byRequestId("request-0001");
  assert.ok(record);
  t.diagnostic(JSON.stringify(record));
  const { attributes } = record;
  assert.deepEqual([record.traceId, record.spanId, others], [traceId, spanOfRequest()?.spanId, []]);
  assert.deepEqual(
    ["outcome", "entry_region", "answered_by", "service_version"].map(
      (name) => attributes[`holdfast.${name}`],
    ),
    ["held", "eu-west", "eu-west", "2.1"],
  );
  assert.match(String(attributes["holdfast.tried_regions"]), /^eu-west,eu-central,.*eu-west$/);
  assert.ok(0 < Number(attributes["holdfast.held_ms"]));
  assert.equal(spanOfRequest()?.attributes["holdfast.service_version"], "2.1");

  await eventually("another region's status has the outcomes of both versions", 20_000, async () => {
    await getInWest("/", {});
    const subject = (await regions.status("eu-north"))?.outcomes?.subjects.find(
      ({ kind }) => kind === "http",
    );
    const versions = subject?.regions.find(({ region }) => region === "eu-west")?.versions ?? {};
    return Object.keys(versions).sort().join() === "2.0,2.1";
  });
  t.diagnostic((await run("status")).match(/.*version 2\.1.*/g)?.join("\n") ?? "");
});

test("PostgreSQL's errors arrive without their statements and parameters", async () => {
  const client = await connectInWest();
  try {
    await client.query("create temporary table emails (email text primary key)");
    await client.query("insert into emails values ($1)", ["hunter2"]);
    await assert.rejects(client.query("insert into emails values ($1)", ["hunter2"]));
    await assert.rejects(client.query("select $1::integer", ["hunter2"]));
    await assert.rejects(client.query("do $$ begin raise 'no row for %', 'hunter2'; end $$"));
  } finally {
    await client.end();
  }
  const expected = [
    'duplicate key value violates unique constraint "emails_pkey"',
    "invalid input syntax for type integer: ?",
    "no row for ?",
  ];
  const errors = () => query(({ text }) => expected.includes(text));
  await eventually("the errors arrive", 20_000, () => errors().length === expected.length);
  assert.deepEqual(
    errors().map((record) => [sourceOf(record), record.severityText, record.attributes["db.namespace"]]),
    expected.map(() => ["eu-west postgresql", "ERROR", "orders"]),
  );
});

test("a trace ID finds a failover in all regions, and the dead region's records are there", {
  timeout: 180_000,
}, async (t) => {
  const client = await connectInWest();
  const sent: { readonly name: string; readonly at: number }[] = [];
  for (let number = 0; number < 80; number++) {
    const name = `last_second_${number}`;
    await Promise.all([
      getInWest("/", { "x-request-id": name }),
      assert.rejects(client.query(`table ${name}`)),
    ]);
    sent.push({ name, at: Date.now() });
    await pause(20);
  }
  const killedAt = Date.now();
  const loss = await inject(regions.world, "region-kill", "eu-west", 0);
  first.fault = "silent";

  const arrivals = {
    requests: (name: string) => 0 < byRequestId(name).length,
    "SQL errors": (name: string) => 0 < query(({ text }) => text.includes(`"${name}"`)).length,
  };
  for (const [kind, hasArrived] of Object.entries(arrivals)) {
    const lostMs = killedAt - (sent.find(({ name }) => !hasArrived(name))?.at ?? killedAt);
    t.diagnostic(`the ${kind} of the last ${lostMs} ms are lost`);
    assert.ok(
      sent.some(({ name }) => hasArrived(name)),
      `no ${kind} arrived`,
    );
  }

  const promotion = () => query(({ text }) => text === "pg-central is the primary of orders-db")[0];
  await eventually("the fallback learns of the new primary", 60_000, () => promotion() !== undefined);
  const sources = () => new Set(query((record) => record.traceId === promotion()?.traceId).map(sourceOf));
  const inRegion = (region: string, ...roles: string[]) => roles.map((role) => `${region} holdfast-${role}`);
  const survivors = [
    ...inRegion("eu-central", "agent", "edge", "fencer"),
    ...inRegion("eu-north", "agent", "edge"),
  ];
  await eventually("the survivors are in the trace", 30_000, () =>
    survivors.every((one) => sources().has(one)),
  );

  await loss.end(AbortSignal.timeout(60_000));
  await eventually("the returned region is in the trace", 60_000, () =>
    inRegion("eu-west", "agent", "edge").every((one) => sources().has(one)),
  );
  for (const record of query(({ traceId }) => traceId === promotion()?.traceId))
    t.diagnostic(`${sourceOf(record)}: ${record.text}`);
});

test("every export was valid OTLP without a secret, and nothing was dropped", async () => {
  assert.deepEqual([first.problems, fallback.problems], [[], []]);
  const secrets = ["hunter2", decodeURIComponent(new URL(regions.world.databaseUrl(1)).password)];
  assert.deepEqual(
    query((record) => secrets.some((secret) => JSON.stringify(record).includes(secret))),
    [],
  );
  const { host, ports } = regions.world.region("eu-central");
  for (const port of [ports.agent, ports.edgeAdmin])
    assert.match(
      await (await fetch(`http://${host}:${port}/metrics`)).text(),
      /^holdfast_(edge_)?logs_dropped_total 0$/m,
    );
});
