/** Hosts of an installation on this machine, as their commands see them. */
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { terminateServer } from "../../src/adapters/postgres/server/process/terminate.ts";
import { runningIn, stopRunning } from "../../src/cli/setup/background.ts";
import { holdfast, type Run } from "./run.ts";

export class Hosts<Host extends string> {
  readonly home = mkdtempSync(join(tmpdir(), "hosts-"));
  readonly #names: readonly Host[];
  /** What the hosts run instead of this checkout's command. */
  command: readonly string[] | undefined;

  /** Linux routes all of 127.0.0.0/8 to its loopback interface, so each address can be a host. */
  constructor(addresses: Readonly<Record<Host, string>>) {
    this.#names = Object.keys(addresses) as Host[];
    // PostgreSQL runs as an unprivileged user, even if the test runs as root.
    chmodSync(this.home, 0o755);
  }

  configDir = (host: Host) => join(this.home, host, "etc");
  stateDir = (host: Host) => join(this.home, host, "state");

  on(host: Host, ...args: readonly string[]): Promise<Run> {
    const place = ["--config-dir", this.configDir(host), "--state-dir", this.stateDir(host)];
    const user = process.getuid?.() === 0 && /init|join/.test(args[0] ?? "") ? ["--user", "root"] : [];
    const { home: cwd, command } = this;
    return holdfast([...args, ...place, ...user], { cwd, command, timeoutMs: 240_000 });
  }

  /** Stops every process of the hosts. `members` are in the state directory of the first host, which wrote the topology. */
  async end(members: readonly string[]): Promise<void> {
    const running = this.#names.map((host) => runningIn(this.stateDir(host)));
    await Promise.all(running.flatMap((pid) => (pid === null ? [] : [stopRunning(pid)])));
    for (const member of members) await terminateServer(join(this.stateDir(this.#names[0] as Host), member));
  }

  async remove(members: readonly string[]): Promise<void> {
    await this.end(members);
    rmSync(this.home, { recursive: true, force: true });
  }
}

/** Region -> token, as `holdfast init` prints them. */
export function tokensIn({ stdout }: Run): ReadonlyMap<string, string> {
  const found = stdout.matchAll(/^ {2}(\w+)\n {4}holdfast join (\S+)$/gm);
  return new Map([...found].map(([, region = "", token = ""]) => [region, token]));
}
