/** Fuzzes DNS messages and zone files from a seed: no exception, and no oversized or malformed response. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { compareNames, formatName, isWithin, parseName } from "../../../src/core/dns/name.ts";
import { types } from "../../../src/core/dns/record.ts";
import { parseZoneFile } from "../../../src/core/dns/zone-file.ts";
import { ask, read } from "./parts/ask.ts";
import { allWell, serve } from "./parts/served.ts";

const seed = 20_261_222;
const numRuns = Number(process.env.HOLDFAST_FUZZ_RUNS ?? 2000);

const bytes = (maxLength: number) =>
  fc.string({ unit: fc.integer({ min: 0, max: 255 }).map((code) => String.fromCharCode(code)), maxLength });
const nameArb = fc.constantFrom(
  "shop.example.com",
  "www.shop.example.com",
  "x.sub.shop.example.com",
  "a.b",
  "",
);
const questionArb = fc
  .tuple(nameArb, fc.constantFrom(...Object.values(types)), fc.option(fc.record({ options: bytes(40) })))
  .map(([name, type, edns]) => ask(name === "" ? "com" : name, type, { edns }));

/** Replaces, truncates or repeats some bytes. */
const hostileArb = fc.oneof(
  bytes(80),
  fc
    .tuple(
      questionArb,
      fc.array(fc.tuple(fc.nat(90), fc.nat(255)), { maxLength: 4 }),
      fc.nat(90),
      fc.boolean(),
    )
    .map(([question, changes, end, isCut]) => {
      const changed = changes.reduce(
        (text, [at, code]) =>
          at < text.length ? text.slice(0, at) + String.fromCharCode(code) + text.slice(at + 1) : text,
        question,
      );
      return isCut ? changed.slice(0, end) : changed;
    }),
);

test("every query gets a well-formed response within the size limit, or none", async () => {
  const served = serve(allWell, { file: "sub NS ns.sub\nns.sub A 192.0.2.8\n*.w CNAME www" });
  await fc.assert(
    fc.property(hostileArb, (message) => {
      const answer = served.ask(message);
      if (answer === null) return;
      assert.ok(answer.length <= 1232);
      assert.equal(answer.slice(0, 2), message.slice(0, 2));
      read(answer);
    }),
    { seed, numRuns },
  );
});

test("any zone file parses, or yields problems with line numbers", async () => {
  const word = fc.constantFrom(
    ...[
      "@",
      "www",
      "IN",
      "A",
      "1.2.3.4",
      "AAAA",
      "::1",
      "(",
      ")",
      ";",
      '"',
      '"a b"',
      "TXT",
      "\\",
      "\\#",
      "2",
      "abcd",
    ],
    ...["$TTL", "$ORIGIN", "5m", "MX", "10", "HTTPS", "alpn=h2", "SOA", "\n", "\n ", "TYPE99", "CNAME", "."],
  );
  const zone = parseName("example.") ?? "";
  const text = fc.oneof(
    bytes(120),
    fc.array(word, { maxLength: 40 }).map((words) => words.join(" ")),
  );
  await fc.assert(
    fc.property(text, (written) => {
      const { records, problems } = parseZoneFile(written, zone);
      for (const { name, data } of records) assert.ok(isWithin(name, zone) && data.length < 65_536);
      for (const { line, message } of problems) assert.ok(0 < line && message !== "");
    }),
    { seed, numRuns },
  );
});

test("DNS names round-trip through formatting and parsing, and their order is consistent", async () => {
  const label = bytes(12).filter((text) => text.length > 0);
  const name = fc
    .array(label, { maxLength: 4 })
    .map((labels) => labels.map((each) => String.fromCharCode(each.length) + each.toLowerCase()).join(""))
    .map((labels) => `${labels}\0`)
    // Only ASCII letters are case-insensitive here.
    .filter((wire) => !/[\xc0-\xff]/.test(wire));
  await fc.assert(
    fc.property(name, name, (one, other) => {
      assert.equal(parseName(formatName(one)), one);
      assert.equal(Math.sign(compareNames(one, other)) + Math.sign(compareNames(other, one)), 0);
      assert.equal(compareNames(one, other) === 0, one === other);
    }),
    { seed, numRuns },
  );
});
