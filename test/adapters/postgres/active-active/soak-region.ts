/**
 * The servers of one region in `soak.test.ts`: killing and stopping them, and finding sessions that waited in
 * them.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { findPostmaster } from "../../../../src/adapters/postgres/server/process/postmaster.ts";
import type { Database } from "../../../../src/ports/database.ts";
import { ok, within } from "../../../contract/database.ts";
import { type Relay, startRelay } from "../../etcd/blackhole.ts";
import { Lab } from "../lab.ts";
import type { Place } from "./sharing-world.ts";

/** PostgreSQL logs longer lock waits, with the lock's holder. */
export const waitMaxMs = 50;
const settings = {
  dynamic_shared_memory_type: "mmap",
  log_lock_waits: "on",
  log_connections: "on",
  deadlock_timeout: `${waitMaxMs}ms`,
};
const patiently = () => within(120_000);

/** `holder`: the application that had the lock. */
export interface Wait {
  readonly holder: string;
  readonly ms: number;
}

export class SoakRegion implements Place, AsyncDisposable {
  readonly name: string;
  readonly lab: Lab;
  readonly database = "orders";
  member = "pg-a";
  /** Users connect through the gates. */
  leads = true;
  /** Other regions connect through these. */
  readonly relays: Relay[] = [];
  readonly #servers = new Map<string, Database>();
  #epoch = 1;

  private constructor(name: string, lab: Lab) {
    this.name = name;
    this.lab = lab;
  }

  /** `look` receives all traffic between it and other regions. */
  static async start(binDir: string, name: string, hasStandby: boolean, look: (data: Buffer) => void) {
    const lab = await Lab.make(binDir, hasStandby ? ["pg-a", "pg-b"] : ["pg-a"], undefined, true);
    const region = new SoakRegion(name, lab);
    for (const { name, address } of lab.store.members) {
      region.#servers.set(name, await lab.open(name, { settings }));
      region.relays.push(await startRelay(address.port, 0, look));
    }
    ok(await region.#primary.initialize({ epoch: 1 }, patiently()));
    await region.#lead();
    return region;
  }

  get ports(): readonly number[] {
    return this.relays.map(({ port }) => port);
  }

  get #primary(): Database {
    return this.#servers.get(this.member) as Database;
  }

  get #standby(): string | undefined {
    return [...this.#servers.keys()].find((name) => name !== this.member);
  }

  /** Its standby takes over. Without a standby, it restarts. */
  async killPrimary(): Promise<void> {
    this.leads = false;
    const postmaster = findPostmaster(this.lab.member(this.member).dataDir);
    assert.ok(postmaster);
    process.kill(postmaster.pid, "SIGKILL");
    ok(await this.#primary.end(patiently()));
    const basis = ++this.#epoch;
    const standby = this.#standby;
    this.member = standby ?? this.member;
    ok(await this.#primary[standby ? "seal" : "startSealed"]({ basis }, patiently()));
    await this.#lead();
  }

  /** Users are admitted once commits wait for the standby, so that it can take over at any moment. */
  async #lead(): Promise<void> {
    const [epoch, standby] = [this.#epoch, this.#standby];
    ok(await this.#primary.promote({ epoch, acknowledgements: 0, standbys: [] }, patiently()));
    if (standby !== undefined) {
      const request = { upstream: this.lab.upstream(this.member, epoch), onProgress: () => undefined };
      const signal = patiently();
      const rejoin = () => (this.#servers.get(standby) as Database).rejoin(request, signal);
      let outcome = await rejoin();
      while (outcome.kind !== "succeeded" && !signal.aborted) outcome = await rejoin();
      ok(outcome);
      ok(await this.#primary.setQuorum({ epoch, acknowledgements: 1, standbys: [standby] }, patiently()));
      const user = await this.lab.admin(this.member);
      await user.query("select pg_logical_emit_message(true, 'soak', 'the standby has all')");
      await user.end();
    }
    this.leads = true;
  }

  /** Lock waits of users' sessions, which have no name, that exceeded `waitMaxMs`. */
  get waits(): readonly Wait[] {
    return this.lab.store.members.flatMap(({ dataDir }) => {
      const names = new Map<string, string>();
      const last = new Map<string, { holder: string; ms: number }>();
      const waits: Wait[] = [];
      for (const line of readFileSync(`${dataDir}.holdfast/postgresql.log`, "utf8").split("\n")) {
        const pid = /\[(\d+)\]/.exec(line)?.[1] ?? "";
        if (line.includes("connection authorized"))
          names.set(pid, /application_name=(\S+)/.exec(line)?.[1] ?? "user");
        const holders = /holding the lock: ([\d, ]*)\./.exec(line)?.[1]?.split(", ");
        if (holders && names.get(pid) === "user") {
          const wait = { holder: holders.map((one) => names.get(one) ?? "unknown").join(), ms: waitMaxMs };
          last.set(pid, wait);
          waits.push(wait);
        }
        const [wait, ms] = [last.get(pid), / acquired .* after ([\d.]+) ms/.exec(line)?.[1]];
        if (wait && ms) wait.ms = Math.round(Number(ms));
      }
      return waits;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const relay of this.relays) await relay[Symbol.asyncDispose]();
    await this.lab[Symbol.asyncDispose]();
  }
}
