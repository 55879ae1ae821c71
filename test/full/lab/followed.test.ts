/**
 * One request and one change of primary, traced through three regions: the collector and the logs use the
 * same IDs.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { holdfast } from "../../cli/run.ts";
import { eventuallyFind } from "../../eventually.ts";
import { Collector } from "../../host/collector.ts";
import { PagedRegions } from "../../lab/paging.ts";

let collector: Collector;
let regions: PagedRegions;

before(
  async () => {
    collector = await Collector.start();
    const settings = {
      tracing: { collector: collector.url, share: "0%" },
      metrics: { collector: collector.url, every: "1s" },
    };
    regions = await PagedRegions.start("balanced", AbortSignal.timeout(100_000), settings);
  },
  { timeout: 120_000 },
);

after(async () => {
  await regions?.close();
  collector?.[Symbol.dispose]();
});

type Line = Readonly<Record<string, unknown>>;

function logOf(region: string, role: "agent" | "edge" | "fencer"): readonly Line[] {
  const text = readFileSync(join(regions.world.region(region).dir, "logs", `${role}.log`), "utf8");
  return text
    .split("\n")
    .filter((line) => line.startsWith("{"))
    .map((line) => JSON.parse(line) as Line);
}

test("a request served by another region is found by its ID, with its region and version", async () => {
  const { edgeHost, ports, name } = regions.world.region("eu-north");
  const traceId = "0af7651916cd43dd8448eb211c80319c";
  const headers = { traceparent: `00-${traceId}-b7ad6b7169203331-01`, "x-request-id": "request-0001" };
  const answer = await fetch(`http://${edgeHost}:${ports.edge}/orders?limit=1`, { headers });
  assert.equal(answer.status, 200, await answer.text());
  const span = await eventuallyFind("its span", 30_000, () =>
    collector.spans.find((one) => one.traceId === traceId),
  );
  assert.equal(span.attributes["holdfast.request_id"], "request-0001");
  assert.notEqual(span.attributes["holdfast.answered_by"], name);
  assert.equal(span.resource["holdfast.region"], name);
  assert.match(String(span.resource["service.version"]), /^\d+\.\d+/);
});

test("a change of primary is one trace of three regions, and the logs of their agents, fencers and edges have its id", async () => {
  const [from = "", to = "", witness = ""] = regions.world.layout.regions.map(({ name }) => name);
  const order = ["switchover", "--to", to, "--reason", "a test", "--state", regions.world.ownStateFile];
  const run = await holdfast(order, { timeoutMs: 60_000 });
  assert.equal(run.code, 0, `${run.stdout}${run.stderr}`);
  const root = await eventuallyFind("the trace begins", 30_000, () =>
    collector.spans.find(({ name, parentSpanId }) => parentSpanId === undefined && /switchover/.test(name)),
  );
  const { traceId } = root;
  await eventuallyFind("spans of three regions", 30_000, () => {
    const seen = collector.spans.filter((span) => span.traceId === traceId);
    return new Set(seen.map(({ resource }) => resource["holdfast.region"])).size === 3 ? seen : undefined;
  });
  const places = [
    ...[from, to, witness].flatMap((region) => [[region, "agent"] as const, [region, "edge"] as const]),
    [to, "fencer"] as const,
  ];
  for (const [region, role] of places) {
    const line = await eventuallyFind(`${role} of ${region} logs it`, 30_000, () =>
      logOf(region, role).find(({ trace_id }) => trace_id === traceId),
    );
    assert.deepEqual([line["holdfast.region"], line["service.name"]], [region, `holdfast-${role}`]);
  }
});

test("a collector gets the metrics of agents and edges by the names of /metrics", async () => {
  const { host, ports } = regions.world.region("eu-west");
  for (const [role, port] of [["agent", ports.agent] as const, ["edge", ports.edgeAdmin] as const]) {
    const shown = await (await fetch(`http://${host}:${port}/metrics`)).text();
    const names = [...shown.matchAll(/^# TYPE (\S+) .*\n(?!#|$)/gm)].map(([, name]) => name);
    assert.ok(names.length > 10, shown);
    const isThere = (name: string | undefined) =>
      collector.metrics.some(
        (metric) =>
          metric.name === name &&
          metric.resource["service.name"] === `holdfast-${role}` &&
          metric.resource["holdfast.region"] === "eu-west",
      );
    await eventuallyFind(`all of ${names.join(", ")}`, 30_000, () =>
      names.every(isThere) ? true : undefined,
    );
  }
  assert.deepEqual(collector.problems, []);
});
