/** The data checks that validate a change of primary. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { recoveryProblems } from "../../src/agent/checks/recovery.ts";
import type { AgentParts } from "../../src/agent/parts.ts";
import { threeRegions } from "./three-regions.ts";

test("a data check that returns another value, or cannot run, prevents the validation", async () => {
  const plain = threeRegions();
  const checks = { totals: { database: null, query: "SELECT 0", expect: "0" } };
  const topology = {
    ...plain,
    services: [],
    dataStores: plain.dataStores.map((store) => ({ ...store, checks })),
  };
  const command = { dataStore: plain.dataStores[0]?.name ?? "", checksData: true } as const;
  const count = async (queryScalar: () => Promise<string>) => {
    const parts = { members: new Map([["pg-west", { database: { queryScalar } }]]) } as unknown as AgentParts;
    return (await recoveryProblems(topology, "west", parts, command)).length;
  };
  assert.equal(await count(async () => "0"), 0);
  assert.equal(await count(async () => "1"), 1);
  assert.equal(await count(() => Promise.reject(new Error("no such table"))), 1);
});
