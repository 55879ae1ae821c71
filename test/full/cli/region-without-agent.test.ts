/**
 * A region without an agent: another region's agent sends its edge the routing table, and status shows that
 * it has no vote.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { findFreePorts } from "../../../src/adapters/adapters.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { writeOneRegion } from "../../cli/one-region.ts";
import { holdfast } from "../../cli/run.ts";
import { folder, until } from "../../edge/parts/edges.ts";
import { startOrigin } from "../../edge/parts/origins.ts";

const cli = programFile("src/cli/cli.ts");

test("the edge of a region without an agent serves clients", async () => {
  await using origin = await startOrigin((_request, response) => response.end("served"));
  using home = folder();
  const [agent, http, admin, farHttp, farAdmin] = await findFreePorts(5);
  writeOneRegion(home.path, {
    name: "far",
    leaseProfile: "fast",
    ports: { agent, origin: origin.port, http, admin },
    more: `---
apiVersion: holdfast/v1
kind: Region
metadata: { name: far }
spec: { jurisdiction: eu }
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-far }
spec: { region: far, http: "127.0.0.1:${farHttp}", admin: "127.0.0.1:${farAdmin}", stateDir: edge-far }
`,
  });
  const place = ["--topology", "holdfast.yaml", "--secrets-dir", "secrets"];
  const children: ChildProcess[] = [];
  const start = (region: string, ...command: readonly string[]) => {
    const args = [cli, ...command, ...place, "--region", region, "--state-dir", `state-${region}`];
    children.push(spawn(process.execPath, args, { cwd: home.path, stdio: "ignore" }));
  };
  const end = async (child: ChildProcess) => {
    if (child.exitCode !== null || child.signalCode !== null) return;
    child.kill("SIGKILL");
    await once(child, "exit");
  };
  const serves = async () =>
    (await fetch(`http://127.0.0.1:${farHttp}/`)
      .then((answer) => answer.text())
      .catch(() => "")) === "served";
  const run = (...args: readonly string[]) =>
    holdfast([...args, "--topology", "holdfast.yaml", "--token-file", "secrets/token"], {
      cwd: home.path,
      timeoutMs: 60_000,
    });
  try {
    start("west", "agent");
    await until(async () => (await run("status")).stdout.includes("far"), "the agent responds", 60_000);
    start("far", "edge", "run");
    await until(serves, "the edge serves", 60_000);
    assert.match((await run("status")).stdout, /- far +\w+ +no agent, no vote/);
    const refused = await holdfast(["agent", ...place, "--region", "far"], { cwd: home.path });
    assert.equal(refused.code, 3);
    assert.match(refused.stderr, /far has no agent in holdfast.yaml/);
  } finally {
    for (const child of children) await end(child);
  }
});
