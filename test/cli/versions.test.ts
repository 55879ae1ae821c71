/** How a partial upgrade is described. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { openStore } from "../../src/adapters/adapters.ts";
import { versionLines } from "../../src/cli/doctor/version-lines.ts";
import { describePartialUpgrade } from "../../src/cli/upgrade/versions.ts";
import { doctorJson } from "../../src/core/model/diagnostic-json.ts";
import { threeRegions } from "../agent/three-regions.ts";
import { agentRecord } from "../core/parts/member.ts";
import { folder } from "../edge/parts/edges.ts";

const region = (name: string, agent: string | null, beside: Readonly<Record<string, string>> = {}) => ({
  region: name,
  agent,
  beside,
});

for (const [regions, reported] of [
  [[], ""],
  [[region("west", "2", { "edge a": "2" }), region("east", "2"), region("gone", null)], ""],
  [
    [region("west", "2"), region("east", "1"), region("north", "1")],
    "an upgrade is not finished: 2 in west; 1 in east, north",
  ],
  [
    [region("west", "2", { "edge a": "1", "fencer pg": "2" }), region("east", "2")],
    "an upgrade is not finished: 2 in west (agent, fencer pg), east; 1 in west (edge a)",
  ],
] as const)
  test(`agent versions ${JSON.stringify(regions.map(({ agent }) => agent))} are reported as: ${reported || "nothing"}`, () => {
    assert.equal(describePartialUpgrade(regions), reported);
  });

test("doctor reads versions from the control store, and treats an agent without one as 0.1.0", async () => {
  using home = folder();
  const plain = threeRegions();
  const topology = { ...plain, store: { kind: "embedded", path: join(home.path, "store.db") } } as const;
  assert.deepEqual(await versionLines(topology, home.path), []);
  const store = await openStore(topology, home.path, 2000);
  const [one, other] = plain.regions.map(({ name }) => name) as [string, string];
  for (const record of [agentRecord(one), agentRecord(other, { version: "9.0.0" }), agentRecord("gone")])
    await store.compareAndSwap(
      `agent/${record.region}`,
      0,
      JSON.stringify(record),
      AbortSignal.timeout(5000),
    );
  await store.close();
  const [line] = (await versionLines(topology, home.path)).map(doctorJson);
  assert.equal(line?.fit, "warning");
  assert.equal(line.measured, `an upgrade is not finished: 0.1.0 in ${one}; 9.0.0 in ${other}`);
});
