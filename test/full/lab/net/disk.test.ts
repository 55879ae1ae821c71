/**
 * Real failing disks: the errors and delays that a writer sees, what data remains, and that each fault
 * expires.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { open, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import {
  breakDisk,
  type DiskFault,
  endDiskFaultsBelow,
  isDisk,
  loseUnsynced,
  makeDisk,
  removeDisksBelow,
  restoreDisk,
} from "../../../../src/lab/net/disk.ts";
import { findTool, runTool, tryTool } from "../../../../src/lab/net/tool.ts";
import { eventually } from "../../../eventually.ts";
import { isLeftOut } from "../../../lab/net/place-probe.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const reaperMain = fileURLToPath(new URL("../../../../src/lab/reaper.ts", import.meta.url));
const longMs = 600_000;
const patience = AbortSignal.timeout(120_000);

function withDisk(name: string, body: (disk: string, folder: string) => Promise<void>): void {
  test(name, { timeout: 120_000 }, async (context: TestContext) => {
    if (isLeftOut(context)) return;
    const folder = temporaryDirectory(context);
    const disk = join(folder, "disk");
    try {
      makeDisk(disk, true);
      await body(disk, folder);
    } finally {
      removeDisksBelow(folder);
    }
  });
}

/** The duration in milliseconds. */
async function writeSynced(path: string, text: string): Promise<number> {
  const from = performance.now();
  const file = await open(path, "w");
  try {
    await file.writeFile(text);
    await file.sync();
  } finally {
    await file.close();
  }
  return performance.now() - from;
}

withDisk("synced data survives a power cut, and unsynced data is lost", async (disk) => {
  mkdirSync(join(disk, "data"));
  await writeSynced(join(disk, "data", "kept"), "kept");
  await writeFile(join(disk, "data", "lost"), "lost");
  loseUnsynced(disk);
  await restoreDisk(disk, patience);
  assert.equal(readFileSync(join(disk, "data", "kept"), "utf8"), "kept");
  assert.equal(existsSync(join(disk, "data", "lost")), false);
  await writeSynced(join(disk, "data", "new"), "new");
});

withDisk(
  "a failing disk returns errors, and recovers although one of its files is still open",
  async (disk) => {
    const path = join(disk, "file");
    await writeSynced(path, "before");
    const held = await open(path, "r+");
    try {
      const broken = breakDisk(disk, { kind: "disk-fails" }, longMs);
      await assert.rejects(writeSynced(path, "during"), { code: "EIO" });
      await assert.rejects(held.sync(), { code: "EIO" });
      await broken.end(patience);
      assert.equal(await readFile(path, "utf8"), "before");
      await writeSynced(path, "after");
      await assert.rejects(held.sync(), { code: "EIO" }, "who has it open from before has the dead one");
      assert.equal(await readFile(path, "utf8"), "after");
    } finally {
      await held.close().catch(() => undefined);
    }
  },
);

withDisk(
  "a slow disk repeatedly delays writes by up to the configured time, and is fast afterwards",
  async (disk) => {
    const upToMs = 700;
    const broken = breakDisk(disk, { kind: "disk-slow", upTo: upToMs }, longMs);
    const tookMs: number[] = [];
    await eventually(
      "it is slow",
      30_000,
      async () => 0.5 * upToMs < (await writeSynced(join(disk, "file"), "")),
    );
    for (let n = 0; n < 20; n++) {
      tookMs.push(await writeSynced(join(disk, "file"), String(n)));
      // At a different point of the span each time.
      await sleep(37 * n);
    }
    const slow = tookMs.filter((ms) => 0.3 * upToMs < ms);
    assert.ok(5 <= slow.length, `${tookMs}`);
    await broken.end(patience);
    await eventually(
      "it is fast again",
      30_000,
      async () => (await writeSynced(join(disk, "file"), "")) < 0.3 * upToMs,
    );
  },
);

for (const fault of [
  { kind: "disk-full" },
  { kind: "disk-hang" },
  { kind: "disk-slow", upTo: 300_000 },
  { kind: "disk-fails" },
] as const satisfies readonly DiskFault[]) {
  const script = `
    import { breakDisk } from ${JSON.stringify(fileURLToPath(new URL("../../../../src/lab/net/disk.ts", import.meta.url)))};
    breakDisk(process.argv[1], JSON.parse(process.argv[2]), Number(process.argv[3]));
    process.stdout.write("broken");
    setInterval(() => {}, 1000);`;
  /** The process that injected the fault is killed immediately. */
  const breakAndDie = async (disk: string, forMs: number) => {
    const args = ["--input-type=module-typescript", "-e", script, disk, JSON.stringify(fault), String(forMs)];
    const child = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "inherit"] });
    for await (const _ of child.stdout) break;
    child.kill("SIGKILL");
  };
  const isWell = (disk: string) =>
    writeSynced(join(disk, "file"), "x".repeat(8192)).then(
      () => true,
      () => false,
    );

  withDisk(`${fault.kind} expires by itself if the process that started it was killed`, async (disk) => {
    await breakAndDie(disk, 6000);
    await eventually("it is broken", 30_000, async () => {
      const from = performance.now();
      // A hung disk blocks its writers, so the duration reveals it.
      return !(await isWell(disk)) || 1000 < performance.now() - from;
    });
    await eventually("it is healthy", 60_000, () => isWell(disk));
  });

  withDisk(
    `${fault.kind} can be stopped early by another process, and is removed with its directory`,
    async (disk, folder) => {
      await breakAndDie(disk, longMs);
      endDiskFaultsBelow(folder);
      await eventually("it is healthy", 60_000, () => isWell(disk));
      await breakAndDie(disk, longMs);
      removeDisksBelow(folder);
      assert.equal(isDisk(disk), false);
      assert.throws(() => breakDisk(disk, fault, 1000), /no disk is mounted/);
    },
  );
}

withDisk("a lab that ends while a disk hangs leaves no shared memory of PostgreSQL", async (disk, folder) => {
  const segment = /\d+/.exec(runTool("ipcmk", ["-M", "56"]))?.[0];
  const row = readFileSync("/proc/sysvipc/shm", "utf8")
    .split("\n")
    .map((line) => line.trim().split(/\s+/))
    .find(([, id]) => id === segment);
  // PostgreSQL records the segment in line 7, and its creator in line 1.
  writeFileSync(join(disk, "postmaster.pid"), `${row?.[4]}${"\n".repeat(6)}${row?.[0]} ${segment}\n`);
  const stateFile = join(folder, "state.json");
  writeFileSync(stateFile, JSON.stringify({ processes: [], members: [{ dataDir: disk }] }));
  // The process counts as PostgreSQL because of its name and working directory.
  const program = join(folder, "postgres");
  copyFileSync(findTool("dd") ?? "", program);
  breakDisk(disk, { kind: "disk-hang" }, longMs);
  const server = spawn(program, ["if=/dev/null", "of=file"], { cwd: disk, stdio: "ignore" });
  await eventually("it hangs", 30_000, async () =>
    readFileSync(`/proc/${server.pid}/stat`, "utf8").includes(" (postgres) D "),
  );
  const reaper = spawn(process.execPath, [reaperMain, stateFile, folder], {
    stdio: ["pipe", "ignore", "inherit"],
  });
  reaper.stdin.end();
  await once(reaper, "exit");
  assert.equal(existsSync(folder), false);
  assert.equal(tryTool("ipcrm", ["-m", `${segment}`]).kind, "failed", "the segment was still there");
});

test("removing the disks below a directory leaves ordinary files alone", (t) => {
  const folder = temporaryDirectory(t);
  writeFileSync(join(folder, "file"), "");
  removeDisksBelow(folder);
  assert.ok(existsSync(join(folder, "file")));
});
