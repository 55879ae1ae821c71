/** HOLDFAST_STATE points to a demo that no longer exists. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { exit } from "../../src/cli/exit.ts";
import { runHere } from "./run-here.ts";

const env = { HOLDFAST_STATE: "/nowhere/demo.json" };
const file = "examples/topologies/three-regions.yaml";

test("diff of two files works, because it needs no agent", async () => {
  const { code, stderr } = await runHere(["diff", file, file], env);
  assert.deepEqual([code, stderr], [exit.ok, ""]);
});

test("a command that needs an agent reports the missing demo", async () => {
  const { code, stderr } = await runHere(["whoami"], env);
  assert.equal(code, exit.invalid);
  assert.match(stderr, /^cannot read the demo's state file \/nowhere\/demo\.json: .+; start one with/);
});
