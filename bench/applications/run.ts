/** Runs one application under `holdfast dev`, with logged-in users, and loses the primary's region again and again. */
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { freePort } from "../../src/adapters/adapters.ts";
import { monotonicNow } from "../../src/host/monotonic.ts";
import { Dev } from "../../src/lab/dev/dev.ts";
import { runFault, untilRedundant } from "../../src/lab/drill.ts";
import { faultDurationMs } from "../../src/lab/faults.ts";
import type { Fault, SessionEvent } from "./judge.ts";
import { RequestFailed, User } from "./user.ts";
import { applications } from "./visits.ts";

export interface RunOptions {
  readonly name: keyof typeof applications;
  readonly location: string;
  /** An empty directory for the application's files. */
  readonly folder: string;
  readonly usersPerRegion: number;
  readonly sessionContinuity: boolean;
  readonly signal: AbortSignal;
}

/** Mean pause of a user between two visits. */
const thinkMs = 2000;
/** Users do not pause for one to two times this before a fault, so that each has a request in flight. */
const rushMs = 1500;
const regionCount = 3;
const addressCount = 200;

export class Run {
  readonly dev: Dev;
  readonly users: User[] = [];
  readonly faults: Fault[] = [];
  /** Outcome -> SQL sessions that the edges of surviving regions recovered. */
  readonly recoveries: Record<string, number> = {};
  readonly #options: RunOptions;
  readonly #visiting: Promise<void>[] = [];
  #pace: "calm" | "rush" | "over" = "calm";

  private constructor(dev: Dev, options: RunOptions) {
    this.dev = dev;
    this.#options = options;
  }

  static async start(options: RunOptions): Promise<Run> {
    const { name, location, folder, usersPerRegion, sessionContinuity, signal } = options;
    const names = Array.from({ length: regionCount * usersPerRegion }, (_, at) => `user${at}`);
    const password = randomBytes(12).toString("hex");
    const script = fileURLToPath(new URL(`${name}.sh`, import.meta.url));
    const port = await freePort();
    const dev = await Dev.start({
      command: ["env", `USER_PASSWORD=${password}`, "sh", script, location],
      folder,
      port,
      signal,
      own: null,
      sessionContinuity,
      healthPath: null,
      dumps: [],
      requests: [],
      headers: {},
      perSecond: 0,
      report: (text) => console.error(`${name}: ${text}`),
      show: () => undefined,
    });
    const run = new Run(dev, options);
    try {
      for (const user of await run.#spread(names)) await applications[name].logIn(user, password);
    } catch (error) {
      await run.close();
      throw error;
    }
    for (const user of run.users) run.#visiting.push(run.#visit(user));
    // `stop` reports an error.
    Promise.all(run.#visiting).catch(() => undefined);
    return run;
  }

  /** The edge picks a user's region by client address. Tries addresses until each region has its share. */
  async #spread(names: readonly string[]): Promise<readonly User[]> {
    const until = monotonicNow() + 120_000;
    const reached = new Set<User["region"]>();
    for (let tries = 0; this.users.length < names.length; tries++) {
      const found = [...reached].join(", ");
      if (until < monotonicNow())
        throw new Error(`the edge does not route to every region, only to ${found}`);
      // A region that has just started gets no traffic yet.
      if (addressCount <= tries) await pause(100, undefined, { signal: this.#options.signal });
      const user = new User(names[this.users.length] ?? "", this.dev.places.front.http, tries % addressCount);
      await user.send("GET", "/robots.txt", ({ status }) => status < 500);
      const others = this.users.filter(({ region }) => region === user.region);
      // An address can change its region until the edge routes to all of them.
      if (user.region) reached.add(user.region);
      if (reached.size === regionCount && others.length < this.#options.usersPerRegion) this.users.push(user);
      else user.close();
    }
    return this.users;
  }

  async #visit(user: User): Promise<void> {
    const isAt = (pace: string) => this.#pace === pace;
    for (let number = 0; !isAt("over"); number++) {
      await applications[this.#options.name].visit(user, `${user.name}w${number}x`).catch((error) => {
        if (!(error instanceof RequestFailed)) throw error;
      });
      const until = monotonicNow() + Math.random() * 2 * thinkMs;
      do await pause(20);
      while (isAt("calm") && monotonicNow() < until);
    }
  }

  async loseRegion(fault: "region-kill" | "region-freeze"): Promise<void> {
    const { dev } = this;
    const { world, observer, topology } = dev;
    const { signal } = this.#options;
    await Promise.all(world.layout.regions.map(({ name }) => this.#untilServes(name)));
    const region = dev.primaryRegion;
    const others = world.layout.regions.map(({ name }) => name).filter((name) => name !== region);
    const logged = others.map((name) => this.#eventsOf(name).length);
    await this.#countRecoveries(others, -1);
    this.#pace = "rush";
    await pause(rushMs * (1 + Math.random()), undefined, { signal });
    dev.expectedExits.add(region);
    const epoch = dev.lease?.epoch ?? 0;
    const running = runFault(
      { world, observer, topology, fault, signal },
      region,
      faultDurationMs[fault],
      epoch,
    );
    const calm = setTimeout(() => (this.#pace = "calm"), rushMs);
    const { injection } = await running.finally(() => clearTimeout(calm));
    await dev.untilServing(region);
    await untilRedundant(observer, topology, 120_000, signal);
    dev.expectedExits.clear();
    await this.#countRecoveries(others, 1);
    const events = others.flatMap((name, at) => this.#eventsOf(name).slice(logged[at]));
    this.faults.push({ kind: fault, region, at: injection.at, until: monotonicNow(), events });
  }

  /** Until the region has responded to a new request of a user. */
  async #untilServes(region: string): Promise<void> {
    const since = monotonicNow();
    const hasServed = ({ sent }: User) =>
      sent.some((one) => one.region === region && since < one.sentAt && one.failure === null);
    while (!this.users.some(hasServed)) {
      if (since + 120_000 < monotonicNow()) throw new Error(`${region} has served no user for 120 s`);
      await pause(100, undefined, { signal: this.#options.signal });
    }
  }

  #eventsOf(region: string): readonly SessionEvent[] {
    return readFileSync(this.dev.world.one(region, "edge").spec.logFile, "utf8")
      .split("\n")
      .filter((line) => /^\{"event":"(session-not-moved|transaction-rolled-back)".*\}$/.test(line))
      .map((line) => ({ ...JSON.parse(line), region }));
  }

  async #countRecoveries(regions: readonly string[], sign: number): Promise<void> {
    const { world } = this.dev;
    for (const name of regions) {
      const url = `http://127.0.0.1:${world.region(name).ports.edgeAdmin}/metrics`;
      const text = await (await fetch(url)).text();
      for (const [, outcome = "", total] of text.matchAll(
        /sessions_recovered_total\{.*outcome="([\w-]+)".*\} (\d+)/g,
      ))
        this.recoveries[outcome] = (this.recoveries[outcome] ?? 0) + sign * Number(total);
    }
  }

  /** Resolves when every user has finished its visit. */
  async stop(): Promise<void> {
    this.#pace = "over";
    await Promise.all(this.#visiting);
  }

  async close(): Promise<void> {
    this.#pace = "over";
    for (const user of this.users) user.close();
    await this.dev.close();
  }
}
