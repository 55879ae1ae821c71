/**
 * `npm run bench -- adoption`: how long writes pause when an existing PostgreSQL cluster is adopted, and when it is released.
 *
 *     npm run bench -- adoption --megabytes 500 --rounds 3 --json FILE
 *
 * Needs Linux; as root on Debian it uses a cluster from `pg_createcluster`. A client adds a row every 10 ms, at whichever address
 * accepts it, while `holdfast adopt` and `holdfast release` run beside an agent, a fencer and an edge. The pause is the longest time
 * between two confirmed rows. Exits 1 if a pause exceeds 5 s, or if a confirmed row is missing.
 */
import { setTimeout as pause } from "node:timers/promises";
import { Client } from "pg";
import { OldCluster } from "../test/adapters/postgres/old-cluster.ts";
import { AdoptingRegion } from "../test/lab/adopting-region.ts";
import { benchFlags, numberFlag } from "./parts/flags.ts";
import { median } from "./parts/median.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  megabytes: { type: "string", default: "500" },
  rounds: { type: "string", default: "3" },
  json: { type: "string" },
});
const megabytes = numberFlag("megabytes", values.megabytes);
const rounds = numberFlag("rounds", values.rounds);
const targetMs = 5000;

await using old = await OldCluster.make();
const login = { host: "127.0.0.1", user: "clerk", password: "of clerk", database: "shop" };
{
  const first = await old.admin();
  await first.query("create role clerk login password 'of clerk'");
  await first.query("create database shop owner clerk");
  await first.end();
  const shop = await old.admin("shop");
  await shop.query("create table kept (n int primary key); alter table kept owner to clerk");
  await shop.query(
    `create table filling as select n, repeat(md5(n::text), 30) as text from generate_series(1, ${megabytes * 1000}) as n`,
  );
  await shop.end();
}
using region = await AdoptingRegion.make(old);

/** Adds rows until it is stopped, on the old port or at the edge, whichever lets it in. */
class Writer {
  confirmed = 0;
  longestMs = 0;
  #isOver = false;
  readonly #done = this.#run();

  async #run(): Promise<void> {
    let last = performance.now();
    let client: Client | null = null;
    for (let turn = 0; !this.#isOver; turn++) {
      try {
        if (client === null) {
          client = new Client({
            ...login,
            port: turn % 2 === 0 ? old.port : region.port,
            connectionTimeoutMillis: 500,
          });
          client.on("error", () => undefined);
          await client.connect();
        }
        await client.query("insert into kept values ($1) on conflict do nothing", [this.confirmed]);
        this.confirmed += 1;
        this.longestMs = Math.max(this.longestMs, performance.now() - last);
        last = performance.now();
      } catch {
        void client?.end().catch(() => undefined);
        client = null;
      }
      await pause(10);
    }
    await client?.end();
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#done;
  }
}

const writer = new Writer();
async function pauseOf(run: () => ReturnType<typeof region.adopt>): Promise<number> {
  await pause(1000);
  writer.longestMs = 0;
  const { code, stdout, stderr } = await run();
  if (code !== 0) throw new Error(stdout + stderr);
  await pause(2000);
  return Math.round(writer.longestMs);
}

const found = { adopt: [] as number[], release: [] as number[] };
region.start();
for (let round = 0; round < rounds; round++) {
  found.adopt.push(await pauseOf(() => region.adopt()));
  found.release.push(await pauseOf(() => region.release()));
}
await writer.stop();
const reader = await old.admin("shop");
const { rows } = await reader.query("select count(*)::int as n from kept");
await reader.end();
const lost = writer.confirmed - rows[0].n;
for (const [what, each] of Object.entries(found))
  console.log(`${what.padEnd(8)} median ${median(each)} ms, each ${each.join(", ")} ms`);
console.log(`${megabytes} MB; ${writer.confirmed} rows confirmed, ${lost} missing`);
writeResults(values.json, { megabytes, ...found, confirmed: writer.confirmed, lost }, old.binaries.version);
process.exitCode = lost === 0 && Math.max(...found.adopt, ...found.release) <= targetMs ? 0 : 1;
