/** What a dry run of the recovery command decides on a host that knows an earlier recovery. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../src/adapters/adapters.ts";
import { type RecoveryHost, recover } from "../../../src/cli/recovery/procedure.ts";
import { recordKeys } from "../../../src/core/model/record.ts";
import type { Recovery } from "../../../src/features/store-recovery/decisions.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { agentRecord, reportOn } from "../../core/parts/member.ts";

const earlier: Recovery = {
  schema: 1,
  id: "first",
  number: 1,
  host: "central",
  survivors: ["central"],
  by: "ada",
  why: "",
  at: 0,
};

async function dryRun(changes: Partial<RecoveryHost>) {
  const verbs: string[] = [];
  const host: RecoveryHost = {
    name: "west",
    topology: topologyOf(plainShape),
    clock: systemClock,
    isContested: false,
    print: (verb) => void verbs.push(verb),
    findSilent: async () => ["central"],
    findRecovery: async () => earlier,
    open: async () => null,
    salvage: async () => ({}),
    install: () => assert.fail("a dry run must change nothing"),
    ...changes,
  };
  const { number } = await recover(host, { id: "second", by: "", why: "", off: [], isDryRun: true });
  return { number, verbs };
}

test("a host that never joined the last recovery reports the writes since then as a further risk", async () => {
  assert.deepEqual((await dryRun({})).verbs, ["risk", "risk"]);
  const joined = await dryRun({ salvage: async () => ({ recovery: JSON.stringify(earlier) }) });
  assert.deepEqual(joined.verbs, ["risk"]);
});

test("a contested recovery is replaced instead of resumed", async () => {
  const open = () => assert.fail("the rival's store must not be used");
  assert.equal((await dryRun({ isContested: true, open })).number, 2);
});

test("a lone witness refuses, because the others can still return without a loss", async () => {
  const topology = topologyOf({ ...plainShape, members: 2, witnesses: 1 });
  const findSilent = async () => ["west", "central"];
  await assert.rejects(dryRun({ name: "east", topology, findSilent }), /no host that responds has a member/);
});

test("a survivor without a complete copy is reported as a further risk", async () => {
  const members = { "pg-west": reportOn("w#1", { state: "absent", incarnation: null }) };
  const salvage = async () => ({
    [recordKeys.agent("west")]: JSON.stringify(agentRecord("west", { members })),
  });
  assert.deepEqual((await dryRun({ salvage, findRecovery: async () => null })).verbs, ["risk", "risk"]);
});
