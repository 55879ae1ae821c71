/** An installation on `Machines`, set up and operated only through the `holdfast` command. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import {
  appendFileSync,
  chmodSync,
  closeSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { AgentClient, operatorConnector } from "../../../src/adapters/client.ts";
import { logFileIn } from "../../../src/cli/setup/background.ts";
import { filesIn } from "../../../src/cli/setup/host.ts";
import type { DataStoreView, StatusView } from "../../../src/core/model/status.ts";
import { packageDirectory } from "../../../src/host/program-file.ts";
import { readToken } from "../../../src/host/token.ts";
import { holdfast, type Run } from "../run.ts";
import { Machines } from "./machines.ts";
import { TopologyEdits } from "./topology-edits.ts";

export class Installation implements Disposable {
  readonly home = mkdtempSync(join(tmpdir(), "hosts-"));
  readonly machines: Machines;
  /** Machine -> directory of the version that it has installed. Default: this one. */
  readonly versions = new Map<string, string>();
  /** Set it at the end: otherwise the logs are kept. */
  hasPassed = false;
  readonly #interrupt = () => process.exit(130);
  readonly #cleanUp = () => this[Symbol.dispose]();

  constructor(names: readonly string[]) {
    // PostgreSQL runs as another user.
    chmodSync(this.home, 0o755);
    this.machines = new Machines(names);
    process.on("SIGTERM", this.#interrupt).on("SIGINT", this.#interrupt).on("exit", this.#cleanUp);
  }

  stateDir = (machine: string) => join(this.home, machine, "state");
  files = (machine: string) => filesIn(join(this.home, machine, "etc"));

  /** Runs `holdfast ...args` there. */
  try(machine: string, ...args: readonly string[]): Promise<Run> {
    const options = { command: this.#command(machine), cwd: this.home, timeoutMs: 180_000 };
    return holdfast([...args, ...this.#place(machine, args[0] ?? "")], options);
  }

  /** The same, and it must succeed. */
  async run(machine: string, ...args: readonly string[]): Promise<Run> {
    const run = await this.try(machine, ...args);
    const entry = `${new Date().toISOString()} ${machine}: holdfast ${args.join(" ")}\n${run.stdout}${run.stderr}`;
    appendFileSync(join(this.home, "commands.log"), entry);
    assert.equal(run.code, 0, entry);
    return run;
  }

  /** `holdfast init` on the machine west, for the regions west and east and the witness north. */
  init(...more: readonly string[]): Promise<Run> {
    const at = (name: string) => `${name}=${this.machines.address(name)}`;
    const regions = ["--region", at("west"), "--region", at("east"), "--witness", at("north")];
    return this.run("west", "init", "--name", "shop", ...regions, ...more);
  }

  /** Invites `host` on `inviter`, and joins it on `machine`. */
  async join(inviter: string, host: string, machine = host, ...more: readonly string[]): Promise<Run> {
    const { stdout } = await this.run(inviter, "invite", host);
    return this.run(machine, "join", stdout.trim().split(" ").at(-1) ?? "", ...more);
  }

  async apply(machine: string, edit: (running: TopologyEdits) => TopologyEdits): Promise<Run> {
    const file = join(this.home, "next.yaml");
    const { stdout } = await this.run(machine, "apply", "--print");
    writeFileSync(file, edit(new TopologyEdits(this, stdout)).text);
    return this.run(machine, "apply", file, "--yes");
  }

  /** Starts what a service manager would after a reboot. */
  boot(machine: string): void {
    const [program = "", ...args] = [...this.#command(machine), "run", ...this.#place(machine, "run")];
    const log = openSync(logFileIn(this.stateDir(machine)), "a");
    spawn(program, args, { detached: true, stdio: ["ignore", log, log] }).unref();
    closeSync(log);
  }

  /** Waits until the status of that machine's agent satisfies `holds`, and returns its data store. */
  async until(
    machine: string,
    what: string,
    holds: (store: DataStoreView, view: StatusView) => boolean,
  ): Promise<DataStoreView> {
    const { token } = this.files(machine);
    const address = { host: this.machines.address(machine), port: 7400 };
    const connector = operatorConnector([token]);
    const client = new AgentClient({ address, token: readToken(token) ?? "", timeoutMs: 3000, connector });
    try {
      for (const deadline = performance.now() + 90_000; ; await sleep(300)) {
        const view = await client.status().catch(() => null);
        const store = view?.dataStores[0];
        if (store && holds(store, view)) return store;
        if (deadline < performance.now())
          assert.fail(`still not: ${what}\n${(await this.try(machine, "status")).stdout}`);
      }
    } finally {
      await client.close();
    }
  }

  /** Until all standbys stream, and one could take over. */
  untilHealthy(machine: string): Promise<DataStoreView> {
    return this.until(
      machine,
      "all standbys stream",
      ({ primary, members, durable, takeover }) =>
        members.every(({ name, streaming }) => streaming || name === primary?.member) &&
        (members.some(({ name }) => durable.standbys.includes(name)) ||
          // A primary without neighbours has no standby in another zone.
          (members.filter(({ region }) => region === primary?.region).length === 1 &&
            0 < (takeover?.lossMaxMs ?? 0))) &&
        takeover !== undefined &&
        takeover.needs !== "repair",
    );
  }

  /** Of the application. Default: through the edge of that machine. */
  databaseUrl(machine: string, port = 7432): string {
    const { app } = JSON.parse(readFileSync(join(this.files("west").secrets, "postgres.json"), "utf8"));
    return `postgres://app:${encodeURIComponent(app)}@${this.machines.address(machine)}:${port}/shop`;
  }

  [Symbol.dispose](): void {
    this.machines.remove();
    process.off("SIGTERM", this.#interrupt).off("SIGINT", this.#interrupt).off("exit", this.#cleanUp);
    if (this.hasPassed) rmSync(this.home, { recursive: true, force: true, maxRetries: 10 });
    else console.error(`logs: ${logFileIn(this.stateDir("*"))}`);
  }

  #command(machine: string): readonly string[] {
    const program = join(this.versions.get(machine) ?? packageDirectory, "bin/holdfast.mjs");
    // A private /dev/shm and IPC namespace, so that a killed PostgreSQL leaves no shared memory behind.
    // The runner's temporary directory may be in the shared one, and must stay visible.
    const script = `exec 9<"$0" && mount -t tmpfs shm /dev/shm && mkdir -p "$0" &&
      mount --no-canonicalize --rbind /proc/self/fd/9 "$0" && exec "$@" 9<&-`;
    const ownMemory = ["unshare", "--ipc", "--mount", "sh", "-c", script, tmpdir()];
    return [...this.machines.prefix(machine), ...ownMemory, process.execPath, program];
  }

  #place(machine: string, command: string): readonly string[] {
    const { topology, token } = this.files(machine);
    const directories = ["--config-dir", join(topology, ".."), "--state-dir", this.stateDir(machine)];
    if (command === "init" || command === "join") return [...directories, "--user", "root"];
    return ["invite", "run", "store", "uninstall"].includes(command)
      ? directories
      : ["--topology", topology, "--token-file", token];
  }
}
