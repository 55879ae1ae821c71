/**
 * ORMs whose sessions close mid-transaction more often than the pool has sessions: prints whether each still
 * responds.
 */
import { joinWork } from "@holdfast/sdk";
import { PrismaPg } from "@prisma/adapter-pg";
import { sql } from "drizzle-orm";
import { drizzle } from "drizzle-orm/node-postgres";
import { Kysely, PostgresDialect, sql as text } from "kysely";
import pg from "pg";

const connectionString = process.env.DATABASE_URL;
const end = "SELECT pg_terminate_backend(pg_backend_pid())";
const prepare = process.env.PLAIN ? (pool) => pool : joinWork;

function makePool() {
  return prepare(new pg.Pool({ connectionString, max: 2, connectionTimeoutMillis: 2000 }));
}

/** Ends a session in a transaction of the ORM, and asks something afterwards. */
const ways = {
  Drizzle() {
    const db = drizzle({ client: makePool() });
    return {
      lose: () => db.transaction((tx) => tx.execute(sql.raw(end))),
      ask: () => db.transaction((tx) => tx.execute(sql`SELECT 1`)),
    };
  },
  "Kysely, transactions by hand"() {
    const db = new Kysely({ dialect: new PostgresDialect({ pool: makePool() }) });
    return {
      async lose() {
        const trx = await db.startTransaction().execute();
        try {
          await text.raw(end).execute(trx);
          await trx.commit().execute();
        } catch {
          await trx.rollback().execute();
        }
      },
      ask: () => text`SELECT 1`.execute(db),
    };
  },
  "Prisma, given back twice"() {
    const adapter = new PrismaPg(makePool()).connect();
    const ask = async (statement) => {
      const transaction = await (await adapter).startTransaction();
      await transaction
        .executeRaw({ sql: statement, args: [], argTypes: [] })
        .finally(() => transaction.rollback());
      await transaction.rollback();
    };
    return { lose: () => ask(end), ask: () => ask("SELECT 1") };
  },
  "a session in the pool"() {
    const pool = makePool();
    return { lose: () => endIdle(pool), ask: () => pool.query("SELECT 1") };
  },
  "a session that ends while nobody asks it"() {
    const pool = makePool();
    return {
      async lose() {
        const session = await pool.connect();
        const ended = new Promise((resolve) => session.once("end", resolve));
        const { rows } = await session.query("SELECT pg_backend_pid() AS pid");
        await pool.query("SELECT pg_terminate_backend($1)", [rows[0].pid]);
        await ended;
      },
      ask: () => pool.query("SELECT 1"),
    };
  },
};

/** As a failover does to all that a service has: those in the pool, too. */
async function endIdle(pool) {
  const removed = new Promise((resolve) => pool.once("remove", resolve));
  const { rows } = await pool.query("SELECT pg_backend_pid() AS pid");
  const other = new pg.Client({ connectionString });
  await other.connect();
  await other.query("SELECT pg_terminate_backend($1)", [rows[0].pid]);
  await other.end();
  await removed;
}

for (const [orm, start] of Object.entries(ways)) {
  const { lose, ask } = start();
  for (let times = 0; times < 5; times++) await lose().catch(() => {});
  const answer = await ask().then(
    () => "answers",
    (error) => error.message,
  );
  console.log(JSON.stringify({ orm, answer }));
}
process.exit();
