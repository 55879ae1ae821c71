/** An agent that starts with a dead member disk still votes, and opens the member once the disk responds. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { programFile } from "../../../src/host/program-file.ts";
import { layOut } from "../../../src/lab/layout.ts";
import { breakDisk, makeDisk, removeDisksBelow } from "../../../src/lab/net/disk.ts";
import { eventually } from "../../eventually.ts";
import { isLeftOut } from "../../lab/net/place-probe.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const cli = programFile("src/cli/cli.ts");

test("an agent with a dead disk starts without its member, and opens it once the disk responds", {
  timeout: 120_000,
}, async (context) => {
  if (isLeftOut(context)) return;
  const root = temporaryDirectory(context);
  // PostgreSQL's user must be able to enter the directory.
  chmodSync(root, 0o755);
  const layout = await layOut({ root, profile: "fast", witness: true, store: "embedded", rtoMs: 5000 });
  const [region] = layout.regions;
  assert.ok(region?.member);
  const disk = dirname(region.member.dataDir);
  mkdirSync(dirname(layout.storeFile), { recursive: true });
  writeFileSync(layout.topologyFile, layout.topologyText);
  const start = () => {
    const places = ["--state-dir", join(root, "state"), "--secrets-dir", join(root, "secrets")];
    const args = ["agent", "--topology", layout.topologyFile, "--region", region.name, ...places];
    const child = spawn(process.execPath, [cli, ...args], { stdio: ["ignore", "pipe", "pipe"] });
    let output = "";
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (chunk) => {
        output += String(chunk);
      });
    const ended = once(child, "close");
    return {
      says: (text: string) => eventually(`${text}: ${output}`, 30_000, () => output.includes(text)),
      end: async () => {
        child.kill("SIGTERM");
        assert.deepEqual(await ended, [0, null], output);
        return output;
      },
    };
  };
  try {
    makeDisk(disk);
    const before = start();
    await before.says("agent-started");
    assert.doesNotMatch(await before.end(), /runs without this member/);
    const broken = breakDisk(disk, { kind: "disk-fails" }, 600_000);
    const agent = start();
    try {
      await agent.says("agent-started");
      await broken.end(AbortSignal.timeout(30_000));
      await agent.says("the disk of pg-west is available again");
    } finally {
      assert.match(
        await agent.end(),
        /the disk of pg-west does not answer; the agent runs without this member .*\(EIO/,
      );
    }
  } finally {
    removeDisksBelow(root);
  }
});
