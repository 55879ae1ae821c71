/** A hosted collector, which wants an API key and limits its clients' rate. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { ExportQueue } from "../../../src/host/telemetry/export-queue.ts";

test("EXPORT-5: a collector gets its API key, and no request during the pause that it asks for", async (t) => {
  const keys: unknown[] = [];
  const server = createServer((request, response) => {
    keys.push(request.headers["api-key"]);
    response.writeHead(429, { "retry-after": "30", connection: "close" }).end();
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  process.env.OTEL_EXPORTER_OTLP_HEADERS = "tenant=shop, Api-Key=made%20up==";
  const queue = new ExportQueue({
    path: "/v1/logs",
    envelope: String,
    pauseMs: 0,
    retries: true,
    onDropped() {},
  });
  t.after(() => {
    delete process.env.OTEL_EXPORTER_OTLP_HEADERS;
    queue.sendTo([]);
    server.close();
  });
  queue.sendTo([`http://127.0.0.1:${(server.address() as AddressInfo).port}`]);
  queue.push("{}");
  await queue.flush(5000);
  await queue.flush(5000);
  assert.deepEqual([keys, queue.unsent], [["made up=="], ["{}"]]);
});
