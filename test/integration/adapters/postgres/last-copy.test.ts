/** After a failover with data loss, a returning member or WAL copy keeps every commit that the new primary lacks. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { openWalCopy } from "../../../../src/adapters/postgres/wal-copy/wal-copy.ts";
import type { WalCopy } from "../../../../src/core/model/topology.ts";
import { LiveTrust } from "../../../../src/host/trust/live-trust.ts";
import type { Database } from "../../../../src/ports/database.ts";
import { installations, Lab, secrets } from "../../../adapters/postgres/lab.ts";
import { eventually, ok, within } from "../../../contract/database.ts";

const [{ binDir } = { binDir: "" }] = await installations();
const walCopy: WalCopy = { name: "orders-db-wal", region: "witness", host: "127.0.0.1", folder: "" };
const alone = { acknowledgements: 0, standbys: [] };

function openCopy({ root }: Lab): Promise<Database> {
  return openWalCopy({
    walCopy: { ...walCopy, folder: join(root, "wal") },
    dataStore: "orders-db",
    secrets,
    trust: new LiveTrust(null),
    neededFrom: () => null,
    note: () => undefined,
  });
}

async function rejoin(lab: Lab, member: Database, primary: string, epoch: number) {
  const upstream = { ...lab.upstream(primary, epoch), ...(1 < epoch && { lossAt: epoch }) };
  return ok(await member.rejoin({ upstream, onProgress: () => undefined }, within(60_000)));
}

async function run(lab: Lab, member: string, ...statements: readonly string[]): Promise<void> {
  const client = await lab.admin(member);
  for (const text of statements) await client.query(text);
  await client.end();
}

const inserts = (...keys: readonly string[]) => keys.map((key) => `insert into written values ('${key}')`);
const recycleWal = Array.from({ length: 3 }, () => [
  ...inserts("filler"),
  "select pg_switch_wal()",
  "checkpoint",
]).flat();

function hasInWal(directory: string, text: string): boolean {
  return readdirSync(directory)
    .filter((name) => /^[0-9A-F]{24}$/.test(name))
    .some((name) => readFileSync(join(directory, name)).includes(text));
}

/** Both members are promoted at the same position, to timelines with the same number and history. */
async function split(lab: Lab) {
  const [first, second] = (await lab.cluster(1)) as readonly [Database, Database];
  await run(lab, "pg-a", "create table written (key text)");
  ok(await first.stopGracefully(within(20_000)));
  await second.end(within(5000));
  await Promise.all([first.close(), second.close()]);
  const settings = { wal_keep_size: "0", max_slot_wal_keep_size: "16MB" };
  const [a, b] = await Promise.all([lab.open("pg-a", { settings }), lab.open("pg-b", { settings })]);
  for (const member of [a, b]) ok(await member.startSealed({ basis: 1 }, within(20_000)));
  const old = ok(await a.promote({ epoch: 2, ...alone }, within(20_000)));
  const recovered = ok(await b.promote({ epoch: 9, ...alone }, within(20_000)));
  assert.deepEqual(old.fork, recovered.fork);
  return { a, b };
}

test("WALCOPY-2: a returning WAL copy saves and reports the commits that only it has", async () => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"], walCopy);
  const [a, b] = (await lab.cluster(1)) as readonly [Database, Database];
  let copy = await openCopy(lab);
  try {
    await rejoin(lab, copy, "pg-a", 1);
    await run(lab, "pg-a", "create table written (key text)");
    ok(await b.seal({ basis: 1 }, within(5000)));
    ok(await a.setQuorum({ epoch: 1, acknowledgements: 1, standbys: [walCopy.name] }, within(5000)));
    await run(lab, "pg-a", ...inserts("lost-1", "lost-2", "lost-3"));
    await a.end(within(5000));
    ok(await b.promote({ epoch: 2, ...alone }, within(20_000)));

    const { how, divergence } = await rejoin(lab, copy, "pg-b", 2);
    assert.equal(how, "followed");
    const keptIn = divergence?.keptIn ?? "";
    assert.ok(hasInWal(keptIn, "lost-3"));
    // pg_waldump needs whole segments.
    assert.equal(statSync(join(keptIn, readdirSync(keptIn).sort()[0] ?? "")).size % 2 ** 20, 0);
    await copy.close();
    copy = await openCopy(lab);
    await eventually(copy, ({ aside }) => aside !== undefined);
    const { aside = [] } = await copy.inspect(100);
    assert.deepEqual(
      aside.map(({ epoch, transactions, folder }) => ({ epoch, transactions, folder })),
      [{ epoch: 1, transactions: 3, folder: keptIn }],
    );
    assert.equal((await rejoin(lab, copy, "pg-b", 2)).divergence, null);
  } finally {
    await copy.close();
  }
});

for (const [situation, oldSide, newSide] of [
  ["the old side has written more", ["insert into written select generate_series(1, 9000)"], []],
  ["the new primary has removed the WAL to compare", [], recycleWal],
] as const)
  test(`after a split with equal timeline numbers, the old side's commits are kept if ${situation}`, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"], walCopy);
    const copy = await openCopy(lab);
    try {
      const { a } = await split(lab);
      await rejoin(lab, copy, "pg-a", 2);
      ok(await a.setQuorum({ epoch: 2, acknowledgements: 1, standbys: [walCopy.name] }, within(5000)));
      await run(lab, "pg-a", ...inserts("lost-1"), ...oldSide);
      await run(lab, "pg-b", ...inserts("new-1", "new-2", "new-3", "new-4"), ...newSide);
      await a.end(within(5000));
      for (const returning of [copy, a]) {
        const { divergence } = await rejoin(lab, returning, "pg-b", 9);
        assert.ok(divergence && hasInWal(divergence.keptIn, "lost-1"));
        const { aside = [] } = await returning.inspect(5000);
        assert.ok(1 + oldSide.length <= (aside[0]?.transactions ?? 0));
      }
    } finally {
      await copy.close();
    }
  });

test("a member that has recycled its diverged WAL keeps its data directory", async () => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const { a } = await split(lab);
  await run(lab, "pg-a", ...inserts("lost-1"), ...recycleWal);
  await a.end(within(5000));
  const { divergence } = await rejoin(lab, a, "pg-b", 9);
  assert.ok(existsSync(join(divergence?.keptIn ?? "", "PG_VERSION")));
});
