/** Combined signals abort with their sources, and leak no memory in a long-lived source. @own-process */
import assert from "node:assert/strict";
import { test } from "node:test";
import { anySignal } from "../../src/host/any-signal.ts";

test("a combined signal aborts with its source's reason, whether it was created before or after the source aborted", () => {
  const source = new AbortController();
  const combine = () => anySignal([new AbortController().signal, source.signal]);
  const signals = Array.from({ length: 200 }, combine);
  assert.ok(signals.every(({ aborted }) => !aborted));
  source.abort("stopped");
  assert.deepEqual([...new Set([...signals, combine()].map(({ reason }) => reason))], ["stopped"]);
});

test("aborting one combined signal does not abort others that share a source with it", () => {
  const shared = new AbortController().signal;
  const own = Array.from({ length: 100 }, () => new AbortController());
  const signals = own.map(({ signal }) => anySignal([shared, signal]));
  own[70]?.abort();
  assert.deepEqual(
    signals.flatMap(({ aborted }, index) => (aborted ? index : [])),
    [70],
  );
});

test("no signal is given to AbortSignal.any 100 times, although one source is combined 1,000 times", (t) => {
  const any = t.mock.method(AbortSignal, "any");
  const { signal } = new AbortController();
  for (let count = 0; count < 1000; count++) anySignal([signal]);
  const uses = Map.groupBy(any.mock.calls, (call) => call.arguments[0]?.[0]);
  assert.equal(any.mock.callCount(), 1000);
  assert.ok([...uses.values()].every((calls) => calls.length < 100));
});
