/** `--changed`: both tools back up the same idle PostgreSQL, first in full and then after each step of changes, and restore each step. */
import "../../test/adapters/postgres/archive/assume-fixed-postgres.ts";
import { execFileSync } from "node:child_process";
import { setTimeout as pause } from "node:timers/promises";
import { askerFor } from "../../test/adapters/postgres/archive/seeded-changes.ts";
import { incrementalBinDir, Lab } from "../../test/adapters/postgres/lab.ts";
import { ok } from "../../test/contract/database.ts";
import { type Archiver, hour } from "./archiver.ts";
import { fill, rowsPerMegabyte } from "./filler.ts";
import { HoldfastArchiver } from "./holdfast.ts";
import { PgBackRest } from "./pgbackrest.ts";

/** Copying a database writes no WAL, and is much quicker than filling it. */
const databases = ["orders", ...Array.from({ length: 9 }, (_, at) => `copy_${at}`)];
/** Debian 12's cannot back up PostgreSQL 17, and has no block incremental backups. */
const peerProgram = "/opt/holdfast-postgres-debian/usr/bin/pgbackrest";

/** `percents`: the shares of the pages that have changed since the full backup, in ascending order. */
export async function compareIncrementals(megabytes: number, percents: readonly number[]) {
  await using lab = await Lab.make(incrementalBinDir, ["pg-a"]);
  using ours = new HoldfastArchiver(lab, incrementalBinDir);
  using theirs = new PgBackRest(lab, incrementalBinDir, peerProgram);
  const member = await lab.open("pg-a", {
    settings: { max_wal_size: "4GB", summarize_wal: "on", ...theirs.settings },
  });
  ok(await member.initialize({ epoch: 1 }, hour));
  ok(await member.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, hour));
  const ask = askerFor(() => lab.wayIn("pg-a", ""));
  const each = Math.max(20, Math.round(megabytes / databases.length));
  const client = await lab.client("pg-a");
  await fill(client, each);
  await client.query("vacuum freeze filler");
  await client.end();
  for (const name of databases.slice(1))
    await ask("postgres", `create database ${name} template orders strategy file_copy`);

  const tools = {
    Holdfast: ours,
    [execFileSync(peerProgram, ["version"], { encoding: "utf8" }).trim()]: theirs,
  };
  const results: object[] = [];
  const measure = async (what: string, run: (tool: Archiver) => Promise<number>) => {
    for (const [name, tool] of Object.entries(tools)) {
      await ask("postgres", "checkpoint");
      await Promise.all(results.length < 2 ? [] : [ours.catchUp(), theirs.catchUp()]);
      execFileSync("sync");
      let rssBytes = 0;
      const sampler = setInterval(() => {
        rssBytes = Math.max(rssBytes, process.memoryUsage.rss());
      }, 50);
      const before = tool.storedBytes();
      const ms = await run(tool).finally(() => clearInterval(sampler));
      const bytes = tool.storedBytes() - before;
      results.push({ what, name, ms, bytes, ...(tool === ours && { rssBytes }) });
      const memory = tool === ours ? `${Math.round(rssBytes / 1e6)} MB of memory` : "";
      const stored = bytes === 0 ? "" : `${Math.round(bytes / 1e6)} MB stored`;
      console.log(
        `${what.padEnd(26)}${name.padEnd(19)}${(ms / 1000).toFixed(1).padStart(6)} s  ${stored.padEnd(16)}${memory}`,
      );
    }
  };
  await measure("full backup", (tool) => tool.begin(member));
  let [rows, done] = [each * rowsPerMegabyte, 0];
  for (const percent of percents) {
    // One row of each chosen page. They are scattered, as with updates by key.
    const chosen = `select format('(%s,1)', page)::tid from generate_series(0, pg_relation_size('filler') / 8192 - 1) page
      where page * 37 % 100 between ${done} and ${percent - 1}`;
    for (const name of databases) {
      const [deleted] = await ask(
        name,
        `with gone as (delete from filler where ctid = any(array(${chosen})) returning 1) select count(*) from gone`,
      );
      if (name === "orders") rows -= Number(deleted?.count);
    }
    done = percent;
    await measure(`backup, ${percent} % changed`, (tool) => tool.backUpChanges());
    const to = Date.now() + 1;
    await pause(10);
    await ask("orders", "create table later (); drop table later");
    await measure(`restore, ${percent} % changed`, async (tool) => {
      const restored = await tool.restore(to);
      if (restored.rows !== rows) throw new Error(`${restored.rows} of ${rows} rows were restored`);
      return restored.ms;
    });
  }
  return results;
}
