/** Standbys and clones get WAL that they have missed: from a primary that retains it, or else from the archive. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { openDestination } from "../../../../../src/adapters/adapters.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { fill, shipAll } from "../../../../adapters/postgres/archive/archived.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";
import { thoroughTest } from "../../../../thorough.ts";

const [{ binDir } = { binDir: "" }] = await installations();
const settings = { wal_keep_size: "0", max_wal_size: "32MB", min_wal_size: "32MB" };

async function query(lab: Lab, member: string, text: string) {
  const client = await lab.admin(member);
  try {
    return (await client.query(text)).rows[0];
  } finally {
    await client.end();
  }
}

/** Adds a row in each of `count` new segments. */
async function writeSegments(lab: Lab, count: number): Promise<void> {
  for (let segment = 0; segment < count; segment++) {
    await query(lab, "pg-a", "select pg_switch_wal()");
    await fill(lab, "pg-a", 1);
  }
}

/** Resolves with how pg-b rejoined, once it has all rows. */
async function rejoin(lab: Lab, b: Database, epoch = 1, onProgress = (_text: string) => {}) {
  const { how } = ok(await b.rejoin({ upstream: lab.upstream("pg-a", epoch), onProgress }, within(90_000)));
  const count = async (member: string) => (await query(lab, member, "select count(*) from filler")).count;
  const expected = await count("pg-a");
  await until(async () => (await count("pg-b").catch(() => 0)) === expected || undefined, 50, within(30_000));
  return how;
}

/** A primary that retains 16 MB at most, and a stopped standby that can read its archive. */
async function withArchive(lab: Lab) {
  const [first, second] = await lab.cluster(0);
  await second?.end(within(5000));
  await Promise.all([first?.close(), second?.close()]);
  const path = join(lab.root, "archive");
  mkdirSync(path);
  const destination = { name: "disk", to: { kind: "folder", region: "region-1", path } } as const;
  const place = openDestination(destination, "orders-db", undefined);
  const archive = { places: [destination], backupHour: 2, keepMs: 1, proveEveryMs: 1 };
  const a = await lab.open("pg-a", { settings: { ...settings, max_slot_wal_keep_size: "16MB" } });
  const store = { ...lab.store, archive, seedMegabytesPerSecondMax: 3 };
  const b = await lab.open("pg-b", { store, openDestination: () => place });
  let upTo = await shipAll(a, place, null, within(30_000));
  const outrun = async () => {
    for (let round = 0; round < 4; round++) {
      await writeSegments(lab, 2);
      upTo = await shipAll(a, place, upTo, within(30_000));
    }
    await query(lab, "pg-a", "checkpoint");
  };
  const beginEpoch = async (epoch: number) => {
    ok(await a.stopGracefully(within(20_000)));
    ok(await a.startSealed({ basis: 1 }, within(20_000)));
    ok(await a.promote({ epoch, acknowledgements: 0, standbys: [] }, within(20_000)));
  };
  return { b, path, outrun, beginEpoch };
}

test("a standby catches up from the archive, across a change of timeline", async () => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const { b, outrun, beginEpoch } = await withArchive(lab);
  await outrun();
  await beginEpoch(2);
  await outrun();
  const progress: string[] = [];
  assert.equal(await rejoin(lab, b, 2, (text) => progress.push(text)), "started");
  assert.match(progress.join(), /catching up from/);
});

thoroughTest(
  "a standby is reseeded if the archive has a gap, and catches up even if the primary exceeds its WAL retention meanwhile",
  { timeout: 300_000 },
  async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const { b, path, outrun, beginEpoch } = await withArchive(lab);
    await outrun();
    const stored = readdirSync(path, { recursive: true, encoding: "utf8" }).filter((name) =>
      /[0-9A-F]{24}/.test(name),
    );
    rmSync(join(path, stored.sort().at(-3) ?? ""));
    await beginEpoch(2);
    await beginEpoch(3);
    await outrun();
    const progress: string[] = [];
    let writing: Promise<void> | undefined;
    const how = await rejoin(lab, b, 3, (text) => {
      progress.push(text);
      if (text.startsWith("seeded")) writing ??= outrun();
    });
    await writing;
    assert.equal(how, "seeded");
    assert.match(progress.join(), /seeded .*catching up from/);
    // Once the clone is primary, a standby from timeline 1 asks it for this file.
    const history = "select rtrim(pg_read_file('pg_wal/00000002.history'), chr(10)) as text";
    assert.deepEqual(await query(lab, "pg-b", history), await query(lab, "pg-a", history));
  },
);

thoroughTest(
  "a primary retains WAL for an absent standby, also after its agent restarts, and releases it afterwards",
  { timeout: 120_000 },
  async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [first, b] = await lab.cluster(0);
    assert.ok(first && b);
    await first.close();
    let skippedMs = 0;
    const clock = { now: () => performance.now() + skippedMs, wall: Date.now };
    let a = await lab.open("pg-a", { settings: { wal_keep_size: "0" }, clock });
    const untilRetaining = (expected: boolean) => {
      const check = async () => {
        skippedMs += 10_000;
        await a.inspect(5000);
        return (
          ((await query(lab, "pg-a", "show wal_keep_size")).wal_keep_size !== "0") === expected || undefined
        );
      };
      return until(check, 50, within(20_000));
    };
    await untilRetaining(false);
    ok(await b.end(within(5000)));
    await writeSegments(lab, 10);
    await untilRetaining(true);
    await a.close();
    a = await lab.open("pg-a", { settings, clock });
    ok(await a.setQuorum({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
    await query(lab, "pg-a", "checkpoint");
    assert.equal(await rejoin(lab, b), "started");
    await untilRetaining(false);
  },
);
