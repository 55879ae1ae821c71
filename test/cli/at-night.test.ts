/** What the CLI prints for an on-call operator, given an agent's status. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { createApi } from "../../src/agent/api/api.ts";
import type { StatusView } from "../../src/core/model/status.ts";
import { fakeHandlers } from "../agent/api/fake-handlers.ts";
import { exampleText } from "../core/config/text.ts";
import { shop, whole } from "../core/review/worlds.ts";
import { temporaryDirectory } from "../temporary-directory.ts";
import { runHere } from "./run-here.ts";

async function outputOf(command: string, view: StatusView): Promise<string> {
  const token = "a-token-of-this-test-alone";
  const api = createApi({
    clock: systemClock,
    token,
    logger: () => undefined,
    handlers: fakeHandlers({ status: () => view }),
  });
  const { port } = await api.listen({ host: "127.0.0.1", port: 0 });
  const folder = temporaryDirectory();
  try {
    const [topology, tokenFile] = [join(folder, "holdfast.yaml"), join(folder, "token")];
    writeFileSync(topology, exampleText("three-regions.yaml").replace(/7401$/m, String(port)));
    writeFileSync(tokenFile, token);
    const asked = ["--topology", topology, "--token-file", tokenFile, "--agent", "eu-west"];
    const { stdout, stderr } = await runHere([command, ...asked], {});
    return stdout + stderr;
  } finally {
    await api.close();
  }
}

test("status lists no down region as serving, and a possibly isolated region reports others only as unreachable", async () => {
  const view = { ...whole, region: "east", services: [shop] };
  assert.match(await outputOf("status", view), /shop +rw, from east; down in west \(reported by east\)/);
  assert.match(
    await outputOf("status", { ...view, isStoreLost: true }),
    /shop +rw, from west, east; east does not reach it in west\n/,
  );
});

test("a second acknowledgement names the user who acknowledged first", async () => {
  const withAlarm = (acknowledgedBy: string | null) => ({
    ...whole,
    alarm: { id: "a", openedAt: 1, acknowledgedBy },
  });
  assert.match(await outputOf("acknowledge", withAlarm(null)), /all receivers of the alert are notified/);
  assert.equal(
    await outputOf("acknowledge", withAlarm("ana")),
    "ana has already acknowledged the alert: nothing was changed, and no notification is sent\n",
  );
});
