/**
 * Damages a page of a member's data: it overwrites bytes in the middle of the oldest page of orders on the
 * disk.
 *
 * - PostgreSQL must not write the page again, or get a full image of it through the WAL. So the rows are
 *   frozen first, and both sides make a checkpoint.
 * - PostgreSQL notices the damage only when it reads the page from disk. So the page is first removed from
 *   memory, and then read.
 */
import { closeSync, fsyncSync, openSync, readSync, writeSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { monotonicNow } from "../../host/monotonic.ts";
import { poll } from "../../host/poll.ts";
import { asAdmin } from "../sql-session.ts";
import type { World } from "../world.ts";

const pageBytes = 8192;
/** Ample: a killed standby can be read again after a second or two. */
const noticedWithinMs = 30_000;

/** Resolves when a query has reported the damage. */
export async function damagePage(world: World, region: string, primaryRegion: string): Promise<string> {
  const { member } = world.region(region);
  if (!member) throw new Error(`${region} has no member whose pages could be damaged`);
  const { dataDir, name } = member;
  const isPrimary = region === primaryRegion;
  const onPrimary = (text: string) => asAdmin(world, primaryRegion, text);
  await onPrimary("vacuum (freeze) orders");
  await onPrimary("checkpoint");
  const file = (await onPrimary("select pg_relation_filepath('orders') as file"))[0]?.file ?? "";
  if (!isPrimary) await checkpointOnStandby(world, region, primaryRegion);
  overwrite(join(dataDir, file));
  // A standby's memory goes with its processes, and its agent restarts it. A primary keeps running, so other pages displace this
  // one.
  if (isPrimary) await asAdmin(world, region, crowdOut);
  else await world.endPostgres(region);
  await untilNoticed(world, region);
  return `page 0 of ${file} of ${name} is damaged, and was read`;
}

/** A standby can make a checkpoint only after it has received one from the primary. */
async function checkpointOnStandby(world: World, region: string, primaryRegion: string): Promise<void> {
  const position = (await asAdmin(world, primaryRegion, "select pg_current_wal_lsn()::text as lsn"))[0]?.lsn;
  const replayed = `select 1 where pg_last_wal_replay_lsn() >= '${position}'`;
  if (!(await poll(50, noticedWithinMs, async () => (await asAdmin(world, region, replayed))[0])))
    throw new Error(`${region} has not replayed ${position}`);
  await asAdmin(world, region, "checkpoint");
}

function overwrite(path: string): void {
  const file = openSync(path, "r+");
  try {
    const bytes = Buffer.alloc(8);
    if (readSync(file, bytes, 0, bytes.length, pageBytes / 2) < bytes.length)
      throw new Error(`${path} has no whole page yet`);
    for (const [index, byte] of bytes.entries()) bytes[index] = byte ^ 0xff;
    writeSync(file, bytes, 0, bytes.length, pageBytes / 2);
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}

/**
 * Reads more than `shared_buffers` (32 MB) several times, which displaces all other pages. Each table is smaller than a quarter
 * of that, because PostgreSQL reads larger ones through a small ring of buffers.
 */
const crowdOut = `do $$ begin
  for i in 1..6 loop
    execute format('create unlogged table holdfast_lab_%s as select lpad('''', 1000) from generate_series(1, 6500)', i);
  end loop;
  for i in 0..47 loop execute format('select count(*) from holdfast_lab_%s', i % 6 + 1); end loop;
  for i in 1..6 loop execute format('drop table holdfast_lab_%s', i); end loop;
end $$`;

async function untilNoticed(world: World, region: string): Promise<void> {
  const until = monotonicNow() + noticedWithinMs;
  let last = "every page was read";
  while (monotonicNow() < until) {
    try {
      await asAdmin(world, region, "select count(item) from orders");
    } catch (error) {
      // data_corrupted
      if ((error as { code?: string }).code === "XX001") return;
      last = (error as Error).message;
    }
    await sleep(100);
  }
  throw new Error(`no query reported the damaged page of ${region}: ${last}`);
}
