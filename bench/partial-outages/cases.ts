/** The cases of `partial-outages`: conditions that must move nothing, and faults from public post-mortems. */
import { dirname } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { seededRandom } from "../../src/core/model/primitives/random.ts";
import { regionNames } from "../../src/lab/layout.ts";
import { breakDisk } from "../../src/lab/net/disk.ts";
import { cut } from "../../src/lab/scenarios/cut.ts";
import type { Lab } from "../../src/lab/scenarios/lab.ts";
import { asAdmin } from "../../src/lab/sql-session.ts";
import { primaryRegionOf } from "../shared/lab.ts";
import { connect } from "../shared/writers.ts";
import type { ServiceFault, Site } from "./site.ts";

export interface Stage {
  readonly lab: Lab;
  readonly site: Site;
  /** The service whose users the case measures. */
  readonly service: string;
  readonly forMs: number;
}

export interface Case {
  readonly name: string;
  /** Whether it has a service of its own, so that it can run beside others. */
  readonly isOfService?: true;
  run(stage: Stage): Promise<void>;
}

/** Cases that run at the same time. */
export interface Round {
  readonly seconds: number;
  readonly cases: readonly Case[];
}

/** Where the faults of services are, and most users enter. */
export const faultyRegion = regionNames[0];
const chance = seededRandom(1, "partial outages");

/** Runs statements in one session of the application. */
export async function runSql(lab: Lab, ...statements: readonly string[]): Promise<void> {
  const { ports, host } = primaryRegionOf(lab);
  const client = await connect(lab.world.databaseUrl(ports.edgeTcp, host));
  try {
    for (const statement of statements) await client.query(statement);
  } finally {
    await client.end();
  }
}

async function repeat(forMs: number, round: () => Promise<unknown>): Promise<void> {
  for (const until = performance.now() + forMs; performance.now() < until;) await round();
}

async function freeze({ lab, forMs }: Stage): Promise<void> {
  const broken = breakDisk(dirname(primaryRegionOf(lab).member?.dataDir ?? ""), { kind: "disk-hang" }, forMs);
  await pause(forMs);
  await broken.end(AbortSignal.timeout(10_000));
}

async function failing({ site, service, forMs }: Stage, fault: ServiceFault): Promise<void> {
  site.faults.set(service, fault);
  await pause(forMs);
  site.faults.delete(service);
}

const fill = (rows: number) =>
  `insert into bulk select n, repeat(md5(n::text), 20) from generate_series(1, ${rows}) n`;

/** The checkpoints also keep the WAL within the lab's small volumes. */
const checkpoint = ({ world }: Lab) =>
  Promise.all(regionNames.map((name) => asAdmin(world, name, "checkpoint")));

const alone = (name: string, seconds: number, run: Case["run"]): Round => ({
  seconds,
  cases: [{ name, run }],
});

/** Ten minutes in all, with the pauses between the rounds. */
export const calm: readonly Round[] = [
  alone("load", 60, ({ forMs }) => pause(forMs)),
  alone("freezes", 45, (stage) =>
    repeat(stage.forMs, () => freeze({ ...stage, forMs: 3000 }).then(() => pause(12_000))),
  ),
  alone("lock", 70, ({ lab, forMs }) =>
    runSql(
      lab,
      "begin",
      "lock table ticks, visits in share mode",
      `select pg_sleep(${forMs / 1000})`,
      "commit",
    ),
  ),
  alone("bulk-load", 70, ({ lab, forMs }) =>
    repeat(forMs, () => runSql(lab, fill(100_000), "truncate bulk").then(() => checkpoint(lab))),
  ),
  alone("checkpoints", 70, async ({ lab, forMs }) => {
    // Each checkpoint has the whole table to write, and makes the next update log every page again.
    await runSql(lab, fill(10_000));
    await repeat(forMs, () =>
      runSql(lab, "update bulk set n = n + 1", "vacuum bulk").then(() => checkpoint(lab)),
    );
  }),
  alone("bad-release", 60, (stage) => failing(stage, () => (chance() < 0.3 ? { status: 500 } : null))),
  alone("slow-release", 45, (stage) => failing(stage, () => ({ delayMs: 200 }))),
  alone("crawler", 60, async (stage) => {
    const { lab, site, service, forMs } = stage;
    const crawl = () => site.send(lab.world.region(faultyRegion), "GET", `/${service}/archive`);
    await Promise.all([
      failing(stage, ({ route }) => (route === "archive" ? { status: 500 } : null)),
      repeat(forMs, () => Promise.all([crawl(), pause(40)])),
    ]);
  }),
  alone("load-again", 40, ({ forMs }) => pause(forMs)),
];

const inOneRegion = (name: string, fault: ServiceFault): Case => ({
  name,
  isOfService: true,
  run: (stage) => failing(stage, (asked) => (asked.region === faultyRegion ? fault(asked) : null)),
});

/** contributing/benchmarks.md has their sources. */
export const postMortems: readonly Round[] = [
  {
    seconds: 40,
    cases: [
      inOneRegion("dynamodb-2015", () => (chance() < 0.55 ? { status: 500 } : null)),
      inOneRegion("s3-2017", ({ route }) => (route === "search" ? null : { status: 503 })),
      inOneRegion("tokyo-2019", () => (chance() < 1 / 3 ? { status: "reset" } : null)),
      inOneRegion("kinesis-2020", () => (chance() < 0.4 ? { delayMs: 30_000 } : null)),
      inOneRegion("us-east-2021", () => ({ delayMs: 2000, ...(chance() < 0.1 && { status: 504 }) })),
      inOneRegion("slack-2021", () => (performance.now() % 6000 < 2000 ? { status: 502 } : null)),
      {
        name: "cloudflare-2019",
        isOfService: true,
        run: (stage) => failing(stage, () => (chance() < 0.8 ? { status: 502 } : null)),
      },
    ],
  },
  alone("ebs-2011", 25, freeze),
];

/** This post-mortem needs a deployment of its own, because the failover of `ebs-2011` starts a hold-down that also covers lossy links. */
export const packetLoss: readonly Round[] = [
  alone("google-2019", 40, async ({ lab, forMs }) => {
    cut(lab.network, { kind: "loss", region: primaryRegionOf(lab).name, percent: 30 }, forMs);
    await pause(forMs);
  }),
];

/** The tenth post-mortem. It needs a deployment of its own, because a service leaves only one region in each hold-down. */
export const cutLink: readonly Round[] = [
  alone("cloudflare-2020", 25, async ({ lab, forMs }) => {
    const region = primaryRegionOf(lab).name;
    cut(lab.network, { kind: "link", region, to: regionNames.find((name) => name !== region) ?? "" }, forMs);
    await pause(forMs);
  }),
];
