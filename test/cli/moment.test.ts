/** Parsing timestamps as users type them, and as PostgreSQL and other programs print them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseMoment } from "../../src/cli/input/moment.ts";

test("timestamps with a zone are parsed in the formats of psql, PostgreSQL's log, date and git", () => {
  for (const text of [
    "2026-12-23 14:03:20.250091+00",
    "2026-12-23 09:03:20.25-05",
    "2026-12-23 19:33:20.25+05:30",
    "2026-12-23 14:03:20.250 UTC",
    "2026-12-23 14:03:20.250 GMT",
    "2026-12-23 15:03:20.25 +0100",
    "2026-12-23T14:03:20.250Z",
  ])
    assert.equal(parseMoment(text), Date.UTC(2026, 11, 23, 14, 3, 20, 250), text);
});

test("an ambiguous zone abbreviation is rejected with an example of an offset", () => {
  assert.throws(() => parseMoment("2026-12-23 14:03:20 IST"), /14:03:20\+01/);
});

test("a time without a date means its most recent occurrence, even across a daylight saving change", (t) => {
  const { TZ } = process.env;
  t.after(() => (TZ === undefined ? delete process.env.TZ : Object.assign(process.env, { TZ })));
  process.env.TZ = "Europe/Berlin";
  for (const [text, now, expected] of [
    ["23:00", "2026-10-25T08:00Z", "2026-10-24T21:00Z"],
    ["23:00", "2026-03-29T08:00Z", "2026-03-28T22:00Z"],
    ["0:10", "2026-12-23T23:30Z", "2026-12-23T23:10Z"],
    ["14:03 UTC", "2026-12-23T14:00Z", "2026-12-22T14:03Z"],
    ["14:03+02", "2026-12-23T14:00Z", "2026-12-23T12:03Z"],
    ["2026-12-23 9:03", "2026-12-23T14:00Z", "2026-12-23T08:03Z"],
  ] as const)
    assert.equal(parseMoment(text, Date.parse(now)), Date.parse(expected), text);
});

test("a date or time that does not exist is refused", () => {
  for (const text of ["2026-11-31 14:00", "2026-13-01 14:00", "25:00", "14:03:75"])
    assert.throws(() => parseMoment(text), { code: "commander.invalidArgument" }, text);
});

test("a time that a change of the clocks repeats or skips is refused with both readings", (t) => {
  const { TZ } = process.env;
  t.after(() => (TZ === undefined ? delete process.env.TZ : Object.assign(process.env, { TZ })));
  process.env.TZ = "Europe/Berlin";
  for (const [text, now, readings] of [
    ["2026-10-25 02:30", "2026-12-01", ["2026-10-25T00:30Z", "2026-10-25T01:30Z"]],
    ["2:30", "2026-10-25T08:00Z", ["2026-10-25T00:30Z", "2026-10-25T01:30Z"]],
    ["2026-03-29 02:30", "2026-12-01", ["2026-03-29T00:30Z", "2026-03-29T01:30Z"]],
  ] as const)
    assert.throws(
      () => parseMoment(text, Date.parse(now)),
      ({ message }: Error) => {
        const offered = message.match(/2026-\S+/g) ?? [];
        assert.deepEqual(
          offered.map((one) => parseMoment(one)),
          readings.map(Date.parse),
        );
        return true;
      },
    );
});

test("a local time is refused if TZ is no name of a zone, instead of being read as UTC", (t) => {
  const { TZ } = process.env;
  t.after(() => (TZ === undefined ? delete process.env.TZ : Object.assign(process.env, { TZ })));
  const expected = Date.UTC(2026, 6, 1, 14, 3);
  for (const zone of ["JST-9", "CET-1CEST,M3.5.0,M10.5.0/3", "/usr/share/zoneinfo/Europe/Berlin"]) {
    process.env.TZ = zone;
    assert.throws(() => parseMoment("2026-07-01 14:03"), /TZ=.*offset/, zone);
    assert.equal(parseMoment("2026-07-01 16:03+02"), expected);
  }
  for (const zone of ["", ":UTC", "Etc/UTC"]) {
    process.env.TZ = zone;
    assert.equal(parseMoment("2026-07-01 14:03"), expected, zone);
  }
});
