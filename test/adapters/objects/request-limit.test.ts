/** The bound on the requests in flight to a bucket. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { BucketObjects } from "../../../src/adapters/objects/bucket.ts";
import { RequestLimit } from "../../../src/adapters/objects/request-limit.ts";
import { startFakeS3 } from "./fake-s3.ts";

const never = () => new AbortController().signal;

test("200 reads at once use at most 32 connections", async () => {
  const connections = new Set<unknown>();
  using s3 = await startFakeS3({ intercept: ({ socket }) => void connections.add(socket) });
  s3.objects.set("db/a", Buffer.from("content"));
  const bucket = new BucketObjects(s3.bucket, "db");
  const contents = await Promise.all(Array.from({ length: 200 }, () => bucket.get("a", never())));
  assert.deepEqual(new Set(contents.map(String)), new Set(["content"]));
  assert.ok(connections.size <= 32, `${connections.size} connections`);
});

test("a queued request is cancelled at once, and cancelled and failed requests release their slots", async () => {
  const limit = new RequestLimit(1);
  const [running, waiting] = [new AbortController(), new AbortController()];
  const first = limit.run(
    () => new Promise((_, reject) => running.signal.addEventListener("abort", reject)),
    never(),
  );
  const second = limit.run(async () => assert.fail("it was started"), waiting.signal);
  const third = limit.run(async () => 3, never());
  waiting.abort();
  await assert.rejects(second, { name: "AbortError" });
  running.abort();
  await assert.rejects(first);
  assert.deepEqual([await third, await limit.run(async () => 4, never())], [3, 4]);
});
