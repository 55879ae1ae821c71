/** Resolving row versions that lost an active-active conflict, including when a region does not respond. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { AgentClient } from "../../src/adapters/client.ts";
import { decide } from "../../src/cli/commands/conflicts.ts";
import type { Connection } from "../../src/cli/connect.ts";
import { exit } from "../../src/cli/exit.ts";

/** Regions that keep the version `v1`. `fails`: restoring it fails there. */
function regions(t: TestContext, ...fails: readonly boolean[]) {
  const said: string[] = [];
  for (const stream of [process.stdout, process.stderr])
    t.mock.method(stream, "write", (text: string) => said.push(text) > 0);
  t.after(() => {
    process.exitCode = 0;
  });
  const settled = fails.map(() => "");
  const clients = fails.map((isAway, at) => ({
    lostVersions: async () => [{ id: "v1", settled: settled[at] }],
    settleVersion: async (_id: string, { act }: { readonly act: string }) => {
      if (isAway) throw new Error("it went away");
      settled[at] = act;
    },
  }));
  const askEach: Connection["askEach"] = (question) =>
    Promise.all(
      clients.map((client, at) =>
        question(client as unknown as AgentClient).then(
          (answer) => ({ region: `region-${at}`, answer, because: "" }),
          ({ message }) => ({ region: `region-${at}`, answer: null, because: message }),
        ),
      ),
    );
  return { said, settled, connection: { askEach } };
}

test("a losing row version is written again in one region, and only marked as resolved in the others", async (t) => {
  const { said, settled, connection } = regions(t, false, false, false);
  await decide(connection, "v1", true);
  assert.deepEqual(settled, ["bring-back", "leave", "leave"]);
  t.mock.restoreAll();
  assert.deepEqual(said, ["v1 is written again\n"]);
});

test("a losing row version that could not be written again stays unresolved in every region", async (t) => {
  const { said, settled, connection } = regions(t, true, false);
  await decide(connection, "v1", true);
  t.mock.restoreAll();
  assert.deepEqual(settled, ["", ""]);
  assert.deepEqual(said, ["v1 is not settled: region-0: it went away\n"]);
  assert.equal(process.exitCode, exit.unreachable);
});
