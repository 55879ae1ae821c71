/** `holdfast init` waits for the components that it started, with progress messages and a timeout. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { awaitComponents } from "../../src/cli/setup/await-component.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

const stateDir = temporaryDirectory();
const host = { configDir: join(stateDir, "etc"), stateDir };

test("one timeout covers all components, and its error names the missing component and its log", async (t) => {
  const output: string[] = [];
  const log = join(stateDir, "holdfast.log");
  writeFileSync(log, "cannot run the agent of west: its port is taken\n");
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const slowly = async (found: string | null) => {
    now += 500;
    return found;
  };
  const awaitPart = awaitComponents({ withinMs: 2000, host, report: (text) => output.push(text) });
  assert.equal(await awaitPart("the agent", () => slowly(output.length === 0 ? null : "up")), "up");
  await assert.rejects(
    awaitPart("the control store", () => slowly(null)),
    (error: Error) => {
      assert.match(
        error.message,
        /^the control store has not answered within 2 s: cannot run the agent of west/,
      );
      assert.ok(error.message.includes(`tail -n 100 ${log}`), error.message);
      return true;
    },
  );
  assert.deepEqual(output, ["the agent does not answer yet; waiting at most 1 s more"]);
});

test("prints nothing if the component is already up", async () => {
  const awaitPart = awaitComponents({ withinMs: 1000, host, report: (text) => assert.fail(text) });
  assert.equal(await awaitPart("the agent", async () => 7), 7);
});
