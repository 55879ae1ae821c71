/** Consumers of logical replication slots, for tests of their behaviour when the primary changes. */
import assert from "node:assert/strict";
import type { Client } from "pg";
import { until } from "../../../../src/adapters/postgres/until.ts";
import type { MemberInspection } from "../../../../src/core/model/inspection.ts";
import type { Database } from "../../../../src/ports/database.ts";
import { ok, within } from "../../../contract/database.ts";
import { Lab, secrets } from "../lab.ts";

export const settings = { dynamic_shared_memory_type: "mmap", wal_level: "logical" };
export const majorOf = ({ name }: { readonly name: string }) => Number(/\d+/.exec(name)?.[0]);
export const onProgress = () => undefined;

/** Checks that a subscription gets every change exactly once, across a switchover and a failover. */
export async function followThroughChanges(binDir: string): Promise<void> {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  await using other = await Lab.make(binDir, ["subscriber"]);
  const a = await lab.open("pg-a", { settings });
  const b = await lab.open("pg-b", { settings });
  const subscriber = await other.open("subscriber");
  for (const each of [a, subscriber]) {
    ok(await each.initialize({ epoch: 1 }, within(30_000)));
    ok(await each.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  }
  ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress }, within(60_000)));
  ok(await a.setQuorum({ epoch: 1, acknowledgements: 1, standbys: ["pg-b"] }, within(5000)));

  const publisher = await lab.admin("pg-a");
  await publisher.query(
    "create table public.stock (n int primary key); grant select, insert on public.stock to replicator, app",
  );
  await publisher.query("create publication shop for table public.stock");
  await publisher.end();
  const reader = await other.admin("subscriber");
  const ports = ["pg-a", "pg-b"].map((member) => lab.member(member).address.port);
  const password = secrets.replicator.replace(/[\\']/g, "\\$&").replaceAll("'", "''");
  await reader.query("create table public.stock (n int primary key)");
  // A plain subscription, without the failover option.
  await reader.query(
    `create subscription shop connection 'host=127.0.0.1,127.0.0.1 port=${ports.join()} user=replicator password=''${password}''
      dbname=orders target_session_attrs=read-write' publication shop`,
  );
  let written = 0;
  const write = async (member: string, rows: number) => {
    const client = await lab.client(member);
    for (const last = written + rows; written < last; written++)
      await client.query("insert into stock values ($1)", [written]);
    await client.end();
  };
  const arrived = async () => {
    const { rows } = await reader.query("select count(*)::int as rows, max(n) + 1 as next from public.stock");
    return rows[0].rows === written && rows[0].next === written ? true : undefined;
  };
  await write("pg-a", 20);
  await until(arrived, 50, within(20_000));

  const hasCopy = ({ slotCopies }: MemberInspection) => slotCopies?.includes("shop") === true;
  await seen(b, hasCopy, a, await lab.admin("pg-a"));
  await write("pg-a", 20);

  ok(await a.stopGracefully(within(20_000)));
  ok(await b.seal({ basis: 1 }, within(10_000)));
  ok(await b.promote({ epoch: 2, acknowledgements: 1, standbys: ["pg-a"] }, within(10_000)));
  ok(await a.rejoin({ upstream: lab.upstream("pg-b", 2), onProgress }, within(60_000)));
  await write("pg-b", 20);
  // The former primary's old slot is replaced by a copy.
  await seen(a, hasCopy, b, await lab.admin("pg-b"));
  await until(arrived, 50, within(20_000));

  // The consumer receives no change that the standby lacks.
  await write("pg-b", 20);
  await b.end(within(5000));
  ok(await a.seal({ basis: 2 }, within(10_000)));
  ok(await a.promote({ epoch: 3, acknowledgements: 0, standbys: [] }, within(10_000)));
  await write("pg-a", 20);
  await until(arrived, 50, within(30_000));
  assert.equal(written, 100);
  await reader.query("alter subscription shop disable; alter subscription shop set (slot_name = none)");
  await reader.query("drop subscription shop");
  await reader.end();
}

/**
 * Agents check slots every few seconds of inspections. `beside` is inspected too, as by its own agent. `primary`
 * writes checkpoints, and with each the record that completes slot copies, which PostgreSQL otherwise writes every 15 s.
 */
export async function seen(
  member: Database,
  isThere: (inspection: MemberInspection) => boolean,
  beside?: Database,
  primary?: Client,
): Promise<MemberInspection> {
  let last: MemberInspection | null = null;
  let looks = 0;
  const look = async () => {
    looks += 1;
    if (looks % 50 === 0) await primary?.query("checkpoint");
    await beside?.inspect(1000);
    const inspection = await member.inspect(1000);
    last = inspection;
    return isThere(inspection) ? inspection : undefined;
  };
  try {
    return await until(look, 20, within(40_000)).catch(() => assert.fail(`still ${JSON.stringify(last)}`));
  } finally {
    await primary?.end();
  }
}
