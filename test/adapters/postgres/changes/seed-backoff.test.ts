/** Tests the backoff between failed attempts to seed a member. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeedBackoff } from "../../../../src/adapters/postgres/changes/seed-backoff.ts";

const upstream = { member: "pg-a", address: { host: "10.0.0.1", port: 5432 }, epoch: 3 };
const never = new AbortController().signal;

test("a seed that always fails backs off exponentially, and reports the cause while it waits", async () => {
  let now = 0;
  let copies = 0;
  const pace = new SeedBackoff(() => now);
  const fail = async () => {
    copies += 1;
    now += 1000;
    throw new Error("no room");
  };
  for (; now < 3_600_000; now += 1000) await assert.rejects(pace.run(upstream, never, fail), /no room/);
  // 5, 10, 20, ... 320 s apart, then every ten minutes.
  assert.equal(copies, 12);
  await assert.rejects(
    pace.run(upstream, never, fail),
    /failed 12 times \(no room\); the next attempt starts in \d+ s/,
  );
  const copy = async () => "whole";
  assert.equal(
    await pace.run({ ...upstream, epoch: 4 }, never, copy),
    "whole",
    "another primary is another chance",
  );
});

test("the pause is as long as the failed seed took, and a cancelled seed causes none", async () => {
  let now = 0;
  const pace = new SeedBackoff(() => now);
  const fail = (tookMs: number) => async () => {
    now += tookMs;
    throw new Error("cut off");
  };
  await assert.rejects(pace.run(upstream, AbortSignal.abort(), fail(1000)), /cut off/);
  await assert.rejects(pace.run(upstream, never, fail(120_000)), /^Error: cut off/);
  await assert.rejects(pace.run(upstream, never, fail(0)), /next attempt starts in 120 s/);
  pace.reset();
  await assert.rejects(pace.run(upstream, never, fail(0)), /^Error: cut off/);
});
