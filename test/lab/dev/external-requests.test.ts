/** External requests are read from the access log of the front edge. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { monotonicNow } from "../../../src/host/monotonic.ts";
import { externalRequestsSince } from "../../../src/lab/dev/external-requests.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

test("browser requests count, but the drill's own requests and earlier ones do not", (t) => {
  const folder = temporaryDirectory(t);
  const [now, clock] = [Date.now(), monotonicNow()];
  const line = (more: object) =>
    JSON.stringify({
      time: new Date(now).toISOString(),
      client: "127.0.0.1",
      method: "GET",
      path: "/todos/17",
      status: 502,
      region: "eu-west",
      heldMs: 30,
      durationMs: 40,
      outcome: "refused",
      code: "HOLDFAST_OUTCOME_UNKNOWN",
      ...more,
    });
  const file = join(folder, "access.jsonl");
  const lines = [
    line({}),
    line({ client: "127.0.0.9" }),
    line({ outcome: "gone" }),
    line({ time: new Date(now - 60_000).toISOString() }),
  ];
  writeFileSync(file, `${lines.join("\n")}\n`);
  const [only, ...others] = externalRequestsSince(file, clock - 10_000);
  assert.deepEqual(others, []);
  assert.deepEqual(
    [only?.route, only?.status, only?.ms, only?.code],
    ["GET /todos/:id", 502, 40, "HOLDFAST_OUTCOME_UNKNOWN"],
  );
  assert.ok(Math.abs((only?.at ?? 0) - (clock - 40)) < 1000);
});
