/** Which log line a command quotes when a host's processes do not respond. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { lastErrorIn } from "../../src/cli/setup/last-log-error.ts";

test("a startup failure is quoted if there is one, and otherwise the last warning", () => {
  const etcd = '{"level":"fatal","msg":"discovery failed","error":"cannot fetch cluster info"}';
  const ours = '{"level":"info","text":"welcome"}';
  assert.equal(lastErrorIn([etcd, ours, ""]), "discovery failed: cannot fetch cluster info");
  const cannot = "cannot run the agent of west: HOLDFAST_STORE_TIMEOUT: cannot begin in etcd";
  const more = ["  = help: Check the store", "agent ended (exit code 4); it is started again"];
  assert.equal(lastErrorIn([cannot, ...more, etcd]), cannot);
  assert.equal(lastErrorIn(["2026-12-22 17:01:05 I | pkg/flags: recognized", etcd]).slice(0, 9), "discovery");
  assert.equal(lastErrorIn([ours, "", '{"cut']), "");
});
