/** Transactions that a handler or its ORM opens never commit or roll back the SDK's own transaction. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { after, before, test } from "node:test";
import pg from "pg";
import { createIdempotency, idempotencyMigration, joinWork, type Work } from "../../../src/sdk/sdk.ts";
import { eventually } from "../../eventually.ts";
import { startPostgres, type TestPostgres } from "../../examples/postgres.ts";

let postgres: TestPostgres;
let pool: pg.Pool;

before(async () => {
  postgres = await startPostgres();
  await postgres.sql(idempotencyMigration());
  await postgres.sql("CREATE TABLE things (name text NOT NULL)");
  pool = new pg.Pool({ connectionString: postgres.url, max: 4 });
  pool.on("error", () => {});
});

after(async () => {
  await pool?.end();
  await postgres?.[Symbol.asyncDispose]();
});

/** Long timeouts, so that none expires on a busy machine. */
const patient = { statementWithinMs: 30_000, commitWithinMs: 30_000 };

function ask(key: string, work: Work<pg.PoolClient>) {
  const idempotency = createIdempotency({ connect: () => pool.connect(), ...patient });
  return idempotency.perform({ method: "POST", path: "/things", key, body: "", scope: "" }, work);
}

async function rowsOf(name: string): Promise<number> {
  const [row] = await postgres.sql("SELECT count(*)::int AS rows FROM things WHERE name = $1", [name]);
  return Number(row?.rows);
}

const add = "INSERT INTO things VALUES ($1)";
const done = { status: 201 } as const;

/** The spellings of Drizzle, TypeORM, Knex, Kysely and Prisma, and handwritten ones. */
const spellings = [
  ["begin", "commit", "rollback"],
  ["START TRANSACTION", "COMMIT", "ROLLBACK"],
  ["BEGIN;", "COMMIT;", "ROLLBACK"],
  ["begin isolation level read committed read write", "END", "ABORT"],
  ["/* shop */ BEGIN", "-- done\n commit work", "rollback transaction;"],
] as const;

test("a handler's inner transaction runs once per key, however often it is retried", async () => {
  for (const [begin, commit] of spellings) {
    const [key, name] = [randomUUID(), randomUUID()];
    const work: Work<pg.PoolClient> = async (session) => {
      await session.query(begin);
      await session.query(add, [name]);
      await session.query(commit);
      return done;
    };
    for (const _ of ["first", "again", "once more"]) assert.equal((await ask(key, work)).status, 201);
    assert.equal(await rowsOf(name), 1, begin);
  }
});

test("a failure after an inner COMMIT still rolls it back", async () => {
  const name = randomUUID();
  const failing = ask(randomUUID(), async (session) => {
    await session.query("BEGIN");
    await session.query(add, [name]);
    await session.query("COMMIT");
    throw new Error("out of luck");
  });
  await assert.rejects(failing, /out of luck/);
  assert.equal(await rowsOf(name), 0);
});

test("an inner ROLLBACK undoes only its own statements", async () => {
  for (const [begin, , rollback] of spellings) {
    const [kept, undone] = [randomUUID(), randomUUID()];
    const reply = await ask(randomUUID(), async (session) => {
      await session.query(add, [kept]);
      await session.query(begin);
      await session.query(add, [undone]);
      await assert.rejects(session.query("SELECT 1/0"), /division by zero/);
      await session.query(rollback);
      return done;
    });
    assert.equal(reply.status, 201);
    assert.deepEqual([await rowsOf(kept), await rowsOf(undone)], [1, 0]);
  }
});

test("statements sent without awaiting keep their order", async () => {
  const name = randomUUID();
  const reply = await ask(randomUUID(), async (session) => {
    await Promise.all([session.query("BEGIN"), session.query(add, [name]), session.query("COMMIT")]);
    return done;
  });
  assert.equal(reply.status, 201);
  assert.equal(await rowsOf(name), 1);
});

test("concurrent inner transactions run one after another", async () => {
  const names = Array.from({ length: 5 }, () => randomUUID());
  const reply = await ask(randomUUID(), async (session) => {
    const one = async (name: string, index: number) => {
      await session.query("BEGIN");
      await session.query(add, [name]);
      await session.query(index === 2 ? "ROLLBACK" : "COMMIT");
    };
    await Promise.all(names.map(one));
    return done;
  });
  assert.equal(reply.status, 201);
  assert.deepEqual(await Promise.all(names.map(rowsOf)), [1, 1, 0, 1, 1]);
});

test("a statement that would finish the SDK's transaction is refused before it is sent", async () => {
  for (const text of [
    "COMMIT",
    "rollback;",
    "end",
    "INSERT INTO things VALUES ('x'); COMMIT",
    "PREPARE TRANSACTION 'a'",
  ]) {
    const name = randomUUID();
    const reply = await ask(randomUUID(), async (session) => {
      await session.query(add, [name]);
      await assert.rejects(async () => await session.query(text), /leave COMMIT and ROLLBACK to the SDK/);
      return done;
    });
    // None of it reached PostgreSQL, so `work` could continue.
    assert.equal(reply.status, 201, text);
    assert.equal(await rowsOf(name), 1);
  }
});

test("an unavailable isolation level is refused, and the error names the available one", async () => {
  await ask(randomUUID(), async (session) => {
    await assert.rejects(
      async () => await session.query("BEGIN TRANSACTION ISOLATION LEVEL SERIALIZABLE"),
      /READ COMMITTED/,
    );
    return done;
  });
});

test("transaction keywords in values, names and comments are ignored", async () => {
  const texts = [
    "SELECT 'a; COMMIT; b' AS x, CASE WHEN true THEN 1 END AS \"end; rollback\" -- ; commit",
    "SELECT $$; COMMIT;$$, $a$ ; ROLLBACK; $a$, E'\\'; COMMIT;' /* ; END; */; SELECT 2",
    "SAVEPOINT begin_here; ROLLBACK TO SAVEPOINT begin_here; RELEASE begin_here",
    "CREATE FUNCTION pg_temp.one() RETURNS int BEGIN ATOMIC SELECT 1; END",
  ];
  const reply = await ask(randomUUID(), async (session) => {
    for (const text of texts) await session.query(text);
    return done;
  });
  assert.equal(reply.status, 201);
});

test("an unfinished inner transaction, or a statement after the response, throws an error", async () => {
  const name = randomUUID();
  const open = ask(randomUUID(), async (session) => {
    await session.query("BEGIN");
    await session.query(add, [name]);
    return done;
  });
  await assert.rejects(open, /has not ended/);
  assert.equal(await rowsOf(name), 0);

  const late = Promise.withResolvers<pg.PoolClient>();
  await ask(randomUUID(), (session) => {
    late.resolve(session);
    return done;
  });
  const session = await late.promise;
  await assert.rejects(async () => await session.query(add, [name]), /await/);
  assert.equal(await rowsOf(name), 0);
});

test("a handler that releases its session, as ORMs do, keeps it until it returns", async () => {
  const name = randomUUID();
  const reply = await ask(randomUUID(), async (session) => {
    session.release();
    await session.query(add, [name]);
    session.release();
    return done;
  });
  assert.equal(reply.status, 201);
  assert.equal(await rowsOf(name), 1);
  assert.equal(pool.totalCount - pool.idleCount, 0);
});

test("a joined pool uses the handler's transaction inside it, and is an ordinary pool elsewhere", async () => {
  const joined = joinWork(pool);
  assert.ok(joined instanceof pg.Pool);
  const [inside, undone, apart, after] = Array.from({ length: 4 }, () => randomUUID());
  const inserting = async (name: string) => {
    const session = await joined.connect();
    try {
      await session.query("BEGIN");
      await session.query(add, [name]);
      await session.query("COMMIT");
    } finally {
      session.release();
    }
    await joined.query(add, [name]);
  };
  const go = Promise.withResolvers<void>();
  const background = Promise.withResolvers<void>();
  await ask(randomUUID(), async () => {
    await inserting(inside!);
    go.promise.then(() => inserting(after!)).then(background.resolve, background.reject);
    return done;
  });
  const failing = ask(randomUUID(), async () => {
    await inserting(undone!);
    await pool.query(add, [apart]);
    throw new Error("out of luck");
  });
  await assert.rejects(failing, /out of luck/);
  go.resolve();
  await background.promise;
  await inserting(inside!);
  assert.deepEqual(
    await Promise.all([inside, undone, apart, after].map((name) => rowsOf(name!))),
    [4, 0, 1, 2],
  );
  assert.equal(pool.totalCount - pool.idleCount, 0);
});

test("an ORM's session to a standby is discarded, and a closed one does not shrink the pool", async () => {
  const joined = joinWork(pool);
  const [first] = (await joined.query("SELECT pg_backend_pid() AS pid")).rows;
  const session = await joined.connect();
  await session.query("BEGIN READ ONLY");
  await assert.rejects(session.query(add, ["x"]), /read-only transaction/);
  await session.query("ROLLBACK");
  session.release();
  session.release();
  for (let times = 0; times < 2 * 4; times++) {
    const lost = await joined.connect();
    await assert.rejects(lost.query("SELECT pg_terminate_backend(pg_backend_pid())"), /terminating/);
  }
  const [last] = (await joined.query("SELECT pg_backend_pid() AS pid")).rows;
  assert.notEqual(last.pid, first.pid);
  // The error of a terminated session arrives before its connection closes.
  await eventually("every session is back in the pool", 10_000, () => pool.totalCount === pool.idleCount);
});
