/**
 * `npm run bench -- handover`: how long writes pause when Holdfast takes over from an external primary.
 *
 *     npm run bench -- handover --of plain --megabytes 300 --json FILE
 *
 * `--of plain`: a cluster of Debian's `pg_createcluster`. `--of patroni`: a leader and a replica of Debian's Patroni. Needs root. A
 * client adds one row after another, at whichever address accepts it, while `holdfast adopt --finish` runs beside the agents, fencers
 * and edges of two regions. The pause is the longest time between two confirmed rows. Exits 1 if it is above 2 s, or if a confirmed
 * row is missing.
 */
import { setTimeout as pause } from "node:timers/promises";
import {
  connect,
  makeOldPrimary,
  missingOf,
  password,
  Writer,
} from "../test/adapters/postgres/adopt/old-primary.ts";
import { Patroni } from "../test/adapters/postgres/adopt/patroni.ts";
import { CopyingRegions, done } from "../test/lab/copying-regions.ts";
import { benchFlags, numberFlag } from "./parts/flags.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  of: { type: "string", default: "plain" },
  megabytes: { type: "string", default: "300" },
  json: { type: "string" },
});
const megabytes = numberFlag("megabytes", values.megabytes);
const targetMs = 2000;

async function startOld() {
  if (values.of === "plain") {
    const { old, from } = await makeOldPrimary();
    return { system: old, user: from.user, password, ports: [old.port], ready: async () => undefined };
  }
  const patroni = await Patroni.start();
  return {
    system: patroni,
    user: "postgres",
    password: patroni.password,
    ports: patroni.ports,
    ready: () => patroni.ctl("pause", "shop", "--wait"),
  };
}

const old = await startOld();
await using _system = old.system;
await using regions = await CopyingRegions.make(old.password);
const first = await connect(old.ports[0] as number, old.user, old.password);
await first.query("create table if not exists kept (id bigserial primary key, note text)");
await first.query(
  `create table filling as select n, repeat(md5(n::text), 30) as text from generate_series(1, ${megabytes * 1000}) as n`,
);
const { rows } = await first.query("select current_setting('server_version') as version");
await first.end();

const url = `postgres://${old.user}@${old.ports.map((port) => `127.0.0.1:${port}`).join(",")}/`;
for (const member of ["pg-west", "pg-central"])
  done(await regions.adopt("--from", url, "--no-wait", "--member", member));
await regions.start();
for (const member of ["pg-west", "pg-central"]) done(await regions.adopt("--from", url, "--member", member));
await old.ready();
const writer = new Writer([...old.ports, regions.port], old.user, old.password);
await pause(2000);
console.log(done(await regions.adopt("--finish")).trim());
await pause(1000);
await writer.stop();
const reader = await connect(regions.port, old.user, old.password);
const missing = await missingOf(writer, reader);
await reader.end();
const longestMs = Math.round(writer.longestMs);
const confirmed = writer.acknowledged.length;
console.log(
  `${values.of}, ${megabytes} MB: writes paused for ${longestMs} ms; ${confirmed} rows confirmed, ${missing.length} missing`,
);
const steps = {
  "the old primary has ended": "replication terminated by primary",
  "it is proven, and the copy is promoted": "received promote request",
  "it accepts connections": "ready to accept connections",
};
for (const [what, text] of Object.entries(steps))
  console.log(`  after ${Math.round((regions.saidAt(text) ?? 0) - writer.longest.from)} ms: ${what}`);
writeResults(values.json, { of: values.of, megabytes, longestMs, confirmed, missing }, rows[0].version);
process.exitCode = missing.length === 0 && longestMs <= targetMs ? 0 : 1;
