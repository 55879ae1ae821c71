/** What a plan reports when the response of Prometheus, or of a proxy in front of it, has no number. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { systemClock } from "../../../src/adapters/adapters.ts";
import { undeclaredReason } from "../../../src/features/plans/decisions/declared.ts";
import { createMeasurements } from "../../../src/features/plans/measurements.ts";
import { seen, topology } from "./decisions/seen.ts";

const responses: Readonly<Record<string, readonly [status: number, body: string, reason: RegExp]>> = {
  login: [401, "Unauthorized", /status 401/],
  proxy: [502, "<html>Bad Gateway</html>", /status 502/],
  page: [200, "<html>Sign in</html>", /status 200/],
  empty: [200, "null", /status 200/],
  range: [200, '{"data":{"resultType":"matrix","result":[{"values":[]}]}}', /matrix/],
};

test("a response without a result is reported with its status, never as a syntax error", async (t) => {
  const server = createServer(({ url = "" }, response) => {
    const [status, body] = responses[url.split("=")[1] ?? ""] ?? [404, ""];
    response.writeHead(status).end(body);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.after(() => server.close().closeAllConnections());
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const steps: object[] = [];
  const options = {
    topology: { ...topology, plans: [{ steps }] },
    region: "west",
    view: () => seen({}),
    parts: { clock: systemClock },
  };
  const measurements = createMeasurements(options as unknown as Parameters<typeof createMeasurements>[0]);
  for (const [query, [, , expected]] of Object.entries(responses)) {
    const condition = {
      kind: "prometheus",
      url: `http://ann:secret@${host}`,
      query,
      atLeast: 1,
      atMost: null,
    } as const;
    assert.equal(measurements.whyNot(condition), undeclaredReason);
    steps.push({ do: { kind: "wait", for: condition } });
    const waiting = measurements.whyNot(condition);
    while (measurements.whyNot(condition) === waiting) await pause(10, undefined, { signal: t.signal });
    assert.match(measurements.whyNot(condition) ?? "", expected);
    assert.doesNotMatch(measurements.whyNot(condition) ?? "", /secret|Unexpected token/);
  }
});
