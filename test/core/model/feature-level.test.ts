/** The stored feature level: missing information never lowers it, and a downgrade does. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  allAgentsSupport,
  type FormatName,
  formats,
  isTlsRequired,
  joinRefusal,
  minimumVersion,
  type Readers,
} from "../../../src/core/model/formats.ts";
import { isOlder, version } from "../../../src/core/model/version.ts";
import { nextFeatureLevel } from "../../../src/features/feature-level/decisions.ts";

type Report = Readers["agents"][string]["record"];
const names = Object.keys(formats) as FormatName[];
const running = (release: string) => ({
  version: release,
  reads: names.filter((name) => !isOlder(release, formats[name])),
});
const current = running(version);

/** The cluster after these hosts have reported, and the level is stored. null: the host is declared and writes no record. */
function after(reports: Readonly<Record<string, Report | null>>, before?: Readers): Readers {
  const revision = (before?.featureLevel?.revision ?? 0) + 1;
  const agents = { ...before?.agents };
  for (const [name, record] of Object.entries(reports)) if (record) agents[name] = { record, revision };
  const regions = Object.keys(reports).map((name) => ({ name, agent: { host: name, port: 1 } }));
  const readers = { ...before, topology: { regions }, agents };
  const record = nextFeatureLevel(readers);
  const stored = record ? { ...readers, featureLevel: { record, revision: revision + 1 } } : readers;
  assert.equal(nextFeatureLevel(stored), null, "one write settles the level");
  return stored;
}

const enabledIn = (readers: Readers) => names.filter((name) => allAgentsSupport(readers, name));
const levelOf = ({ featureLevel }: Readers) => minimumVersion(featureLevel?.record);
const installed = after({ west: current, east: current });

test("the level rises only when every host lists a format", () => {
  assert.equal(after({ west: current, east: null }).featureLevel, undefined);
  const mixed = after({ west: current, east: running("0.3.0") });
  assert.deepEqual(enabledIn(mixed), running("0.3.0").reads);
  assert.deepEqual(enabledIn(after({ west: current, east: current }, mixed)), names);
});

for (const [situation, reports] of Object.entries({
  "a declared host has not joined": { west: current, east: current, north: null },
  "an agent has restarted, and its edge does not respond": { west: current, east: { version, reads: [] } },
}))
  test(`every format and mandatory TLS stay enabled while ${situation}`, () => {
    const readers = after(reports, installed);
    assert.deepEqual([enabledIn(readers), isTlsRequired(readers, true)], [names, true]);
  });

test("the old record of a removed host disables nothing when its name is declared again", () => {
  const removed = after({ west: current }, after({ west: current, east: running("0.2.0") }));
  assert.deepEqual(enabledIn(after({ west: current, east: null }, removed)), names);
});

test("TLS stays mandatory while the control store is unavailable, or has records of only some agents", () => {
  assert.equal(isTlsRequired(after({ west: null }), true), true);
  const starting = after({ west: { version, reads: ["drains"] } });
  assert.deepEqual([isTlsRequired(starting, true), isTlsRequired(starting, false)], [true, false]);
});

for (const release of ["0.1.0", "0.2.0", "0.3.0", "0.4.0"])
  test(`a downgrade to ${release} removes only what that release lacks, until the next upgrade`, () => {
    const starting = release === "0.1.0" ? {} : { version: release, reads: [] };
    const lowered = after({ west: current, east: starting }, installed);
    assert.deepEqual([levelOf(lowered), enabledIn(lowered)], [release, running(release).reads]);
    assert.equal(isTlsRequired(lowered, true), release !== "0.1.0");
    assert.deepEqual(
      after({ west: current, east: current }, lowered).featureLevel?.record,
      installed.featureLevel?.record,
    );
  });

test("a downgraded edge removes the formats that it cannot read", () => {
  const reads = names.filter((name) => name !== "faults");
  assert.deepEqual(
    enabledIn(after({ west: current, east: { version, reads, beside: { "edge e": "0.3.0" } } }, installed)),
    reads,
  );
});

test("an old host that bypasses join gets no format that it cannot read, but lowers neither the level nor TLS", () => {
  const readers = after({ west: current, east: current, north: {} }, installed);
  assert.deepEqual(
    [enabledIn(readers), levelOf(readers), isTlsRequired(readers, true)],
    [[], levelOf(installed), true],
  );
});

test("join refuses a host below the level", () => {
  const admitted = ({ featureLevel }: Readers) =>
    [undefined, "0.3.0", version, "0.100.0"].map((one) => joinRefusal(featureLevel?.record, one) === null);
  assert.deepEqual(admitted(installed), [false, false, true, true]);
  assert.deepEqual(admitted(after({ west: running("0.4.0") })), [true, false, true, true]);
});
