/** Collectors that work, but are slow, limit the size of a request, or reject an empty one. */
import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { ExportQueue } from "../../src/host/telemetry/export-queue.ts";
import { until } from "../edge/parts/edges.ts";
import { startOrigin } from "../edge/parts/origins.ts";

/** Stores the items of a request if `statusFor` returns 200. */
async function startCollector(statusFor: (body: string) => number | Promise<number>, reason = "") {
  const items: string[] = [];
  const origin = await startOrigin((request, response) => {
    const respond = async (body: string) => {
      const status = await statusFor(body);
      if (status === 200) items.push(...(JSON.parse(body) as string[]));
      response.writeHead(status).end(status === 200 ? "" : reason);
    };
    text(request).then(respond, () => undefined);
  });
  return {
    items,
    url: `http://127.0.0.1:${origin.port}`,
    [Symbol.asyncDispose]: () => origin[Symbol.asyncDispose](),
  };
}

function startQueue(urls: readonly string[], timing: object = {}) {
  const seen = { dropped: 0, reasons: [] as string[] };
  const queue = new ExportQueue({
    path: "/v1/logs",
    envelope: (items) => `[${items}]`,
    pauseMs: 5,
    retries: true,
    onDropped(count) {
      seen.dropped += count;
    },
    onHealth: (_, because) => seen.reasons.push(because),
    ...timing,
  });
  queue.sendTo(urls);
  return {
    queue,
    seen,
    push: (item: string) => queue.push(JSON.stringify(item)),
    [Symbol.dispose]: () => queue.sendTo([]),
  };
}

test("a backlog passes a proxy that limits requests to 1 MiB, as nginx does (EXPORT-4)", async () => {
  await using collector = await startCollector((body) => (2 ** 20 < body.length ? 413 : 200));
  using sender = startQueue([collector.url]);
  const items = Array.from({ length: 1500 }, (_, number) => String(number).padEnd(1000, "x"));
  for (const item of items) sender.push(item);
  await sender.queue.flush(30_000);
  assert.deepEqual([collector.items.length, sender.seen], [items.length, { dropped: 0, reasons: [] }]);
  assert.deepEqual(collector.items, items);
});

test("an item that is too large by itself is dropped alone (EXPORT-4)", async () => {
  await using collector = await startCollector((body) => (100 < body.length ? 413 : 200));
  using sender = startQueue([collector.url]);
  for (const item of ["a", "x".repeat(200), "b"]) sender.push(item);
  await sender.queue.flush(30_000);
  assert.deepEqual([collector.items, sender.seen.dropped], [["a", "b"], 1]);
});

test("a collector that is slower than the timeout gets later items too (EXPORT-4)", async () => {
  await using collector = await startCollector(() => delay(400, 200));
  using sender = startQueue([collector.url], { timeoutMs: 300 });
  for (const item of ["a", "b"]) {
    sender.push(item);
    await until(() => sender.queue.isEmpty, `${item} is acknowledged`);
  }
  assert.deepEqual([[...new Set(collector.items)], sender.seen.dropped], [["a", "b"], 0]);
});

test("exports switch back from the fallback to a recovered collector, even if it rejects empty requests as Loki does (EXPORT-3)", async () => {
  let isDown = true;
  await using first = await startCollector((body) => (isDown ? 503 : body === "[]" ? 422 : 200));
  await using fallback = await startCollector(() => 200);
  using sender = startQueue([first.url, fallback.url], { probeEveryMs: 20 });
  sender.push("a");
  await sender.queue.flush(30_000);
  isDown = false;
  await until(() => {
    sender.push("b");
    return 0 < first.items.length;
  }, "the first collector gets items");
  assert.deepEqual([fallback.items[0], sender.seen.dropped], ["a", 0]);
});

test("the report of a refusal has the collector's reason", async () => {
  await using collector = await startCollector(() => 401, "no org id\n");
  using sender = startQueue([collector.url]);
  sender.push("a");
  await sender.queue.flush(30_000);
  assert.deepEqual(sender.seen, { dropped: 1, reasons: ["status 401: no org id"] });
});
