/** Tests when a new record format may be written, and that the reported version matches the package. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { allAgentsSupport, formats, reportedVersions } from "../../../src/core/model/formats.ts";
import { version } from "../../../src/core/model/version.ts";

type Reads = readonly string[] | undefined;
const old: Reads = undefined;

for (const [reported, expected, why] of [
  [
    { west: ["open-records"], east: ["open-records", "later"] },
    true,
    "every agent reports that it can read it",
  ],
  [{ west: ["open-records"], east: [] }, false, "one agent no longer reads it"],
  [{ west: ["open-records"], east: old }, false, "a 0.1.0 agent reports no formats"],
  [{ west: ["open-records"] }, false, "one agent has never reported"],
  [
    { west: ["open-records"], east: ["open-records"], gone: old },
    true,
    "only the agent of a removed region cannot read it",
  ],
  [{}, false, "the store has not been read"],
] as readonly (readonly [Readonly<Record<string, Reads>>, boolean, string])[])
  test(`a new format is ${expected ? "" : "not "}written: ${why}`, () => {
    const agents = Object.fromEntries(
      Object.entries(reported).map(([region, reads]) => [region, { record: { reads }, revision: 1 }]),
    );
    const agent = { host: "a", port: 1 };
    const regions = [{ name: "west", agent }, { name: "mute" }, { name: "east", agent }];
    const topology = { regions };
    assert.equal(allAgentsSupport({ topology, agents }, "open-records"), expected);
  });

test("an agent lists a routing table format only if all its edges read it too", () => {
  const own = { version: "2", reads: ["open-records", "open-tables"] };
  const edge = (reads: readonly string[]) => ({ version: "1", reads });
  assert.deepEqual(reportedVersions(own, {}, []), { ...own, beside: {} });
  // An edge that has not responded yet may run any version.
  assert.deepEqual(reportedVersions(own, {}, ["a"]).reads, ["open-records"]);
  const mixed = { "edge a": edge(["open-tables"]), "edge b": edge([]), "fencer pg-west": edge([]) };
  assert.deepEqual(reportedVersions(own, mixed, ["a", "b"]), {
    version: "2",
    reads: ["open-records"],
    beside: { "edge a": "1", "edge b": "1", "fencer pg-west": "1" },
  });
  const same = { "edge a": edge(["open-tables"]), "fencer pg-west": edge([]) };
  assert.deepEqual(reportedVersions(own, same, ["a"]).reads, own.reads);
});

test("an agent lists singletons only if its edges and fencers do", () => {
  const own = { version: "2", reads: ["singletons"] };
  const older = { version: "1", reads: [] };
  const readsWith = (edge: typeof own, fencer: typeof own) =>
    reportedVersions(own, { "edge a": edge, "fencer pg-west": fencer }, ["a"]).reads;
  assert.deepEqual([readsWith(own, own), readsWith(older, own), readsWith(own, older)], [own.reads, [], []]);
});

test("the reference lists each format capability, with its release", () => {
  const page = readFileSync(new URL("../../../docs/reference/state-and-formats.md", import.meta.url), "utf8");
  const rows = [...page.matchAll(/^\| `([a-z0-9-]+)` \| (\d+\.\d+\.\d+) \|/gm)].map((row) => row.slice(1));
  assert.deepEqual(Object.fromEntries(rows), formats);
});

test("format names are short, because each agent reports all of them in every heartbeat", () => {
  for (const name of Object.keys(formats)) assert.match(name, /^[a-z0-9-]{3,30}$/);
});

test("the version is that of the package", () => {
  const text = readFileSync(new URL("../../../package.json", import.meta.url), "utf8");
  assert.equal(version, (JSON.parse(text) as { readonly version: string }).version);
});
