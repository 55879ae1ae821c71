/** Which responses may be stored, and when they may be served stale (RFC 9111, RFC 5861). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { mayServe, parseCacheControl, stalePolicyOf } from "../../../../src/core/traffic/cache/stale.ts";

const minute = 60_000;
const facts = (cacheControl: string, more: Partial<Parameters<typeof stalePolicyOf>[0]> = {}) => ({
  status: 200,
  cacheControl: parseCacheControl(cacheControl),
  setsCookie: false,
  credentials: [],
  vary: [],
  ...more,
});

test("private, uncacheable and unmarked responses are not stored", () => {
  const rows = [
    ["max-age=60", {}, true],
    ["public", {}, true],
    ["max-age=60, stale-if-error=600", {}, true],
    ["", {}, false],
    ["max-age=60, private", {}, false],
    ["no-store, max-age=60", {}, false],
    ["max-age=60, no-cache", {}, false],
    ["max-age=60, must-revalidate", {}, false],
    ["max-age=60, proxy-revalidate", {}, false],
    ["s-maxage=60", {}, false],
    ["MAX-AGE=60, Private", {}, false],
    ["max-age=60", { credentials: ["cookie"] }, false],
    ["max-age=60, public", { credentials: ["authorization"] }, false],
    ["max-age=60", { credentials: ["cookie"], vary: ["cookie"] }, true],
    ["max-age=60", { credentials: ["cookie", "x-api-key"], vary: ["cookie"] }, false],
    ["max-age=60", { setsCookie: true }, false],
    ["max-age=60", { vary: ["*"] }, false],
    ["max-age=60", { status: 500 }, false],
    ["max-age=60", { status: 206 }, false],
    ["max-age=60", { status: 404 }, true],
  ] as const;
  for (const [output, more, expected] of rows)
    assert.equal(
      stalePolicyOf(facts(output, more), minute) !== null,
      expected,
      `${output} ${JSON.stringify(more)}`,
    );
  assert.equal(stalePolicyOf(facts("max-age=60"), 0), null);
});

test("a stale response is served only while the rules, the response and the client allow it", () => {
  const keeping = stalePolicyOf(facts("max-age=10, stale-if-error=30"), minute);
  assert.deepEqual(keeping, { freshForMs: 10_000, ageMs: 0, staleForMs: 30_000 });
  const serve = (now: number, asked = "", staleMaxMs = minute) =>
    mayServe(keeping!, 0, now, parseCacheControl(asked), staleMaxMs).kind;
  assert.equal(serve(0), "serve");
  assert.equal(serve(40_000), "serve");
  assert.equal(serve(40_001), "refuse");
  assert.equal(serve(20_000, "", 9000), "refuse");
  assert.equal(serve(0, "no-cache"), "refuse");
  assert.equal(serve(0, "max-age=0"), "refuse");
  assert.deepEqual(mayServe(keeping!, 0, 15_000, new Map(), minute), {
    kind: "serve",
    ageMs: 15_000,
    ttlMs: -5000,
  });
  assert.equal(stalePolicyOf(facts("max-age=10"), minute)?.staleForMs, minute);
});

test("Cache-Control directives are parsed with quotes, whitespace and any letter case", () => {
  const read = [...parseCacheControl('Max-Age = 5 , private="set-cookie, x", no-store').entries()];
  assert.deepEqual(read, [
    ["max-age", "5"],
    ["private", "set-cookie, x"],
    ["no-store", ""],
  ]);
});
