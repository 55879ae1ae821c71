/** The requests that an edge exports as log records, and the version of the service in records, spans and outcomes. @own-process */
import assert from "node:assert/strict";
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { EdgeReading } from "../../../src/core/model/review/outcomes.ts";
import { Collector } from "../../host/collector.ts";
import { edgeConfig, folder, startHere, startProcess, type TestEdge, until } from "../parts/edges.ts";
import { startOrigin } from "../parts/origins.ts";
import { adminToken, patient, service, signed, table, target } from "../parts/tables.ts";

const traceId = "0af7651916cd43dd8448eb211c80319c";

const requestsAt = ({ logs }: Collector) =>
  logs.filter(({ attributes }) => "holdfast.request_id" in attributes);

async function get(edge: TestEdge, path: string, id: string, more: object = {}): Promise<number> {
  const response = await fetch(`${edge.http}${path}`, { headers: { "x-request-id": id, ...more } });
  await response.text();
  return response.status;
}

const startService = () =>
  startOrigin((request, response) => {
    response
      .writeHead(request.url?.startsWith("/fail") ? 500 : 200, { "set-cookie": "session=hunter2" })
      .end("ok");
  });

test("failed, retried and traced requests are exported without their secrets, and ordinary ones are not (RECORD-1, RECORD-2)", async () => {
  using state = folder();
  using collector = await Collector.start();
  await using west = await startOrigin((request, response) => {
    response.writeHead(request.url?.startsWith("/retry") ? 502 : request.url === "/fail" ? 500 : 200).end();
  });
  await using central = await startService();
  const settings = { collector: collector.url, share: 0 };
  await using edge = await startHere(edgeConfig(state.path, { logs: settings, tracing: settings }));
  const targets = [target("west", west.port), target("central", central.port)];
  const orders = service(targets, { rules: patient, versions: { west: "2.0", central: "1.9" } });
  await edge.apply(signed(table(3, { services: { orders } })));

  await get(edge, "/", "ordinary-1");
  await get(edge, "/", "traced-01", { traceparent: `00-${traceId}-b7ad6b7169203331-01` });
  const secrets = { cookie: "session=hunter2", authorization: "Bearer hunter2" };
  assert.equal(await get(edge, "/retry;jsessionid=hunter2?token=hunter2", "retried-1", secrets), 200);
  assert.equal(await get(edge, "/fail", "failed-01"), 500);
  await until(() => requestsAt(collector).length === 3 && collector.spans.length === 1, "all have arrived");

  const [traced, retried, failed] = requestsAt(collector);
  assert.deepEqual(
    [
      traced?.severityText,
      traced?.traceId,
      traced?.spanId,
      collector.spans[0]?.attributes["holdfast.service_version"],
    ],
    ["INFO", traceId, collector.spans[0]?.spanId, "2.0"],
  );
  const {
    "holdfast.duration_ms": durationMs,
    "holdfast.class": _,
    ...attributes
  } = retried?.attributes ?? {};
  assert.ok(0 < Number(durationMs));
  assert.deepEqual(attributes, {
    "holdfast.request_id": "retried-1",
    "holdfast.entry_region": "west",
    "http.request.method": "GET",
    "url.scheme": "http",
    "server.address": new URL(edge.http).host,
    "url.path": "/retry",
    "client.address": "127.0.0.1",
    "http.response.status_code": 200,
    "http.response.body.size": 2,
    "holdfast.service": "orders",
    "holdfast.service_version": "1.9",
    "holdfast.answered_by": "central",
    "holdfast.outcome": "retried",
    "holdfast.tried_regions": "west,central",
    "holdfast.epoch": 1,
    "holdfast.generation": 3,
    "holdfast.tries": 2,
    "holdfast.held_ms": 0,
  });
  assert.deepEqual([failed?.severityText, failed?.attributes["error.type"]], ["ERROR", "500"]);
  assert.doesNotMatch(JSON.stringify(collector.logs), /hunter2/);
  assert.deepEqual(collector.problems, []);
});

test("the access log and the outcomes name the version of a canary, and the declared one after a rollback", async () => {
  using state = folder();
  await using stable = await startService();
  await using canary = await startService();
  const file = join(state.path, "access.log");
  await using edge = await startHere(
    edgeConfig(state.path, { accessLog: { file, query: false, bufferMaxBytes: 2 ** 20 } }),
  );
  const more = { rules: patient, versions: { west: "2.0" } };
  const released = service([{ ...target("west", canary.port), version: "2.1" }], more);
  await edge.apply(signed(table(1, { services: { orders: released } })));
  await get(edge, "/", "request-1");
  await get(edge, "/fail", "request-2");
  await edge.apply(signed(table(2, { services: { orders: service([target("west", stable.port)], more) } })));
  await get(edge, "/", "request-3");

  const versions = () =>
    [...readFileSync(file, "utf8").matchAll(/"version":"(.*?)"/g)].map(([, version]) => version);
  await until(() => versions().length === 3, "the lines are written");
  assert.deepEqual(versions(), ["2.1", "2.1", "2.0"]);
  const response = await fetch(`${edge.admin}/v1/outcomes`, {
    headers: { authorization: `Bearer ${adminToken}` },
  });
  const { counters } = (await response.json()) as EdgeReading;
  assert.deepEqual(counters[0]?.versions, {
    "2.1": { served: 1, failed: 1 },
    "2.0": { served: 1, failed: 0 },
  });
});

test("requests are served while the collector is silent, and refused records are counted (EXPORT-1)", async () => {
  using state = folder();
  using collector = await Collector.start();
  await using west = await startService();
  await using edge = await startHere(
    edgeConfig(state.path, { logs: { collector: collector.url, share: 1 } }),
  );
  await edge.apply(
    signed(table(1, { services: { orders: service([target("west", west.port)], { rules: patient }) } })),
  );
  const dropped = async () =>
    Number(/^holdfast_edge_logs_dropped_total (\d+)$/m.exec(await edge.metrics())?.[1]);
  assert.equal(await dropped(), 0);
  collector.fault = 400;
  for (let count = 0; count < 20; count++) assert.equal(await get(edge, "/", "request-1"), 200);
  await until(async () => 20 <= (await dropped()), "the records are counted");
  collector.fault = "silent";
  for (let count = 0; count < 20; count++) assert.equal(await get(edge, "/", "request-2"), 200);
});

test("a running edge with workers starts to export its events and all requests when its file changes", async () => {
  using state = folder();
  using collector = await Collector.start();
  await using west = await startService();
  const config = edgeConfig(state.path, { processes: 2 });
  await using edge = await startProcess(config);
  await edge.apply(
    signed(table(1, { services: { orders: service([target("west", west.port)], { rules: patient }) } })),
  );
  const logs = { collector: collector.url, share: 1, include: ["query"] };
  writeFileSync(join(state.path, "next.json"), JSON.stringify({ ...config, logs }));
  renameSync(join(state.path, "next.json"), join(state.path, "edge.json"));
  await until(async () => {
    await get(edge, '/a?b="c"', "request-1");
    return 0 < requestsAt(collector).length;
  }, "a request is exported");
  assert.equal(requestsAt(collector)[0]?.attributes["url.query"], "b=%22c%22");

  writeFileSync(join(state.path, "edge.json"), "{");
  const isRefusal = ({ attributes }: Collector["logs"][number]) =>
    attributes["event.name"] === "configuration-refused";
  await until(() => collector.logs.some(isRefusal), "the event is exported");
  assert.equal(collector.logs.find(isRefusal)?.resource["service.instance.id"], "edge-west");
});
