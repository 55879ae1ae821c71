/** What a dry run of the recovery command decides on a host that knows an earlier recovery. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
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

test("recovery is refused if only a witness responds, because it has no member", async () => {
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

test("a dry run says how far each source of WAL reaches, and names the one that it cannot read", async () => {
  const base = topologyOf({ ...plainShape, members: 2, witnesses: 1, hasWalCopy: true });
  const places = ["near", "far"].map(
    (name) => ({ name, to: { kind: "folder", region: "west", path: "/" } }) as const,
  );
  const archive = { places, backupHour: 2, keepMs: 1, proveEveryMs: 1 };
  const members = { "wal-east": reportOn("e#1", { position: 0x2000 }) };
  const lines: string[] = [];
  await dryRun({
    findRecovery: async () => null,
    topology: { ...base, dataStores: base.dataStores.map((one) => ({ ...one, archive })) },
    salvage: async () => ({ [recordKeys.agent("east")]: JSON.stringify(agentRecord("east", { members })) }),
    print: (verb, text) =>
      void lines.push([verb, /pg-\w+|wal-\w+|near|far/.exec(text), /0\/\w+/.exec(text)].join(" ")),
    sources: {
      positionOf: async (host) => (host === "west" ? 0x1000 : 0),
      reachOf: async (_, { name }) =>
        name === "near" ? { end: 0x3000, storedAt: 0 } : Promise.reject(new Error("timeout")),
    },
  });
  assert.deepEqual(lines.slice(0, 5), [
    "found pg-west 0/1000",
    "missing pg-central ",
    "found wal-east 0/2000",
    "found near 0/3000",
    "missing far ",
  ]);
});

test("the guide shows what a dry run prints after the loss of two regions", async () => {
  const lines: string[] = [];
  const members = { "pg-west": reportOn("w#1", { position: 0x500_2000 }) };
  await dryRun({
    name: "central",
    topology: topologyOf({ ...plainShape, members: 2, witnesses: 1, hasWalCopy: true }),
    findSilent: async () => ["west", "east"],
    findRecovery: async () => null,
    salvage: async () => ({ [recordKeys.agent("west")]: JSON.stringify(agentRecord("west", { members })) }),
    print: (verb, text) => void lines.push(`   ${verb.padEnd(8)} ${text}\n`),
    sources: { positionOf: async () => 0x500_2000, reachOf: async () => null },
  });
  const guide = readFileSync(new URL("../../../docs/guide/etcd-recovery.md", import.meta.url), "utf8");
  assert.ok(guide.includes(`\`\`\`\n${lines.join("")}   \`\`\``), `the guide must show:\n${lines.join("")}`);
});
