/** The checks that span all rounds of `lab chaos --installed`: SQL drivers, resource growth, and a restore from each archive destination. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Client, ClientConfig } from "pg";
import { terminateServer } from "../../adapters/adapters.ts";
import { type Attempt, judge } from "../drivers/judge.ts";
import { schema } from "../drivers/workload.ts";
import { restoredCopyOf, runRestore } from "../dropped-table.ts";
import { pause } from "../faults.ts";
import { hostsWith } from "../hosts.ts";
import { readOrders } from "../oracle/rows.ts";
import type { Objective } from "../report/report.ts";
import type { ScenarioOptions } from "../scenarios/play.ts";
import { objective } from "../scenarios/verdict.ts";
import { openSession } from "../sql-session.ts";
import { AcknowledgedOrders } from "./acknowledged-orders.ts";
import { DriverSessions } from "./driver-sessions.ts";
import type { Growth } from "./growth.ts";
import { crashesOf, kindsThatNeverSucceed } from "./product-failures.ts";
import { type JudgedSeries, Resources } from "./resources.ts";

export interface SoakReport {
  /** Empty until the last round is over. */
  readonly checks: readonly Objective[];
  /** Driver -> `ok`, `closed` or a SQLSTATE -> transactions. */
  readonly drivers: Readonly<Record<string, Readonly<Record<string, number>>>>;
  readonly resources: readonly JudgedSeries[];
}

interface SoakOptions extends Pick<ScenarioOptions, "lab" | "reportProgress" | "signal"> {
  readonly drivers: readonly string[];
  readonly isSynchronous: boolean;
}

/** An archive that is further behind raises an alert. */
const archiveLagMaxMs = 15_000;

export class Soak {
  readonly orders = new AcknowledgedOrders();
  readonly #resources = new Resources();
  readonly #checks: Objective[] = [];
  readonly #options: SoakOptions;
  readonly #url: string;
  readonly #sessions: DriverSessions;

  private constructor(options: SoakOptions, urls: readonly string[]) {
    this.#options = options;
    this.#url = urls[0] ?? "";
    this.#sessions = new DriverSessions(options.drivers, urls);
  }

  static async start(options: SoakOptions): Promise<Soak> {
    const { world } = options.lab;
    const urls = hostsWith("edge", world.layout.regions).map(({ host, ports }) =>
      world.databaseUrl(ports.edgeTcp, host),
    );
    await using owner = await openSession(urls[0] ?? "", 30_000, 30_000);
    await owner.query(schema);
    return new Soak(options, urls);
  }

  async betweenRounds(): Promise<void> {
    await this.#sessions.untilCommitted(this.#options.signal);
    await this.#resources.sample(this.#options.lab);
  }

  async finish(): Promise<void> {
    const { lab, reportProgress, signal, isSynchronous } = this.#options;
    this.#checkGrowth();
    this.#checkProductFailures();
    await this.#sessions.stop(signal);
    await using primary = await openSession(this.#url, 30_000, 60_000);
    const attempts = isSynchronous
      ? this.#sessions.attempts
      : await excuseLost(primary, this.#sessions.attempts);
    await this.#compare("primary", this.#url, attempts);
    await pause(archiveLagMaxMs, signal);
    const copy = restoredCopyOf(lab.world.layout);
    for (const { name } of lab.topology.dataStores[0]?.archive?.places ?? []) {
      try {
        await runRestore(lab.world.layout, ["--to", "latest", "--from", name], reportProgress, signal);
        const [, , , port, host] = readFileSync(join(copy, "postmaster.pid"), "utf8").split("\n");
        const address = { host, port: Number(port), user: "holdfast", database: "orders" };
        await this.#compare(`restore-${name}`, address, attempts);
        await runRestore(lab.world.layout, ["--end"], reportProgress, signal);
      } finally {
        await terminateServer(copy);
      }
    }
  }

  report(): SoakReport {
    const drivers: Record<string, Record<string, number>> = {};
    for (const { client, outcome } of this.#sessions.attempts) {
      const name = this.#options.drivers[client] ?? "";
      drivers[name] = { ...drivers[name], [outcome]: (drivers[name]?.[outcome] ?? 0) + 1 };
    }
    return { checks: this.#checks, drivers, resources: this.#resources.judge() };
  }

  [Symbol.dispose](): void {
    this.#sessions[Symbol.dispose]();
  }

  #checkGrowth(): void {
    for (const [resource, series] of Map.groupBy(this.#resources.judge(), (one) => one.resource)) {
      const count = (verdict: Growth) => series.filter(({ growth }) => growth === verdict).length;
      const judged = count("bounded") + count("unbounded");
      if (judged > 0)
        this.#expectNone(
          `growth-${resource}`,
          `${resource}: unbounded series, of ${judged}`,
          count("unbounded"),
        );
      else if (count("not-judged") === 0)
        this.#options.reportProgress(`the run was too short to judge the growth of ${resource}`);
    }
  }

  #checkProductFailures(): void {
    const { lab, reportProgress } = this.#options;
    const crashes = lab.world.processes().flatMap(crashesOf);
    for (const crash of crashes) reportProgress(crash);
    this.#expectNone("crashes", "crashes of agents, edges and fencers", crashes.length);
    const requests = [...lab.observer.seen.requests.values()];
    for (const { kind, status, detail } of requests) reportProgress(`${kind} ${status}: ${detail}`);
    const label = `kinds of planned operation that never succeeded, in ${requests.length} requests`;
    this.#expectNone("operations", label, kindsThatNeverSucceed(requests).length);
  }

  async #compare(name: string, address: string | ClientConfig, attempts: readonly Attempt[]): Promise<void> {
    const { lost, doubled } = this.orders.compare(await readOrders(address));
    this.#expectNone(`${name}-lost`, `${name}: orders lost, of ${this.orders.size}`, lost);
    this.#expectNone(`${name}-doubled`, `${name}: orders doubled`, doubled);
    await using reader = await openSession(address, 30_000, 60_000);
    const { history, wrong } = await judge(reader, attempts);
    const findings = [
      ...history.problems,
      ...history.findings.map(({ because }) => because),
      ...Object.entries(wrong).flatMap(([what, count]) => (count > 0 ? `${count} wrong ${what}` : [])),
    ];
    for (const finding of findings) this.#options.reportProgress(`${name}: ${finding}`);
    const label = `${name}: findings in ${attempts.length} driver transactions`;
    this.#expectNone(`${name}-drivers`, label, findings.length);
  }

  #expectNone(id: string, label: string, count: number): void {
    this.#checks.push(objective(id, label, "count", 0, count));
  }
}

/** Asynchronous replication may lose whole transactions. The rounds check the age of such losses on the orders. */
async function excuseLost(primary: Client, attempts: readonly Attempt[]): Promise<readonly Attempt[]> {
  const { rows } = await primary.query<{ tag: string }>("select tag from ledger");
  const stored = new Set(rows.map(({ tag }) => tag));
  return attempts.map((one) => (stored.has(one.tag) ? one : { ...one, outcome: "lost", id: "" }));
}
