/**
 * A process tree that imitates a PostgreSQL member: named postgres, running in its data directory, with
 * children.
 */
import { spawn } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findTree } from "../../src/adapters/postgres/server/process/process-tree.ts";
import { eventually } from "../eventually.ts";

export interface FakeMember {
  readonly folder: string;
  readonly place: { readonly dataDir: string; readonly pidFile: string };
  /** Starts a postmaster and two children in their own sessions, and resolves when all are running. */
  start(): Promise<void>;
  /** Starts them without waiting. */
  launch(): void;
  /** The number of its running processes. */
  count(): number;
  remove(): void;
}

export function createFakeMember(): FakeMember {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-fencer-"));
  const dataDir = join(folder, "data");
  mkdirSync(dataDir);
  const place = { dataDir, pidFile: join(dataDir, "postmaster.pid") };
  const program = join(folder, "postgres");
  copyFileSync("/bin/sh", program);
  // The child ignores SIGTERM and stays in its directory, so only SIGKILL stops it. Its own children exit soon afterwards.
  const child = `trap "" TERM; while :; do sleep 1; done`;
  const script = `echo $$ > postmaster.pid; setsid ${program} -c '${child}' & ${program} -c '${child}' & wait`;
  writeFileSync(join(folder, "member.sh"), script);
  const count = () => findTree(place).length;
  const launch = () =>
    spawn(program, [join(folder, "member.sh")], { cwd: dataDir, detached: true, stdio: "ignore" }).unref();
  return {
    folder,
    place,
    count,
    launch,
    async start() {
      launch();
      // Postmaster, two children, and the sleeps of both: orphans must be found too.
      await until(() => existsSync(place.pidFile) && 5 <= count(), 60_000, "the fake member started");
    },
    remove() {
      // A shell whose sleep is killed first starts another, which briefly has neither a name nor a working directory.
      for (let quiet = 0; quiet < 3; quiet++) {
        const tree = findTree(place);
        if (tree.length > 0) quiet = -1;
        for (const { pid } of tree) end(pid);
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
      }
      rmSync(folder, { recursive: true, force: true });
    },
  };
}

function end(pid: number): void {
  try {
    process.kill(pid, "SIGKILL");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}

export async function until(
  holds: () => boolean | Promise<boolean>,
  withinMs: number,
  what: string,
): Promise<void> {
  await eventually(what, withinMs, holds, 2);
}
