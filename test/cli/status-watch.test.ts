/**
 * `holdfast status` during an outage: it asks the best-informed agent, and `--watch` continues while no agent
 * responds.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { findFreePorts } from "../../src/adapters/adapters.ts";
import { programFile } from "../../src/host/program-file.ts";
import { statusView } from "../agent/api/fake-handlers.ts";
import { exampleText } from "../core/config/text.ts";
import { temporaryDirectory } from "../temporary-directory.ts";
import { runHere } from "./run-here.ts";

const cli = programFile("src/cli/cli.ts");

test("status --watch continues while no agent responds", { timeout: 60_000 }, async () => {
  const folder = temporaryDirectory();
  const ports = await findFreePorts(3);
  const text = exampleText("three-regions.yaml").replace(/740(\d)$/gm, (_, at) => String(ports[at - 1]));
  writeFileSync(join(folder, "holdfast.yaml"), text);
  writeFileSync(join(folder, "token"), "a-token-of-this-test-alone\n");
  const child = spawn(process.execPath, [cli, "status", "--watch", "--token-file", "token"], { cwd: folder });
  try {
    let output = "";
    for await (const chunk of child.stderr) {
      output += String(chunk);
      if (output.split("no agent answers").length > 2) break;
    }
    assert.equal(output.split("no agent answers").length, 3, output);
    assert.equal(child.exitCode, null);
  } finally {
    child.kill("SIGKILL");
  }
});

test("an agent without the control store is used only if it is named, or no other agent has the store", async (t) => {
  const folder = temporaryDirectory(t);
  const ports = await findFreePorts(3);
  const [topology, token] = [join(folder, "holdfast.yaml"), join(folder, "token")];
  writeFileSync(
    topology,
    exampleText("three-regions.yaml").replace(/740(\d)$/gm, (_, at) => String(ports[at - 1])),
  );
  writeFileSync(token, "a-token-of-this-test-alone\n");
  const views = ["eu-west", "eu-central"].map((region, at) => ({
    ...statusView,
    region,
    isStoreLost: at === 0,
  }));
  for (const [at, view] of views.entries()) {
    const agent = createServer((_, response) => {
      response.setHeader("content-type", "application/json").end(JSON.stringify(view));
    }).listen(ports[at], "127.0.0.1");
    t.after(() => agent.close());
  }
  const speaker = async (...more: string[]) => {
    const { stdout } = await runHere([
      "status",
      "--json",
      "--topology",
      topology,
      "--token-file",
      token,
      ...more,
    ]);
    return JSON.parse(stdout).region;
  };
  assert.equal(await speaker(), "eu-central");
  assert.equal(await speaker("--agent", "eu-west"), "eu-west");
  for (const view of views) view.isStoreLost = true;
  assert.equal(await speaker(), "eu-west");
});
