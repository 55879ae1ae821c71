/**
 * `npm run bench -- sessions-loss`: what SQL clients in surviving regions notice when the region of the primary vanishes.
 *
 *     npm run bench -- sessions-loss --profiles fast,balanced --idle 100 --busy 20 --json FILE
 *
 * Needs Linux, root, and what `holdfast test lab` needs. Idle sessions have a setting for row-level security, busy ones write all the
 * time; a client whose session ends connects again. Exits 1 when less than 95 % of the idle sessions continue, when one continues
 * without its setting, when a busy one sees more than one error, or when an acknowledged row is lost or a row is duplicated.
 */
import { setTimeout as pause } from "node:timers/promises";
import { Client } from "pg";
import type { ProfileName } from "../src/core/model/profile.ts";
import type { RegionLayout } from "../src/lab/layout.ts";
import { cut } from "../src/lab/scenarios/cut.ts";
import { benchFlags, numberFlag } from "./parts/flags.ts";
import { primaryRegionOf, startBenchLab } from "./parts/lab.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  profiles: { type: "string", default: "fast,balanced" },
  idle: { type: "string", default: "50" },
  busy: { type: "string", default: "20" },
  json: { type: "string" },
});
const idleCount = numberFlag("idle", values.idle);
const busyCount = numberFlag("busy", values.busy);
/** A gate asks sessions that have rested for 2 to 4 s, 20 at a time. */
const restMs = 6000 + 100 * idleCount;

interface Writer {
  /** Numbers of its rows that were acknowledged. */
  readonly acknowledged: number[];
  readonly errors: string[];
}

async function measure(profile: ProfileName): Promise<Readonly<Record<string, number | string>>> {
  const { lab } = await startBenchLab(profile, 0);
  const connect = async ({ ports, host }: RegionLayout): Promise<Client> => {
    const connectionString = lab.world.databaseUrl(ports.edgeTcp, host);
    const client = new Client({ connectionString, connectionTimeoutMillis: 30_000, query_timeout: 60_000 });
    client.on("error", () => undefined);
    await client.connect();
    return client;
  };
  try {
    const primary = primaryRegionOf(lab);
    const living = lab.world.layout.regions.filter(({ name }) => name !== primary.name);
    const at = (index: number) => living[index % living.length] as RegionLayout;
    const first = await connect(at(0));
    await first.query("create table steps (who int, n int)");

    const idle: Client[] = [];
    for (let n = 0; n < idleCount; n++) {
      const client = await connect(at(n));
      await client.query(`set app.tenant = '${n}'`);
      idle.push(client);
    }
    let isOver = false;
    const write = async (who: number): Promise<Writer> => {
      const writer: Writer = { acknowledged: [], errors: [] };
      let client = await connect(at(who));
      for (let n = 0; !isOver; n++) {
        try {
          await client.query("insert into steps values ($1, $2)", [who, n]);
          writer.acknowledged.push(n);
        } catch (error) {
          writer.errors.push((error as Error).message);
          client = await connect(at(who));
        }
        await pause(20);
      }
      await client.end();
      return writer;
    };
    const writing = Array.from({ length: busyCount }, (_, who) => write(who));
    await pause(restMs);
    console.error(`${profile}: ${primary.name} vanishes`);
    cut(lab.network, { kind: "blackhole", region: primary.name }, 60_000);
    await lab.observer.until(
      "another primary",
      60_000,
      ({ leases }) => {
        const lease = leases.get("orders-db");
        return lease?.phase === "committed" && lease.holder !== primary.member?.name;
      },
      AbortSignal.timeout(60_000),
    );
    await pause(5000);
    isOver = true;
    const writers = await Promise.all(writing);
    const found = await Promise.all(
      idle.map((client) =>
        client.query("select current_setting('app.tenant', true) as it").then(
          ({ rows }) => rows[0].it as string | null,
          () => "ended",
        ),
      ),
    );
    const { rows } = await (await connect(at(0))).query("select who, n from steps");
    const there = new Set(rows.map(({ who, n }) => `${who} ${n}`));
    const told = writers.flatMap(({ acknowledged }, who) => acknowledged.map((n) => `${who} ${n}`));
    for (const line of new Set(writers.flatMap(({ errors }) => errors)))
      console.error(`a busy client: ${line}`);
    return {
      profile,
      "idle, continue": found.filter((it, n) => it === String(n)).length,
      "idle, end": found.filter((it) => it === "ended").length,
      "idle, without their setting": found.filter((it, n) => it !== "ended" && it !== String(n)).length,
      "busy, most errors of one": Math.max(...writers.map(({ errors }) => errors.length)),
      "rows acknowledged": told.length,
      "rows lost": told.filter((row) => !there.has(row)).length,
      "rows doubled": rows.length - there.size,
    };
  } finally {
    await lab.close();
  }
}

const rows: Readonly<Record<string, number | string>>[] = [];
for (const profile of values.profiles.split(",")) rows.push(await measure(profile as ProfileName));
console.table(rows);
writeResults(values.json, { idle: idleCount, busy: busyCount, rows });
const isKept = (row: Readonly<Record<string, number | string>>) =>
  Number(row["idle, continue"]) >= 0.95 * idleCount &&
  ["idle, without their setting", "rows lost", "rows doubled"].every((what) => row[what] === 0) &&
  Number(row["busy, most errors of one"]) <= 1;
process.exit(rows.every(isKept) ? 0 : 1);
