/** Spans of requests as a collector gets them: between the client's and the service's, across regions. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { edgeConfig, folder, startHere, until } from "../parts/edges.ts";
import { readAll, startOrigin } from "../parts/origins.ts";
import { service, signed, table, target } from "../parts/tables.ts";

interface Sent {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId?: string;
  readonly attributes: readonly { readonly key: string; readonly value: Readonly<Record<string, string>> }[];
}

test("a sampled request gets one span, a child of the client's and the parent of the service's", async () => {
  using state = folder();
  const spans: Sent[] = [];
  await using collector = await startOrigin(async (request, response) => {
    const { resourceSpans } = JSON.parse(await readAll(request)) as {
      readonly resourceSpans: readonly {
        readonly scopeSpans: readonly { readonly spans: readonly Sent[] }[];
      }[];
    };
    spans.push(...resourceSpans.flatMap(({ scopeSpans }) => scopeSpans.flatMap((scope) => scope.spans)));
    response.end("{}");
  });
  await using central = await startOrigin((request, response) =>
    response.end(String(request.headers.traceparent)),
  );
  const tracing = { collector: `http://127.0.0.1:${collector.port}`, share: 0 };
  await using edge = await startHere({ ...edgeConfig(state.path), tracing });
  await edge.apply(signed(table(3, { services: { orders: service([target("central", central.port)]) } })));

  const traceId = "0af7651916cd43dd8448eb211c80319c";
  const ask = async (flags: string) =>
    (
      await fetch(`${edge.http}/1`, { headers: { traceparent: `00-${traceId}-b7ad6b7169203331-${flags}` } })
    ).text();
  const reported = await ask("01");
  assert.equal(await ask("00"), `00-${traceId}-b7ad6b7169203331-00`);
  await until(() => spans.length > 0, "the collector has a span");
  assert.equal(spans.length, 1);
  const [span] = spans;
  assert.deepEqual([span?.traceId, span?.parentSpanId], [traceId, "b7ad6b7169203331"]);
  assert.equal(reported, `00-${traceId}-${span?.spanId}-01`);
  const attributes = Object.fromEntries(
    (span?.attributes ?? []).map(({ key, value }) => [key, Object.values(value)[0]]),
  );
  assert.deepEqual(
    [
      attributes["holdfast.answered_by"],
      attributes["http.response.status_code"],
      attributes["holdfast.generation"],
    ],
    ["central", "200", "3"],
  );
});

test("an unreachable collector fails no request", async () => {
  using state = folder();
  await using west = await startOrigin((_request, response) => response.end("west"));
  await using edge = await startHere({
    ...edgeConfig(state.path),
    tracing: { collector: "http://127.0.0.1:1", share: 1 },
  });
  await edge.apply(signed(table(1, { services: { orders: service([target("west", west.port)]) } })));
  for (let request = 0; request < 20; request++) assert.equal(await (await fetch(edge.http)).text(), "west");
  await until(
    async () => /^holdfast_edge_spans_dropped 20$/m.test(await edge.metrics()),
    "all spans are dropped",
  );
});
