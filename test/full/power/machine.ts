/** A machine with its own processes and two disks, which loses everything that was not synced when its power is cut. */
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { loseUnsynced, makeDisk, removeDisksBelow } from "../../../src/lab/net/disk.ts";

const namespaces = ["--pid", "--mount", "--ipc"];

export class Machine {
  readonly disk: string;
  readonly walDisk: string;
  /** How often a cut has lost a control file, which shows that the disks behave as intended. */
  lossyCuts = 0;
  readonly #directory: string;
  #init: { readonly pid: string; readonly exited: Promise<unknown> } | null = null;

  constructor(directory: string) {
    this.#directory = directory;
    [this.disk, this.walDisk] = [join(directory, "a"), join(directory, "b")];
    for (const disk of [this.disk, this.walDisk]) makeDisk(disk, false, 6144);
  }

  async boot(): Promise<void> {
    // The disks may be below /dev/shm, which the machine gets anew at each boot.
    const script = `cd "$0"; mount -t tmpfs tmpfs /dev/shm; mkdir -p "$0"; mount --no-canonicalize --rbind . "$0"
      cat /proc/sys/kernel/random/uuid > /dev/shm/boot_id
      mount --bind /dev/shm/boot_id /proc/sys/kernel/random/boot_id; echo; read -r _`;
    // It ends with the test, which holds its standard input.
    const shell = ["bash", "-ec", script, this.#directory];
    const child = spawn("unshare", [...namespaces, "--mount-proc", "--kill-child", ...shell]);
    const exited = once(child, "exit");
    await once(child.stdout, "data");
    this.#init = {
      pid: execFileSync("pgrep", ["--parent", `${child.pid}`], { encoding: "utf8" }).trim(),
      exited,
    };
  }

  async run(command: readonly string[], env: NodeJS.ProcessEnv = {}) {
    const { pid } = this.#init ?? assert.fail("the machine is off");
    const child = spawn("nsenter", ["--target", pid, ...namespaces, ...command], {
      env: { ...process.env, ...env },
      stdio: ["ignore", "pipe", "pipe"],
    });
    const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), once(child, "exit")]);
    return { code: child.exitCode, stdout, stderr };
  }

  async cutPower(): Promise<void> {
    await this.#kill();
    const control = join(this.disk, `control-${performance.now()}`);
    writeFileSync(control, "unsynced");
    for (const disk of [this.disk, this.walDisk]) loseUnsynced(disk);
    for (const disk of [this.disk, this.walDisk]) {
      execFileSync("umount", [disk]);
      // A namespace of another test may keep the old file system alive, so the new one gets a copy.
      execFileSync("sh", ["-ec", 'cp --sparse=always img new; mv new img; mount -o loop img "$0"', disk], {
        cwd: `${disk}.under`,
      });
    }
    if (!existsSync(control) || readFileSync(control, "utf8") !== "unsynced") this.lossyCuts++;
  }

  async #kill(): Promise<void> {
    if (this.#init) process.kill(Number(this.#init.pid), "SIGKILL");
    await this.#init?.exited;
    this.#init = null;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#kill();
    removeDisksBelow(this.#directory);
  }
}
