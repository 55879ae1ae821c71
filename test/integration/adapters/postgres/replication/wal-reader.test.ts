/** The WAL reader lists the same commits as pg_waldump, and stops at the end of the WAL. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { listCommits } from "../../../../../src/adapters/postgres/changes/divergence.ts";
import { crc32c } from "../../../../../src/adapters/postgres/replication/crc32c.ts";
import {
  openWalSource,
  parseHistory,
} from "../../../../../src/adapters/postgres/replication/local-timeline.ts";
import { segmentName } from "../../../../../src/core/archive/layout.ts";
import { formatLsn, parseLsn } from "../../../../../src/core/model/database/lsn.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { eventually, ok, within } from "../../../../contract/database.ts";

void test("CRC-32C matches the standard's check values", () => {
  // RFC 3720 appendix B.4: 32 bytes of zeros; and the usual check value of "123456789".
  assert.equal(crc32c(Buffer.alloc(32)), 0x8a9136aa);
  assert.equal(crc32c(Buffer.from("123456789")), 0xe3069283);
  assert.equal(crc32c(Buffer.from("56789"), crc32c(Buffer.from("1234"))), 0xe3069283);
});

void test("segment names match PostgreSQL's", () => {
  assert.equal(segmentName(2, parseLsn("0/3000000"), 16 * 1024 * 1024), "000000020000000000000003");
  assert.equal(segmentName(16, parseLsn("2/FF000010"), 16 * 1024 * 1024), "0000001000000002000000FF");
});

for (const { name, binDir } of await installations())
  void test(`${name}: every transaction after a position is listed with its xid, and no other`, {
    timeout: 180_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a"]);
    const database = await lab.open("pg-a", {
      settings: { max_prepared_transactions: "5" },
    });
    ok(await database.initialize({ epoch: 1 }, within(30_000)));
    ok(await database.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
    const client = await lab.client("pg-a");
    const from = await flushed(database);
    const xids: number[] = [];
    const within1 = async (...statements: string[]) => {
      await client.query("begin");
      xids.push(Number((await client.query("select pg_current_xact_id()::text as xid")).rows[0].xid));
      for (const statement of statements) await client.query(statement);
    };
    await within1("create table t (i int, filler text)");
    await client.query("commit");
    for (let i = 0; i < 20; i += 1) {
      // Long records cross pages, and sometimes segments.
      await within1(
        `insert into t select ${i}, repeat(md5(random()::text), 20) from generate_series(1, ${i * i})`,
      );
      await client.query(i % 7 === 3 ? "rollback" : "commit");
      if (i % 7 === 3) xids.pop();
    }
    await within1("savepoint one", "insert into t values (1)", "savepoint two", "insert into t values (2)");
    await client.query("commit");
    await within1("insert into t values (3)", "prepare transaction 'later'");
    const prepared = xids.pop() as number;
    await within1("create table u as select 1", "drop table u");
    await client.query("commit");
    await client.query("commit prepared 'later'");
    xids.push(prepared);
    await client.end();
    const to = await flushed(database);
    const walDir = join(lab.member("pg-a").dataDir, "pg_wal");
    const listed = await listCommits(openWalSource(walDir, parseHistory(1, "")), from, to);
    assert.deepEqual(
      listed.map((each) => each.xid),
      xids,
    );
    const waldump = join(binDir, "pg_waldump");
    if (existsSync(waldump)) assert.deepEqual(listed, dumpCommits(waldump, walDir, from, to));
    else assert.ok(!existsSync(join(binDir, "psql")), "only the npm package comes without pg_waldump");
    // Zeros and recycled contents after the end must not be read as WAL.
    assert.deepEqual(
      await listCommits(openWalSource(walDir, parseHistory(1, "")), to, Number.POSITIVE_INFINITY),
      [],
    );
    assert.ok(readdirSync(walDir).length > 0);
  });

/** The output of pg_waldump, in our format. */
function dumpCommits(waldump: string, walDir: string, from: number, to: number) {
  const args = ["-p", walDir, "-r", "Transaction", "-s", formatLsn(from), "-e", formatLsn(to), "-t", "1"];
  const text = execFileSync(waldump, args, { encoding: "utf8", env: { TZ: "UTC", LC_ALL: "C" } });
  return text.split("\n").flatMap((line) => {
    const match =
      /tx:\s+(\d+), lsn: ([0-9A-F/]+),.*desc: (COMMIT|COMMIT_PREPARED)\s+(?:(\d+): )?(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d\.\d+) UTC/.exec(
        line,
      );
    if (!match) return [];
    const committedAt = `${match[5]}T${match[6]}Z`;
    return [{ xid: Number(match[4] ?? match[1]), lsn: formatLsn(parseLsn(match[2] as string)), committedAt }];
  });
}

/** The end of the WAL once it is flushed. A position is reported only up to the end of a complete record. */
async function flushed(database: Database): Promise<number> {
  const seen = await eventually(
    database,
    ({ position, inserted }) => 0 < position && position === inserted,
    20_000,
  );
  return seen.position;
}
