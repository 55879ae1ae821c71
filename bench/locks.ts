/**
 * `npm run bench -- locks`: how long clients wait for row locks that are held from a lost standby region.
 *
 *     npm run bench -- locks --profile balanced --rounds 3 --json FILE
 *
 * Needs Linux, root, and what `holdfast test lab` needs. Clients of the region that vanishes have transactions open, each with a row
 * of its own locked: one is idle, one waits for a response, one has a statement under way that takes an hour. Clients elsewhere want
 * the same rows. Then two regions are partitioned from each other while all others reach both: no session may end. Exits 1 when a
 * client waits for more than 10 s, or when a session ends that should not.
 */
import { setTimeout as pause } from "node:timers/promises";
import { Client } from "pg";
import type { ProfileName } from "../src/core/model/profile.ts";
import { cut } from "../src/lab/scenarios/cut.ts";
import { benchFlags, numberFlag } from "./parts/flags.ts";
import { primaryRegionOf, startBenchLab } from "./parts/lab.ts";
import { median } from "./parts/median.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  profile: { type: "string", default: "balanced" },
  rounds: { type: "string", default: "3" },
  json: { type: "string" },
});
const rounds = numberFlag("rounds", values.rounds);
const targetMs = 10_000;
/** Longer than a lease and all that follows from it, shorter than TCP's own patience with an idle peer. */
const linkCutMs = 12_000;

/** What each client of the lost region does once it has locked its row. */
const holders = {
  idle: null,
  "owed an answer": "select pg_sleep(1), repeat('x', 1000000)",
  "under way": "select pg_sleep(3600)",
} as const;
type Holder = keyof typeof holders;
const kinds = Object.keys(holders) as Holder[];

const { lab } = await startBenchLab(values.profile as ProfileName, 0);

async function connect(region: (typeof lab.world.layout.regions)[number]): Promise<Client> {
  const client = new Client({
    connectionString: lab.world.databaseUrl(region.ports.edgeTcp, region.host),
    connectionTimeoutMillis: 20_000,
  });
  client.on("error", () => undefined);
  await client.connect();
  return client;
}

/** A client of `region` that has locked the row of its kind. */
async function lock(region: (typeof lab.world.layout.regions)[number], kind: Holder): Promise<Client> {
  const client = await connect(region);
  await client.query("begin");
  await client.query("update locked set n = n + 1 where kind = $1", [kind]);
  return client;
}

async function waitFor(kind: Holder): Promise<number> {
  // From the cut on, since who connects waits as well.
  const from = performance.now();
  const client = await connect(primaryRegionOf(lab));
  await client.query("update locked set n = n + 1 where kind = $1", [kind]);
  const tookMs = performance.now() - from;
  await client.end();
  return tookMs;
}

try {
  const primary = primaryRegionOf(lab);
  const first = await connect(primary);
  await first.query("create table locked (kind text primary key, n int not null default 0)");
  for (const kind of kinds) await first.query("insert into locked values ($1)", [kind]);
  await first.end();

  const waited = Object.fromEntries(kinds.map((kind) => [kind, [] as number[]])) as Record<Holder, number[]>;
  const other = lab.world.layout.regions.find(({ name, member }) => member && name !== primary.name);
  if (!other) throw new Error("there is no other region");
  let isKept = true;
  for (let round = 0; round < rounds; round++) {
    const clients = await Promise.all(kinds.map((kind) => lock(other, kind)));
    console.error(
      `${kinds.length} rows are locked by clients of ${other.name}; the primary is in ${primary.name}`,
    );
    cut(lab.network, { kind: "link", region: other.name, to: primary.name }, linkCutMs);
    await pause(linkCutMs + 2000);
    for (const [index, client] of clients.entries()) {
      const answer = client.query("select 1").then(
        () => true,
        () => false,
      );
      const lives = await Promise.race([answer, pause(10_000, false)]);
      if (!lives) console.error(`the session "${kinds[index]}" ended, though ${other.name} was seen`);
      isKept &&= lives;
    }
    for (const [index, client] of clients.entries()) {
      const statement = holders[kinds[index] as Holder];
      if (statement !== null) client.query(statement).catch(() => undefined);
    }
    await pause(500);
    cut(lab.network, { kind: "blackhole", region: other.name }, 60_000);
    const tookMs = await Promise.all(kinds.map(waitFor));
    for (const [index, kind] of kinds.entries()) waited[kind].push(Math.round(tookMs[index] as number));
    console.error(
      kinds.map((kind, index) => `${kind}: ${Math.round(tookMs[index] as number)} ms`).join(", "),
    );
    for (const client of clients) void client.end().catch(() => undefined);
    if (round + 1 < rounds) await pause(70_000);
  }
  const rows = kinds.map((kind) => ({
    "the lost client": kind,
    "others waited, ms": median(waited[kind]),
    "longest, ms": Math.max(...waited[kind]),
    target: Math.max(...waited[kind]) <= targetMs ? "<= 10 s met" : "<= 10 s MISSED",
  }));
  console.table(rows);
  console.log(
    isKept ? "no session ended while two regions lost one another" : "a session ended that others saw alive",
  );
  if (!isKept || rows.some(({ target }) => target.endsWith("MISSED"))) process.exitCode = 1;
  writeResults(values.json, { profile: values.profile, isKept, rows });
} finally {
  await lab.close();
}
process.exit();
