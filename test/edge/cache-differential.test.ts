/** Compares the default cache with its origin, for random origins, logins, encodings and releases. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { defaultLifetimeMs } from "../../src/core/traffic/cache/freshness.ts";
import { ResponseCache } from "../../src/edge/cache/response-cache.ts";

const logins = [
  ["authorization", "Bearer alice"],
  ["Cookie", "session=alice"],
  ["x-api-key", "alice"],
  ["x-forwarded-user", "alice"],
] as const;

const files = fc.record({
  /** Who gets the file: all get the same, only a logged-in user gets it, or that user gets a personal one. */
  access: fc.constantFrom("open", "login", "personal"),
  control: fc.constantFrom(
    "public, max-age=31536000, immutable",
    "public, max-age=60, immutable",
    "public, s-maxage=31536000, immutable",
    "public, max-age=31536000",
    "private, max-age=31536000, immutable",
  ),
  compresses: fc.boolean(),
  declaresEncoding: fc.boolean(),
  declaresLogin: fc.boolean(),
  /** Whether a missing file gets the index page instead of 404. */
  hasFallback: fc.boolean(),
});
const clients = fc.record({
  login: fc.option(fc.constantFrom(...logins), { freq: 2 }),
  encoding: fc.constantFrom("", "gzip", "br, gzip"),
});
const path = fc.nat(1);
const steps = fc.oneof(
  { weight: 6, arbitrary: fc.record({ kind: fc.constant("get"), path, client: clients }) },
  fc.record({ kind: fc.constant("release"), path, version: fc.nat(2) }),
  fc.record({ kind: fc.constant("wait"), ms: fc.constantFrom(1000, 61_000, defaultLifetimeMs, 86_400_000) }),
);
type Generated<T> = T extends fc.Arbitrary<infer Value> ? Value : never;

/** Version 0 is a file that is not deployed yet, or deleted. */
function respond(file: Generated<typeof files>, version: number, client: Generated<typeof clients>) {
  const reply = (status: number, text: string, ...more: string[]) => ({
    status,
    headers: ["cache-control", file.control, ...more],
    body: Buffer.from(text),
  });
  if (file.access === "login" && client.login === null) return reply(401, "log in");
  if (version === 0)
    return file.hasFallback ? reply(200, "index", "content-type", "text/html") : reply(404, "missing");
  const coding = file.compresses ? client.encoding.split(",")[0] : "";
  const user = file.access === "personal" ? (client.login?.[1] ?? "") : "";
  // An origin that personalizes a public file must declare that. One that only restricts access need not.
  const varies = file.declaresLogin || file.access === "personal" ? logins.map(([name]) => name) : [];
  const vary = [...varies, ...(file.declaresEncoding ? ["accept-encoding"] : [])].join(", ");
  return reply(200, `version ${version} ${coding} ${user}`, "vary", vary);
}

test("the default cache returns only what the origin gave that client within the cache's lifetime", async () => {
  let hits = 0;
  const property = fc.property(fc.tuple(files, files), fc.array(steps, { minLength: 20 }), (origin, all) => {
    let now = 0;
    const cache = new ResponseCache("edge", undefined, undefined, () => now);
    const releases = origin.map(() => [{ version: 1, until: Number.POSITIVE_INFINITY }]);
    for (const step of all) {
      if (step.kind === "wait") {
        now += step.ms;
        continue;
      }
      const [file, history] = [origin[step.path], releases[step.path]];
      const current = history?.[0];
      assert.ok(file && history && current);
      if (step.kind === "release") {
        current.until = now;
        history.unshift({ version: step.version, until: Number.POSITIVE_INFINITY });
        continue;
      }
      const { client } = step;
      const request = {
        service: "web",
        method: "GET",
        path: `/${step.path}`,
        headers: ["host", "shop", "accept-encoding", client.encoding, ...(client.login ?? [])],
        invalidationsAtStart: cache.invalidations,
      };
      const found = cache.reuse(request, true);
      if (found?.kind !== "hit") {
        cache.store(request, respond(file, current.version, client), "west", 0);
        continue;
      }
      hits++;
      const allowed = history
        .filter(({ version, until }) => version > 0 && now - defaultLifetimeMs <= until)
        .map(({ version }) => String(respond(file, version, client).body));
      assert.ok(allowed.includes(String(found.response.body)), `${found.response.body} is not in ${allowed}`);
    }
  });
  await fc.assert(property, { numRuns: 400 });
  assert.ok(100 < hits, `only ${hits} hits`);
});
