/** The bucket adapter against stores that differ from Amazon S3, and through outages. */
import assert from "node:assert/strict";
import type { IncomingMessage } from "node:http";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { BucketObjects } from "../../../src/adapters/objects/bucket.ts";
import { longJobOutagePolicy } from "../../../src/adapters/objects/open.ts";
import { PackedObjects } from "../../../src/adapters/objects/packed.ts";
import { keepsItsPromises } from "./contract.ts";
import { s3Error, startFakeS3 } from "./fake-s3.ts";
import { MemoryObjects } from "./memory-objects.ts";

const signal = new AbortController().signal;
const refused = { code: "HOLDFAST_ARCHIVE_PLACE" };
const content = Buffer.from("content");

/** As users report Backblaze B2. */
function withoutNewHeaders({ headers }: IncomingMessage) {
  if (headers["if-none-match"]) return s3Error(501, "NotImplemented");
  return headers["x-amz-checksum-sha256"] ? s3Error(400, "InvalidArgument") : undefined;
}

/** Google Cloud Storage documents the header only for reads. */
function withConditionsOnlyForReads({ method, headers }: IncomingMessage) {
  return method === "PUT" && headers["if-none-match"] ? s3Error(400, "InvalidArgument") : undefined;
}

function withObjectLock({ method, headers }: IncomingMessage) {
  return method === "PUT" && !headers["content-md5"] ? s3Error(400, "InvalidRequest") : undefined;
}

for (const [name, quirks, replaces] of [
  ["behaves like Amazon S3", {}, false],
  ["refuses conditional writes and checksum headers", { intercept: withoutNewHeaders }, true],
  ["calls a conditional write invalid", { intercept: withConditionsOnlyForReads }, true],
  ["ignores conditional writes", { ignoresConditions: true }, true],
  ["requires Content-MD5", { intercept: withObjectLock }, false],
  ["knows only the first version of listings", { listing: "v1" }, false],
] as const)
  test(`a store that ${name} keeps the contract, and lists every page`, async () => {
    using s3 = await startFakeS3(quirks);
    const place = new BucketObjects(s3.bucket, "db");
    await keepsItsPromises(new PackedObjects(place));
    assert.equal(await place.replaces(signal), replaces);
    const names = ["1", "2", "3", "4", "5"].map((one) => `wal/${one}`);
    for (const one of names) await place.put(one, content, signal);
    s3.objects.set("db/wal/", Buffer.alloc(0));
    const listed = async (after?: string) => (await place.list("wal/", signal, after)).map((one) => one.name);
    assert.deepEqual(await listed(), names);
    assert.deepEqual(await listed("wal/3"), names.slice(3));
  });

test("a store that requires the bucket in the host name keeps the contract with virtual-hosted addressing", async (t) => {
  using s3 = await startFakeS3({
    intercept: ({ headers }) =>
      headers.host === "archive.s3.test" ? undefined : s3Error(403, "SecondLevelDomainForbidden"),
  });
  // The fake is the proxy too, so the name is never resolved.
  t.mock.property(process, "env", { http_proxy: s3.bucket.endpoint });
  const bucket = { ...s3.bucket, endpoint: "http://s3.test" };
  await assert.rejects(new BucketObjects(bucket, "db").list("", signal), /addressing: virtual-hosted/);
  await keepsItsPromises(
    new PackedObjects(new BucketObjects({ ...bucket, addressing: "virtual-hosted" }, "db")),
  );
  assert.ok(s3.objects.has("db/a/timeline.json"));
});

test("write-only credentials can upload to a store that lacks conditional writes", async () => {
  using s3 = await startFakeS3({
    intercept: (request) =>
      request.method === "PUT" ? withoutNewHeaders(request) : s3Error(403, "AccessDenied"),
  });
  const place = new BucketObjects(s3.bucket, "db");
  assert.equal(await place.isWriteOnly(signal), true);
  assert.equal(await place.put("wal/1", content, signal), "stored");
  assert.deepEqual(s3.objects.get("db/wal/1"), content);
});

for (const [rule, refusalMs, refusal] of [
  ["a retention policy", Number.POSITIVE_INFINITY, s3Error(403, "RetentionPolicyNotMet")],
  ["one write a second to a name", 1000, s3Error(429, "SlowDown")],
] as const)
  test(`an upload can be repeated at a store like Google's, which ignores conditions and has ${rule}`, async () => {
    const writtenAt = new Map<string, number>();
    using s3 = await startFakeS3({
      ignoresConditions: true,
      intercept({ method, url = "" }) {
        if (method !== "PUT") return undefined;
        const last = writtenAt.get(url);
        if (last !== undefined && performance.now() < last + refusalMs) return refusal;
        return void writtenAt.set(url, performance.now());
      },
    });
    const place = new BucketObjects(s3.bucket, "db");
    const put = (bytes: Buffer) => place.put("wal/1", bytes, signal);
    assert.deepEqual(
      [await put(content), await put(content), await put(Buffer.from("other"))],
      ["stored", "there", "differs"],
    );
  });

test("a 403 means that an object is absent only if the listing agrees", async () => {
  using s3 = await startFakeS3({
    intercept: ({ url = "" }) => (url.includes("list-type") ? undefined : s3Error(403, "AccessDenied")),
  });
  s3.objects.set("db/wal/10", content);
  const place = new BucketObjects(s3.bucket, "db");
  assert.equal(await place.get("wal/1", signal), null);
  await assert.rejects(place.get("wal/10", signal), refused);
});

test("a listing that cannot be continued, or that lists buckets, is an error", async () => {
  using s3 = await startFakeS3({ listing: "stuck" });
  for (const key of ["db/a", "db/b", "db/c"]) s3.objects.set(key, content);
  const place = new BucketObjects(s3.bucket, "db");
  await assert.rejects(place.list("", signal), refused);
  s3.quirks.intercept = () => [200, "<ListAllMyBucketsResult></ListAllMyBucketsResult>"];
  await assert.rejects(place.list("", signal), refused);
});

test("a long job retries transient errors for ten minutes, and gives up on a longer outage", async () => {
  using s3 = await startFakeS3();
  let pausedMs = 0;
  const place = new BucketObjects(s3.bucket, "db", {
    ...longJobOutagePolicy,
    pause: async (ms) => (pausedMs += ms),
  });
  const fail = (forMs: number, status: number, code: string) => {
    pausedMs = 0;
    s3.quirks.intercept = () => (pausedMs < forMs ? s3Error(status, code) : undefined);
  };
  fail(600_000, 503, "SlowDown");
  await assert.rejects(place.list("", signal), refused, "a bucket that was never reached is not waited for");
  fail(0, 503, "SlowDown");
  await place.list("", signal);
  for (const [status, code] of [
    [503, "SlowDown"],
    [400, "RequestTimeout"],
    [400, "ExpiredToken"],
    [403, "RequestTimeTooSkewed"],
  ] as const) {
    fail(600_000, status, code);
    assert.equal(await place.put(code, content, signal), "stored");
  }
  fail(600_000, 503, "SlowDown");
  assert.equal(await place.remove("SlowDown", signal), true);
  fail(600_000, 403, "AccessDenied");
  await assert.rejects(place.put("denied", content, signal), refused);
  assert.equal(pausedMs, 0, "a refusal is not retried");
  fail(Number.POSITIVE_INFINITY, 503, "SlowDown");
  await assert.rejects(place.remove("RequestTimeout", signal), refused);
  assert.ok(longJobOutagePolicy.retryForMs <= pausedMs);
});

test("the destination in memory keeps the contract", () =>
  keepsItsPromises(new PackedObjects(new MemoryObjects())));

test("a prefix such as ./holdfast lists what it has stored", async () => {
  using s3 = await startFakeS3({});
  await keepsItsPromises(new PackedObjects(new BucketObjects({ ...s3.bucket, prefix: "./holdfast" }, "db")));
});

test("small and large objects that an earlier release compressed with gzip are still read", async () => {
  using s3 = await startFakeS3({});
  const place = new BucketObjects(s3.bucket, "db");
  for (const bytes of [content, Buffer.alloc(2 ** 20, "row")]) {
    const name = `wal/${bytes.length}.gz`;
    await place.put(name, gzipSync(bytes), signal);
    assert.deepEqual(await new PackedObjects(place).get(name, signal), bytes);
  }
});
