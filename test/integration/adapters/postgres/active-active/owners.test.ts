/** A merge runs a table's functions as the replication role, so those must not meet the tables of another owner. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SharingWorld } from "../../../../adapters/postgres/active-active/sharing-world.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";

const rule = { row: "last-writer", columns: {} } as const;

test("an owner's function is not run by merges beside the replicated tables of another owner", {
  timeout: 120_000,
}, async () => {
  const [{ binDir } = assert.fail()] = await installations();
  await using lab = await Lab.make(binDir, ["pg-a"], undefined, true);
  await lab.cluster(0);
  const world = await SharingWorld.make(lab, ["west"], { carts: rule, wages: rule, late: rule });
  await using _world = { [Symbol.asyncDispose]: () => world.close() };
  const as = (role: string, sql: string) => world.user("west").query(`set local role ${role}; ${sql}`);
  await world
    .user("west")
    .query(`create role shop; create role payroll; grant create on schema public to shop, payroll;
    create function is_vetted(int) returns boolean language sql immutable return true`);
  await as(
    "shop",
    `create table carts (id uuid primary key, n int);
    create function peek(int) returns boolean language plpgsql immutable as $$ begin perform from public.wages; return true; end $$;
    create domain peeking as int check (peek(value))`,
  );
  await as("payroll", "create table wages (id uuid primary key)");
  world.begin("west");
  const becauseOf = (table: string) =>
    world.viewOf("west")?.tables.find(({ name }) => name === table)?.because;
  await world.until("both are replicated", () => becauseOf("carts") === "" && becauseOf("wages") === "");

  for (const sql of [
    "alter table carts add check (peek(n))",
    "create index on carts (peek(n))",
    "create index on carts (n) where peek(n)",
    "alter table carts add column seen boolean generated always as (peek(n)) stored",
    "alter table carts add column all_seen peeking[]",
  ])
    await assert.rejects(as("shop", sql), /peek\(integer\) would run during merges/, sql);
  await as("shop", "alter table carts add check (is_vetted(n)), alter n set default peek(1)::int");

  await as("shop", "create table late (id uuid primary key check (peek(1)))");
  await world.until("it is refused", () => /would run during merges/.test(becauseOf("late") ?? ""));

  await as("shop", "drop table late");
  await world.user("west").query("alter table wages owner to shop");
  await as("shop", "alter table carts add check (peek(n))");
  await assert.rejects(
    world.user("west").query("alter table wages owner to payroll"),
    /of another owner runs a function/,
  );
});
