/** Before a forced failover, a sealed standby replays the archived WAL that continues its own. */
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { findArchiveReach, openDestination } from "../../../../../src/adapters/adapters.ts";
import type { ArchivedUpTo } from "../../../../../src/core/model/archive.ts";
import { parseLsn } from "../../../../../src/core/model/database/lsn.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import type { Objects } from "../../../../../src/ports/objects.ts";
import { fill, shipAll } from "../../../../adapters/postgres/archive/archived.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { eventually, ok, within } from "../../../../contract/database.ts";

const [{ binDir } = { binDir: "" }] = await installations();
const basis = 7;
const alone = { acknowledgements: 0, standbys: [] };
const never = () => new Promise<never>(() => undefined);
const silent: Objects = { title: "the silent bucket", list: never, get: never, put: never, remove: never };

/** pg-a archives, and pg-b has stopped receiving. `others` are further destinations of pg-b. */
async function withLaggingStandby(lab: Lab, others: readonly Objects[] = []) {
  const [a, second] = (await lab.cluster(0)) as readonly [Database, Database];
  const path = join(lab.root, "archive");
  mkdirSync(path);
  const to = { kind: "folder", region: "region-1", path } as const;
  const place = openDestination({ name: "disk", to }, "orders-db", undefined);
  const all = [...others, place];
  const places = all.map((_, index) => ({ name: String(index), to }));
  let upTo: ArchivedUpTo | null = null;
  const archive = async () => {
    // An inspection finds the end of the primary's WAL a moment later.
    const admin = await lab.admin("pg-a");
    const { rows } = await admin
      .query("select pg_current_wal_flush_lsn() as lsn")
      .finally(() => void admin.end());
    await eventually(a, ({ position }) => parseLsn(rows[0].lsn) <= position);
    upTo = await shipAll(a, place, upTo, within(60_000));
    return upTo.position;
  };
  await archive();
  await second.close();
  const b = await lab.open("pg-b", {
    store: { ...lab.store, archive: { places, backupHour: 2, keepMs: 1, proveEveryMs: 1 } },
    openDestination: ({ name }) => all[Number(name)] ?? place,
  });
  await fill(lab, "pg-a", 1);
  ok(await b.follow({ upstream: lab.upstream("pg-a", 1), promotedAt: null }, within(30_000)));
  const { position: sealedAt } = ok(await b.seal({ basis }, within(30_000)));
  const beginEpoch = async (epoch: number) => {
    ok(await a.end(within(20_000)));
    ok(await a.startSealed({ basis: 1 }, within(60_000)));
    ok(await a.promote({ epoch, ...alone }, within(60_000)));
  };
  return { a, b, place, sealedAt, archive, beginEpoch };
}

async function replay(member: Database, afterStep = async () => {}) {
  for (;;) {
    assert.ok(member.replayArchive);
    const { position, summary } = ok(await member.replayArchive({ basis }, within(60_000)));
    if (summary !== null) return { position, summary };
    await afterStep();
  }
}

async function promoteAndCount(lab: Lab, b: Database): Promise<number> {
  ok(await b.promote({ epoch: 9, ...alone }, within(60_000)));
  return fill(lab, "pg-b", 0);
}

test("REPLAY-2: the standby gets every archived row across segments and timelines, and an unresponsive archive destination is reported", async () => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const { b, place, sealedAt, archive, beginEpoch } = await withLaggingStandby(lab, [silent]);
  await fill(lab, "pg-a", 6000);
  await archive();
  await beginEpoch(2);
  const rows = await fill(lab, "pg-a", 6000);
  const end = await archive();
  assert.equal((await findArchiveReach(place, sealedAt, within(30_000)))?.end, end);

  // The old primary keeps archiving.
  const { position, summary } = await replay(b, async () => {
    await fill(lab, "pg-a", 1);
    await archive();
  });
  assert.equal(position, end);
  assert.ok(summary.includes(silent.title) && summary.includes(place.title), summary);
  assert.equal(await promoteAndCount(lab, b), rows);
});

test("REPLAY-1: archived WAL that an earlier failover discarded is not replayed", async () => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b", "pg-c"]);
  const { a, b, place, archive } = await withLaggingStandby(lab);
  const c = await lab.open("pg-c");
  await fill(lab, "pg-a", 10);
  ok(await c.follow({ upstream: lab.upstream("pg-a", 1), promotedAt: null }, within(30_000)));
  ok(await c.seal({ basis }, within(30_000)));
  await fill(lab, "pg-a", 500);
  const position = await archive();
  ok(await a.end(within(20_000)));
  ok(await c.promote({ epoch: 2, ...alone }, within(60_000)));
  const rows = await fill(lab, "pg-c", 3);
  assert.ok((await shipAll(c, place, null, within(60_000))).position < position);

  await replay(b);
  assert.equal(await promoteAndCount(lab, b), rows);
});
