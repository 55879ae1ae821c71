/**
 * `npm run bench -- archive-rate`: how fast a new installation uploads a backlog of WAL to a distant bucket.
 *
 *     npm run bench -- archive-rate --megabytes 500 --distance 100 --runs 3 --json FILE
 *
 * Needs SeaweedFS or MinIO, which shares the machine's cores. Each request waits `--distance` milliseconds; TCP itself sees no delay. The WAL
 * has hexadecimal digits, which compression halves. Runs with and without encryption alternate, and the medians count. Exits 1 below 50 MB/s
 * without encryption.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { monitorEventLoopDelay } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { generateX25519Identity } from "age-encryption";
import { openDestination } from "../../src/adapters/adapters.ts";
import { startS3, whyNoS3 } from "../../test/adapters/objects/s3-server.ts";
import { shipAll } from "../../test/adapters/postgres/archive/archived.ts";
import { installations, Lab } from "../../test/adapters/postgres/lab.ts";
import { ok } from "../../test/contract/database.ts";
import { hour } from "../restore/archiver.ts";
import { benchFlags, numberFlag, refuse } from "../shared/flags.ts";
import { median } from "../shared/median.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  megabytes: { type: "string", default: "500" },
  distance: { type: "string", default: "100" },
  runs: { type: "string", default: "3" },
  json: { type: "string" },
});
const megabytes = numberFlag("megabytes", values.megabytes, 100);
const distanceMs = numberFlag("distance", values.distance, 0);
const runs = numberFlag("runs", values.runs, 1);
if (whyNoS3) refuse(whyNoS3);
const [{ binDir, name: version } = { binDir: "", name: "" }] = await installations();

async function measure() {
  await using server = await startS3();
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const member = await lab.open("pg-a", { settings: { wal_keep_size: `${2 * megabytes}MB` } });
  ok(await member.initialize({ epoch: 1 }, hour));
  ok(await member.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, hour));
  const keyFile = join(lab.root, "archive.key");
  writeFileSync(keyFile, await generateX25519Identity());
  const archives = [];
  for (let run = 0; run < 2 * runs; run++) {
    const isEncrypted = run % 2 === 1;
    const place = openDestination(
      { name: "bucket", to: server.place },
      `run-${run}`,
      isEncrypted ? keyFile : undefined,
    );
    archives.push({ isEncrypted, place, from: await shipAll(member, place, null, hour) });
  }
  const client = await lab.client("pg-a");
  // The sample is larger than a segment, so compression gains nothing from its repetition.
  await client.query(`create temporary table sample as select string_agg(md5(n::text), '') as text from generate_series(1, 320000) n group by n / 32;
    create table filler with (autovacuum_enabled = off) as table sample`);
  for (let written = 11; written < megabytes; written += 11)
    await client.query("truncate filler; insert into filler table sample");
  await client.end();
  server.disturb(() => sleep(distanceMs, "pass" as const));
  const results = [];
  for (const { isEncrypted, place, from } of archives) {
    const delay = monitorEventLoopDelay();
    delay.enable();
    const startedAt = performance.now();
    const { position } = await shipAll(member, place, from, hour);
    delay.disable();
    const megabytesPerSecond = Math.round(
      (position - from.position) / 1000 / (performance.now() - startedAt),
    );
    results.push({ isEncrypted, megabytesPerSecond, eventLoopDelayMaxMs: Math.round(delay.max / 1e6) });
    console.error(JSON.stringify(results.at(-1)));
  }
  return results;
}

const results = await measure();
const rateOf = (isEncrypted: boolean) =>
  median(results.flatMap((one) => (one.isEncrypted === isEncrypted ? one.megabytesPerSecond : [])));
console.log(
  `${megabytes} MB of WAL to a bucket ${distanceMs} ms away: ${rateOf(false)} MB/s, encrypted ${rateOf(true)} MB/s`,
);
writeResults(values.json, { megabytes, distanceMs, results }, version);
process.exitCode = 50 <= rateOf(false) ? 0 : 1;
