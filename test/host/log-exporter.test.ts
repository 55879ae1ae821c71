/** Log records as a collector gets them, and what happens to them when collectors fail. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { LogSettings } from "../../src/core/model/primitives/log-settings.ts";
import { failoverFields } from "../../src/host/telemetry/failover-trace.ts";
import { LogExporter } from "../../src/host/telemetry/log-exporter.ts";
import { until } from "../edge/parts/edges.ts";
import { startOrigin } from "../edge/parts/origins.ts";
import { Collector } from "./collector.ts";

const resource = { "service.name": "holdfast-agent", "holdfast.region": "west" };

function startExporter(settings: Omit<LogSettings, "share">) {
  const seen = { dropped: 0, reports: [] as (readonly [level: string, text: string])[] };
  const exporter = new LogExporter({
    onDropped(count) {
      seen.dropped += count;
    },
    report: (level, text) => seen.reports.push([level, text]),
  });
  exporter.configure({ ...settings, share: 0 }, resource);
  return {
    exporter,
    seen,
    log: (text: string) => exporter.push({ level: "info", text }),
    [Symbol.dispose]: () => exporter.configure(undefined, resource),
  };
}

const textsAt = ({ logs }: Collector) => logs.map(({ text }) => text);

test("a line becomes a record with its time, severity, trace and typed attributes", async () => {
  using collector = await Collector.start();
  using sender = startExporter({ collector: `${collector.url}/v1/logs` });
  const ids = failoverFields("shop", "orders-db", 2);
  const more = { tookMs: 1.5, isLate: true, hosts: ["a"], none: null, leftMs: Number.POSITIVE_INFINITY };
  const fields = { ...ids, ...more, error: new Error("no space"), "holdfast.region": "a host" };
  sender.exporter.push({ at: 1000, level: "warn", text: "promoted", fields });
  await sender.exporter.flush(30_000);
  const [record] = collector.logs;
  assert.deepEqual(
    [record?.at, record?.severityText, record?.text, record?.traceId, record?.spanId, record?.resource],
    [1000, "WARN", "promoted", ids.trace_id, ids.span_id, resource],
  );
  assert.deepEqual(record?.attributes, {
    "holdfast.data_store": "orders-db",
    "holdfast.epoch": 2,
    "holdfast.took_ms": 1.5,
    "holdfast.is_late": true,
    "holdfast.hosts": '["a"]',
    "holdfast.left_ms": "Infinity",
    "holdfast.error": "no space",
  });
  assert.deepEqual(collector.problems, []);
});

test("no secret or SQL value is exported, in a text or in a field", async () => {
  using collector = await Collector.start();
  using sender = startExporter({ collector: collector.url });
  const texts = [
    "cannot reach postgres://app:hunter2@db:5432/orders",
    "cannot reach https://user:a@hunter2@logs.example.com/",
    "POST https://example.com/hook?key=hunter2 failed",
    "host=db password=hunter2 user=app",
    "host=db password='a \\' hunter2' user=app",
    "PGPASSWORD=hunter2 psql",
    '{"apiKey":"a hunter2"}',
    "alter role app password 'a hunter2'",
    "Authorization: Bearer hunter2hunter2",
    "Cookie: a=b; session=hunter2",
    'invalid value for parameter "app.user": "a" hunter2"',
    "Key (email)=(hunter2) already exists",
    "Failing row contains (1, hunter2)",
    "portal with parameters: $1 = 'hunter2'",
  ];
  for (const text of texts)
    sender.exporter.push({ level: "info", text, fields: { a: text, b: { c: [text] } } });
  sender.exporter.push({
    level: "info",
    text: "",
    fields: { adminToken: "hunter2", b: { cookies: ["hunter2"] } },
  });
  const harmless = 'the token is too old: "holdfast status" shows http://10.1.0.7:7400/v1/status';
  sender.log(harmless);
  await sender.exporter.flush(30_000);
  assert.equal(collector.logs.length, texts.length + 2);
  assert.deepEqual(
    collector.logs.filter((record) => JSON.stringify(record).includes("hunter2")),
    [],
  );
  assert.equal(collector.logs.at(-1)?.text, harmless);
});

for (const fault of ["silent", 503, 401] as const)
  test(`records go to the fallback while the first collector is ${fault}, and to the first again when the fallback fails`, async () => {
    using first = await Collector.start();
    using fallback = await Collector.start();
    using sender = startExporter({
      collector: first.url.replace("//", "//me:hunter2@"),
      fallback: fallback.url,
    });
    first.fault = fault;
    sender.log("a");
    await sender.exporter.flush(30_000);
    first.fault = null;
    // EXPORT-3
    sender.log("b");
    await sender.exporter.flush(30_000);
    fallback.fault = 503;
    sender.log("c");
    await sender.exporter.flush(30_000);
    assert.deepEqual([textsAt(first), textsAt(fallback), sender.seen.dropped], [["c"], ["a", "b"], 0]);
    assert.deepEqual(
      sender.seen.reports.map(([level, text]) => [level, text.includes(first.url)]),
      [
        ["warn", true],
        ["warn", false],
        ["info", true],
      ],
    );
  });

test("an outage of the collector keeps the oldest records, in order, and counts the others (EXPORT-2)", async () => {
  using collector = await Collector.start();
  using sender = startExporter({ collector: collector.url });
  collector.fault = 503;
  const total = 1500;
  for (let number = 0; number < total; number++) sender.log(`${number} `.padEnd(8000, "x"));
  await sender.exporter.flush(30_000);
  assert.equal(sender.exporter.isEmpty, false);
  collector.fault = null;
  await until(() => sender.exporter.isEmpty, "the queue is sent");
  assert.ok(0 < sender.seen.dropped);
  assert.deepEqual(
    textsAt(collector).map((text) => Number.parseInt(text, 10)),
    Array.from({ length: total - sender.seen.dropped }, (_, number) => number),
  );
});

test("records that a collector refuses, as a whole or in part, are counted and not sent again", async () => {
  const responses = [
    [400, ""],
    [200, '{"partialSuccess":{"rejectedLogRecords":"2"}}'],
  ] as const;
  let requests = 0;
  await using collector = await startOrigin((request, response) => {
    const [status, body] = responses[requests++] ?? [500, ""];
    request.resume().once("end", () => response.writeHead(status).end(body));
  });
  using sender = startExporter({ collector: `http://127.0.0.1:${collector.port}` });
  for (const dropped of [3, 5]) {
    for (const text of ["a", "b", "c"]) sender.log(text);
    await sender.exporter.flush(30_000);
    assert.equal(sender.seen.dropped, dropped);
  }
  assert.equal(requests, 2);
});

test("records wait for a malformed address to be corrected", async () => {
  using collector = await Collector.start();
  using sender = startExporter({ collector: "http://127.0.0.1:99999" });
  sender.log("a");
  await sender.exporter.flush(30_000);
  sender.exporter.configure({ collector: collector.url, share: 0 }, resource);
  await sender.exporter.flush(30_000);
  assert.deepEqual([textsAt(collector), sender.seen.reports.length], [["a"], 1]);
});
