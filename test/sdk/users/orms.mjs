/**
 * Runs a handler with inner transactions under a key in each ORM: prints the row counts after three attempts
 * and a failure.
 */
import { randomUUID } from "node:crypto";
import { createIdempotency, idempotencyMigration, joinWork } from "@holdfast/sdk";
import { PrismaPg } from "@prisma/adapter-pg";
import { drizzle } from "drizzle-orm/node-postgres";
import { pgTable, text } from "drizzle-orm/pg-core";
import makeKnex from "knex";
import { Kysely, PostgresDialect } from "kysely";
import pg from "pg";
import { DataSource } from "typeorm";

const connectionString = process.env.DATABASE_URL;
const pool = new pg.Pool({ connectionString });
await pool.query(`${idempotencyMigration()}; CREATE TABLE IF NOT EXISTS things (name text NOT NULL)`);
const joined = joinWork(pool);

const things = pgTable("things", { name: text().notNull() });
const db = drizzle({ client: joined });
const kysely = new Kysely({ dialect: new PostgresDialect({ pool: joined }) });
const prisma = await new PrismaPg(joined).connect();
const knex = makeKnex({ client: "pg", connection: connectionString });
const source = await new DataSource({ type: "postgres", url: connectionString }).initialize();
source.driver.master = joinWork(source.driver.master);
const insert = "INSERT INTO things VALUES ($1)";
const ofPrisma = (name) => ({
  sql: insert,
  args: [name],
  argTypes: [{ scalarType: "string", arity: "scalar" }],
});

/** Two rows each: one in a transaction of the ORM, one beside it. */
const ways = {
  async Drizzle(name) {
    await db.transaction((tx) => tx.insert(things).values({ name }));
    await db.insert(things).values({ name });
  },
  async "Drizzle in the session"(name, session) {
    const own = drizzle({ client: session });
    await own.transaction(async (tx) => {
      await tx.insert(things).values({ name });
      await tx.transaction((inner) => inner.insert(things).values({ name }));
    });
  },
  async Kysely(name) {
    await Promise.all(
      [1, 2].map(() =>
        kysely.transaction().execute((trx) => trx.insertInto("things").values({ name }).execute()),
      ),
    );
  },
  async Prisma(name) {
    // As its client does for `$transaction`, and for each write of several rows.
    const transaction = await prisma.startTransaction();
    await transaction.executeRaw(ofPrisma(name));
    await transaction.executeRaw({ sql: "COMMIT", args: [], argTypes: [] });
    await transaction.commit();
    await prisma.executeRaw(ofPrisma(name));
  },
  async Knex(name, session) {
    const twice = async (trx) => {
      await trx("things").insert({ name });
      await trx("things").insert({ name });
    };
    await knex.transaction(twice, { connection: session });
  },
  async TypeORM(name) {
    await source.transaction((manager) => manager.query(insert, [name]));
    await source.query(insert, [name]);
  },
};

const patient = { statementWithinMs: 30_000, commitWithinMs: 30_000 };
const idempotency = createIdempotency({ connect: () => pool.connect(), ...patient });
const rowsOf = async (name) =>
  (await pool.query("SELECT count(*)::int AS rows FROM things WHERE name = $1", [name])).rows[0].rows;

for (const [orm, write] of Object.entries(ways)) {
  const [done, failed] = [randomUUID(), randomUUID()];
  const ask = (name, then) =>
    idempotency.perform({ method: "POST", path: "/", key: name, body: "", scope: "" }, async (session) => {
      await write(name, session);
      return then();
    });
  const statuses = [];
  for (let tries = 0; tries < 3; tries++) statuses.push((await ask(done, () => ({ status: 201 }))).status);
  const thrown = await ask(failed, () => Promise.reject(new Error("out of luck"))).catch(
    ({ message }) => message,
  );
  console.log(JSON.stringify({ orm, statuses, thrown, rows: [await rowsOf(done), await rowsOf(failed)] }));
}
await source.destroy();
await knex.destroy();
await pool.end();
