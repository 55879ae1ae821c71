/** A client's bytes while the primary's region misses probes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DeferredInput } from "../../../src/edge/sql/proxy/deferred-input.ts";
import { until } from "../parts/edges.ts";

test("SESSIONMOVE-5: deferred bytes are forwarded once and in order, although their buffer is reused", async () => {
  let [shouldWait, forwarded] = [false, ""];
  const input = new DeferredInput(
    () => shouldWait,
    (bytes) => {
      forwarded += bytes.toString();
    },
  );
  const shared = Buffer.alloc(1);
  for (const letter of "abc") {
    shouldWait = letter === "b";
    input.add(shared.fill(letter));
  }
  assert.equal(forwarded, "a");
  await until(() => forwarded !== "a", "the wait ends");
  input.flush();
  assert.equal(forwarded, "abc");
});
