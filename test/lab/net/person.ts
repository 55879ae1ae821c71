/**
 * A non-root user with private directories: the current user, or a standard Debian account when tests run as
 * root.
 */
import assert from "node:assert/strict";
import { type ChildProcess, type SpawnSyncReturns, spawn, spawnSync } from "node:child_process";
import { chownSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { programFile } from "../../../src/host/program-file.ts";

const cli = programFile("src/cli/cli.ts");
const source = new URL("../../../src/lab/", import.meta.url);
const isRoot = process.geteuid?.() === 0;
/** Not `nobody`, whose ID stands for unmapped users in a namespace. */
const userOfDebian = "daemon";

export class Person implements Disposable {
  readonly uid: number;
  /** The user's temporary directory. */
  readonly folder: string;
  readonly #prefix: readonly string[];
  readonly #env: NodeJS.ProcessEnv;

  constructor() {
    const [uid, gid] = isRoot ? idsOf(userOfDebian) : [process.getuid?.() ?? 0, process.getgid?.() ?? 0];
    this.uid = uid;
    this.folder = mkdtempSync(join(tmpdir(), "hf-person-"));
    const home = join(this.folder, "home");
    mkdirSync(home);
    for (const folder of [this.folder, home]) chownSync(folder, uid, gid);
    const user = [`--reuid=${uid}`, `--regid=${gid}`, "--clear-groups"];
    this.#prefix = isRoot ? ["setpriv", ...user] : [];
    // The PATH of an ordinary login, without root's tools.
    const PATH = "/usr/local/bin:/usr/bin:/bin";
    this.#env = { ...process.env, HOME: home, TMPDIR: this.folder, XDG_CACHE_HOME: undefined, PATH };
  }

  get labsFolder(): string {
    return join(this.folder, `holdfast-labs-${this.uid}`);
  }

  /** Why this user cannot run this clone, such as a home directory that only root may enter. */
  get missing(): readonly string[] {
    const unread = [process.execPath, cli].filter((path) => this.#run(["test", "-r", path]).status !== 0);
    return unread.map((path) => `users other than root may not read ${path}: clone to another folder`);
  }

  /** The returned process executes the command, and keeps its ID. */
  start(...args: readonly string[]): ChildProcess {
    const [command = "", ...rest] = [...this.#prefix, process.execPath, cli, ...args];
    return spawn(command, rest, { stdio: ["ignore", "ignore", "inherit"], env: this.#env });
  }

  holdfast(...args: readonly string[]): SpawnSyncReturns<string> {
    return this.#run([process.execPath, cli, ...args]);
  }

  /** Runs `holdfast` where users may not create namespaces. That limit is itself set inside a namespace. */
  holdfastAlone(...args: readonly string[]): SpawnSyncReturns<string> {
    const same = ["--user", "--map-current-user", "--keep-caps"];
    const forbid = 'echo 0 >/proc/sys/user/max_user_namespaces && exec "$@"';
    return this.#run(["unshare", ...same, "sh", "-c", forbid, "sh", process.execPath, cli, ...args]);
  }

  /** Runs `script` as this user, with the exports of `file`. The script returns its result with `tell(value)`. */
  ask(file: string, script: string): unknown {
    const text = `import * as part from "${new URL(file, source).href}"; const tell = (value) => console.log(JSON.stringify(value)); ${script}`;
    const { status, stdout, stderr } = this.#run([process.execPath, "--input-type=module", "-e", text]);
    assert.equal(status, 0, stderr);
    return JSON.parse(stdout);
  }

  [Symbol.dispose](): void {
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  }

  #run(what: readonly string[]): SpawnSyncReturns<string> {
    const [command = "", ...rest] = [...this.#prefix, ...what];
    return spawnSync(command, rest, {
      encoding: "utf8",
      env: this.#env,
      cwd: this.folder,
      timeout: 120_000,
      killSignal: "SIGKILL",
    });
  }
}

function idsOf(name: string): [uid: number, gid: number] {
  const line = readFileSync("/etc/passwd", "utf8")
    .split("\n")
    .find((each) => each.startsWith(`${name}:`));
  assert.ok(line, `there is no user ${name}`);
  const [, , uid, gid] = line.split(":").map(Number);
  return [uid ?? 0, gid ?? 0];
}
