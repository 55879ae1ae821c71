/**
 * Idempotency keys when services, PostgreSQL, standbys or sessions fail mid-request, and with several
 * processes at once.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import { after, afterEach, before, test } from "node:test";
import pg from "pg";
import {
  type Answer,
  createIdempotency,
  type IdempotencyOptions,
  idempotencyMigration,
  type Reply,
  type Work,
} from "../../../src/sdk/sdk.ts";
import { eventually } from "../../eventually.ts";
import { startPostgres, type TestPostgres } from "../../examples/postgres.ts";

let postgres: TestPostgres;
let pool: pg.Pool;

before(async () => {
  postgres = await startPostgres();
  await postgres.sql(idempotencyMigration());
  await postgres.sql(
    "CREATE TABLE things (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), name text NOT NULL)",
  );
  pool = openPool();
});

after(async () => {
  await pool?.end();
  await postgres?.[Symbol.asyncDispose]();
});

/** After every test, no session has leaked from the pool, and none is in a transaction. */
afterEach(async () => {
  await eventually("all sessions are given back", 30_000, () => pool.idleCount === pool.totalCount);
  const open = await postgres.sql("SELECT 1 FROM pg_stat_activity WHERE state LIKE 'idle in transaction%'");
  assert.equal(open.length, 0);
});

function openPool(): pg.Pool {
  const opened = new pg.Pool({ connectionString: postgres.url, max: 4, connectionTimeoutMillis: 20_000 });
  opened.on("error", () => {});
  return opened;
}

/** Commits wait only once the checkpointer has read the setting, which can be after SHOW reports it. */
async function doCommitsWait(): Promise<boolean> {
  const cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
  let [isOver, hasWaited] = [false, false];
  const written = postgres.sql("INSERT INTO things (name) VALUES ('probe')").finally(() => (isOver = true));
  while (!isOver) if (0 < (await postgres.sql(cancel)).length) hasWaited = true;
  await written;
  return hasWaited;
}

/** Represents one process of the service. Two of these share only PostgreSQL. */
function aProcess(options: Partial<IdempotencyOptions<pg.PoolClient>> = {}) {
  // Long timeouts, so that on a busy machine only the one under test expires.
  const patient = { statementWithinMs: 20_000, commitWithinMs: 20_000 };
  const idempotency = createIdempotency({ connect: () => pool.connect(), ...patient, ...options });
  return {
    idempotency,
    ask: (key: string, name: string, work: Work<pg.PoolClient> = inserting(name)): Promise<Reply> =>
      idempotency.perform({ method: "POST", path: "/things", key, body: name, scope: "" }, work),
  };
}

function inserting(name: string, then: (session: pg.PoolClient) => unknown = () => undefined) {
  return async (session: pg.PoolClient): Promise<Answer> => {
    const { rows } = await session.query("INSERT INTO things (name) VALUES ($1) RETURNING id", [name]);
    await then(session);
    return { status: 201, body: { id: rows[0].id } };
  };
}

async function rowsOf(name: string): Promise<number> {
  const [row] = await postgres.sql("SELECT count(*)::int AS rows FROM things WHERE name = $1", [name]);
  return Number(row?.rows);
}

const fieldOf = (reply: Reply, name: string) => reply.headers.find(([one]) => one === name)?.[1] ?? null;
const codeOf = (reply: Reply) => (JSON.parse(reply.body.toString()) as { code?: string }).code;

test("no work starts for a disconnected client, unless another waits on the same key", async () => {
  const { idempotency } = aProcess();
  const busy = await Promise.all(Array.from({ length: 4 }, () => pool.connect()));
  const ask = (key: string, isThere: boolean) =>
    idempotency.perform(
      { method: "POST", path: "/things", key, body: key, scope: "", isWanted: () => isThere },
      inserting(key),
    );
  const asked = [ask("gone", false), ask("shared", false), ask("shared", true), ask("there", true)];
  for (const session of busy) session.release();
  const [gone, ...others] = await Promise.all(asked);
  assert.deepEqual([gone!.status, fieldOf(gone!, "x-holdfast-retry")], [503, "nothing-done"]);
  assert.deepEqual(
    others.map(({ status }) => status),
    [201, 201, 201],
  );
  assert.deepEqual([await rowsOf("gone"), await rowsOf("shared"), await rowsOf("there")], [0, 1, 1]);
});

async function startCrashing(dies: "before" | "after" | "never") {
  const file = new URL("../../sdk/parts/crashing.ts", import.meta.url).pathname;
  const child = spawn(process.execPath, [file, dies], {
    env: { ...process.env, DATABASE_URL: postgres.url },
    stdio: ["ignore", "pipe", "inherit"],
  });
  const exited = once(child, "exit");
  const [port] = (await once(createInterface(child.stdout), "line")) as [string];
  return {
    exited,
    end: async () => {
      child.kill("SIGKILL");
      await exited;
    },
    post: (key: string, name: string) =>
      fetch(`http://127.0.0.1:${port}/things`, {
        method: "POST",
        headers: { "idempotency-key": key },
        body: name,
        signal: AbortSignal.timeout(30_000),
      }),
  };
}

test("if a service is killed between commit and response, a retry elsewhere gets the stored response", async () => {
  const [key, name] = [randomUUID(), randomUUID()];
  const first = await startCrashing("after");
  await assert.rejects(first.post(key, name));
  assert.deepEqual((await first.exited)[1], "SIGKILL");
  assert.equal(await rowsOf(name), 1);

  const second = await startCrashing("never");
  try {
    const answers = [await second.post(key, name), await second.post(key, name)];
    for (const answer of answers) {
      assert.equal(answer.status, 201);
      assert.equal(answer.headers.get("idempotency-replayed"), "true");
    }
    const [reported, again] = await Promise.all(answers.map((answer) => answer.text()));
    assert.equal(reported, again);
    const [row] = await postgres.sql("SELECT id FROM things WHERE name = $1", [name]);
    assert.equal(JSON.parse(reported as string).id, row?.id);
    assert.equal(await rowsOf(name), 1);
  } finally {
    await second.end();
  }
});

test("if a service is killed before its commit, nothing is written and the retry does the work", async () => {
  const [key, name] = [randomUUID(), randomUUID()];
  const first = await startCrashing("before");
  await assert.rejects(first.post(key, name));
  await first.exited;
  assert.equal(await rowsOf(name), 0);
  const reply = await aProcess().ask(key, name);
  assert.deepEqual([reply.status, fieldOf(reply, "idempotency-replayed")], [201, null]);
  assert.equal(await rowsOf(name), 1);
});

test("retries at several processes have one effect and one response", async () => {
  const [key, name] = [randomUUID(), randomUUID()];
  const processes = Array.from({ length: 8 }, () => aProcess({ waitMs: 20_000 }));
  const replies = await Promise.all(
    Array.from({ length: 25 }, () => processes.map((one) => one.ask(key, name))).flat(),
  );
  const reported = new Set(replies.map(({ status, body }) => `${status} ${body}`));
  assert.equal(reported.size, 1, [...reported].join("\n"));
  assert.equal(replies[0]?.status, 201);
  assert.equal(replies.filter((reply) => fieldOf(reply, "idempotency-replayed") === null).length, 1);
  assert.equal(await rowsOf(name), 1);
});

test("a failure shared by several retries is not marked as a replay", async () => {
  const one = aProcess({ connect: () => Promise.reject(new Error("no session")) });
  const key = randomUUID();
  for (const reply of await Promise.all([1, 2, 3].map(() => one.ask(key, "x")))) {
    assert.deepEqual([reply.status, fieldOf(reply, "idempotency-replayed")], [503, null]);
    assert.equal(fieldOf(reply, "x-holdfast-retry"), "nothing-done");
  }
});

test("a retry gets 409 with Retry-After while the first request runs, at any process, and its response afterwards", async () => {
  const [key, name] = [randomUUID(), randomUUID()];
  const go = Promise.withResolvers<void>();
  const begun = Promise.withResolvers<void>();
  const [here, elsewhere] = [aProcess({ waitMs: 50 }), aProcess({ waitMs: 50 })];
  const first = here.ask(
    key,
    name,
    inserting(name, async () => {
      begun.resolve();
      await go.promise;
    }),
  );
  await begun.promise;
  for (const one of [here, elsewhere]) {
    const refused = await one.ask(key, name);
    assert.deepEqual([refused.status, fieldOf(refused, "retry-after")], [409, "1"]);
    assert.equal(codeOf(refused), "HOLDFAST_IDEMPOTENCY_IN_FLIGHT");
    assert.equal(fieldOf(refused, "content-type"), "application/problem+json");
  }
  // KEY-3: two requests waited, and only the running one has a session.
  assert.equal(pool.totalCount - pool.idleCount, 1);
  go.resolve();
  const reported = await first;
  for (const one of [here, elsewhere]) assert.deepEqual((await one.ask(key, name)).body, reported.body);
  assert.equal(await rowsOf(name), 1);
});

test("a different request under an in-flight key waits for that key's outcome", async () => {
  for (const isKept of [true, false]) {
    const [key, name, other] = [randomUUID(), randomUUID(), randomUUID()];
    const go = Promise.withResolvers<void>();
    const begun = Promise.withResolvers<void>();
    const one = aProcess();
    const first = one.ask(
      key,
      name,
      inserting(name, async () => {
        begun.resolve();
        await go.promise;
        if (!isKept) throw new Error("out of luck");
      }),
    );
    await begun.promise;
    const second = one.ask(key, other);
    go.resolve();
    if (isKept) await first;
    else await assert.rejects(first, /out of luck/);
    assert.equal((await second).status, isKept ? 422 : 201);
    assert.deepEqual([await rowsOf(name), await rowsOf(other)], isKept ? [1, 0] : [0, 1]);
  }
});

test("a commit that waits for standbys has an unknown outcome, and is confirmed once they acknowledge it", async () => {
  const [key, name] = [randomUUID(), randomUUID()];
  await postgres.sql("ALTER SYSTEM SET synchronous_standby_names = 'nobody'");
  await postgres.sql("SELECT pg_reload_conf()");
  try {
    await eventually("commits wait", 30_000, doCommitsWait);
    const [here, elsewhere] = [
      aProcess({ commitWithinMs: 200, waitMs: 100 }),
      aProcess({ commitWithinMs: 200, waitMs: 100 }),
    ];
    for (const one of [here, here, elsewhere]) {
      const reply = await one.ask(key, name);
      assert.deepEqual([reply.status, fieldOf(reply, "x-holdfast-retry")], [503, "writer-changing"]);
    }
  } finally {
    await postgres.sql("ALTER SYSTEM RESET synchronous_standby_names");
    await postgres.sql("SELECT pg_reload_conf()");
  }
  await eventually("the commit is through", 30_000, async () => (await rowsOf(name)) === 1);
  const reply = await aProcess().ask(key, name);
  assert.deepEqual([reply.status, fieldOf(reply, "idempotency-replayed")], [201, "true"]);
  assert.equal(await rowsOf(name), 1);
});

test("a stored response is replayed only after its own commit, which also waits for standbys", async () => {
  const [key, name] = [randomUUID(), randomUUID()];
  assert.equal((await aProcess().ask(key, name)).status, 201);
  await postgres.sql("ALTER SYSTEM SET synchronous_standby_names = 'nobody'");
  await postgres.sql("SELECT pg_reload_conf()");
  try {
    await eventually("commits wait", 30_000, doCommitsWait);
    const reply = await aProcess({ commitWithinMs: 200 }).ask(key, name);
    assert.deepEqual([reply.status, fieldOf(reply, "x-holdfast-retry")], [503, "writer-changing"]);
    // PostgreSQL reports a cancelled wait as a success, but the SDK treats it as unknown.
    const doubted = aProcess({ commitWithinMs: 20_000 }).ask(key, name);
    await eventually("it waits", 30_000, async () => {
      const cancelled = await postgres.sql(
        "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'",
      );
      return 0 < cancelled.length;
    });
    let ended = false;
    doubted.finally(() => (ended = true)).catch(() => undefined);
    await eventually("it ended", 30_000, async () => {
      await postgres.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'");
      return ended;
    });
    assert.deepEqual(
      [(await doubted).status, fieldOf(await doubted, "x-holdfast-retry")],
      [503, "writer-changing"],
    );
  } finally {
    await postgres.sql("ALTER SYSTEM RESET synchronous_standby_names");
    await postgres.sql("SELECT pg_reload_conf()");
  }
  await eventually("commits are free", 30_000, async () => (await aProcess().ask(key, name)).status === 201);
});

test("a session that dies mid-handler gives 503 with `x-holdfast-retry: nothing-done`", async () => {
  const [key, name] = [randomUUID(), randomUUID()];
  const dying = inserting(name, async (session) => {
    const { rows } = await session.query("SELECT pg_backend_pid() AS pid");
    await postgres.sql("SELECT pg_terminate_backend($1)", [rows[0].pid]);
    await session.query("SELECT 1");
  });
  const reply = await aProcess().ask(key, name, dying);
  assert.deepEqual([reply.status, fieldOf(reply, "x-holdfast-retry")], [503, "nothing-done"]);
  assert.equal((await aProcess().ask(key, name)).status, 201);
  assert.equal(await rowsOf(name), 1);
});

test("a request while PostgreSQL is down does nothing, and its key is usable afterwards", async () => {
  const [key, name, known] = [randomUUID(), randomUUID(), randomUUID()];
  const reported = await aProcess().ask(known, known);
  await postgres.kill();
  const reply = await aProcess().ask(key, name);
  assert.deepEqual([reply.status, fieldOf(reply, "x-holdfast-retry")], [503, "nothing-done"]);
  assert.equal(fieldOf(reply, "retry-after"), "1");
  await postgres.start();
  await eventually("it serves again", 30_000, async () => (await aProcess().ask(key, name)).status === 201);
  assert.deepEqual((await aProcess().ask(known, known)).body, reported.body);
  assert.deepEqual([await rowsOf(name), await rowsOf(known)], [1, 1]);
});

test("a handler does not run on a read-only member", async () => {
  const name = randomUUID();
  const readOnly = inserting(name, (session) => session.query("SELECT 1"));
  let pid = 0;
  const reply = await aProcess().ask(randomUUID(), name, async (session) => {
    const { rows } = await session.query("SELECT pg_backend_pid() AS pid");
    pid = rows[0].pid;
    await session.query("SET TRANSACTION READ ONLY");
    return await readOnly(session);
  });
  assert.deepEqual([reply.status, fieldOf(reply, "x-holdfast-retry")], [503, "nothing-done"]);
  // Its session is not reused either, because it would stay connected to that member.
  await eventually("its session has ended", 30_000, async () => {
    const left = await postgres.sql("SELECT 1 FROM pg_stat_activity WHERE pid = $1", [pid]);
    return left.length === 0;
  });
});

test("a handler that never finishes times out and is rolled back", async () => {
  const [key, name] = [randomUUID(), randomUUID()];
  const reply = await aProcess({ workWithinMs: 100 }).ask(
    key,
    name,
    inserting(name, () => new Promise(() => undefined)),
  );
  assert.deepEqual([reply.status, codeOf(reply)], [503, "HOLDFAST_WORK_TOO_LONG"]);
  assert.equal((await aProcess().ask(key, name)).status, 201);
  assert.equal(await rowsOf(name), 1);
});

test("a retry with reordered JSON matches at another process, and a response stored by 0.2.0 is replayed", async () => {
  const [key, name] = [randomUUID(), randomUUID()];
  const ask = (body: unknown) =>
    aProcess().idempotency.perform({ method: "POST", path: "/", key, body, scope: "" }, inserting(name));
  const first = await ask({ name, at: 1 });
  const again = await ask({ at: 1, name });
  assert.deepEqual([again.status, again.body], [201, first.body]);
  assert.deepEqual(again.headers, [...first.headers, ["idempotency-replayed", "true"]]);
  assert.equal((await ask({ at: 2, name })).status, 422);
  await postgres.sql("UPDATE idempotency_keys SET headers = $1 WHERE key = $2", [
    JSON.stringify(first.headers),
    key,
  ]);
  assert.equal((await ask({ name, at: 1 })).status, 201);
  assert.equal(await rowsOf(name), 1);
});

test("a service suspended mid-handler does not keep its key locked", async () => {
  const [key, name] = [randomUUID(), randomUUID()];
  // To PostgreSQL, a frozen process is a transaction that stays idle, here for 2 s beyond the deadline of `work`.
  const ended = Promise.withResolvers<void>();
  const client = new pg.Client({ connectionString: postgres.url });
  client.on("error", () => ended.resolve());
  await client.connect();
  const session = Object.assign(client, { release: () => undefined }) as unknown as pg.PoolClient;
  const mute = createIdempotency({ connect: async () => session, workWithinMs: 10 });
  const call = { method: "POST", path: "/things", key, body: name, scope: "" };
  await mute.perform(
    call,
    inserting(name, () => new Promise(() => undefined)),
  );
  assert.equal((await aProcess({ waitMs: 0 }).ask(key, name)).status, 409);
  assert.equal((await aProcess({ waitMs: 20_000 }).ask(key, name)).status, 201);
  await ended.promise;
  assert.equal(await rowsOf(name), 1);
});

test("a handler that commits or rolls back the SDK's transaction throws an error", async () => {
  for (const text of ["COMMIT", "ROLLBACK"]) {
    const ending = inserting(randomUUID(), (session) => session.query(text));
    await assert.rejects(aProcess().ask(randomUUID(), "x", ending), /leave COMMIT and ROLLBACK to the SDK/);
  }
});

test("a handler that swallows a PostgreSQL error is not committed", async () => {
  const name = randomUUID();
  const swallowing = inserting(name, (session) => session.query("SELECT 1/0").catch(() => undefined));
  await assert.rejects(
    aProcess().ask(randomUUID(), name, swallowing),
    /a statement of the handler has failed/,
  );
  const unguarded = aProcess().idempotency.perform(
    { method: "POST", path: "/", key: null, body: "", scope: "", required: false },
    swallowing,
  );
  await assert.rejects(unguarded, /a statement of the handler has failed/);
  assert.equal(await rowsOf(name), 0);
});

test("a handler that catches a PostgreSQL error can return a refusal, and its key stays free", async () => {
  const [key, name] = [randomUUID(), randomUUID()];
  const refusing = (session: pg.PoolClient) =>
    session.query("SELECT 1/0").then(
      () => ({ status: 200 }),
      () => ({ status: 409 }),
    );
  const { ask, idempotency } = aProcess();
  assert.equal((await ask(key, name, refusing)).status, 409);
  const call = { method: "POST", path: "/", key: null, body: "", scope: "", required: false };
  assert.equal((await idempotency.perform(call, refusing)).status, 409);
  await ask(key, name, inserting(name));
  assert.equal(await rowsOf(name), 1);
});

test("a deadlock victim gets 503 with Retry-After", async () => {
  const reply = await aProcess().ask(randomUUID(), "x", async (session) => {
    await session.query("DO $$ BEGIN RAISE EXCEPTION 'deadlock detected' USING ERRCODE = '40P01'; END $$");
    return { status: 200 };
  });
  assert.deepEqual([reply.status, codeOf(reply)], [503, "HOLDFAST_TRANSACTION_CONFLICT"]);
  assert.deepEqual([fieldOf(reply, "retry-after"), fieldOf(reply, "x-holdfast-retry")], ["1", null]);
});

test("a missing role or database throws an error, and is not treated as an outage", async () => {
  for (const [url, output] of [
    [postgres.url.replace("holdfast@", "nobody@"), /role "nobody" does not exist/],
    [`${postgres.url}2`, /database "postgres2" does not exist/],
  ] as const) {
    const connect = async () => {
      const client = new pg.Client({ connectionString: url });
      await client.connect();
      return client as unknown as pg.PoolClient;
    };
    await assert.rejects(aProcess({ connect }).ask(randomUUID(), "x"), output);
  }
});

test("the error for a missing table names the migration to run", async () => {
  const asked = aProcess({ table: "nowhere_keys" }).ask(randomUUID(), "x");
  await assert.rejects(asked, /nowhere_keys is missing: run the SQL of idempotencyMigration/);
});

test("a role that owns only its tables can use idempotency keys", async (t) => {
  await postgres.sql("CREATE ROLE modest LOGIN");
  await postgres.sql("GRANT SELECT, INSERT, UPDATE, DELETE ON idempotency_keys, things TO modest");
  const modest = new pg.Pool({ connectionString: postgres.url.replace("holdfast@", "modest@"), max: 2 });
  t.after(() => modest.end());
  const [key, name] = [randomUUID(), randomUUID()];
  const one = aProcess({ connect: () => modest.connect() });
  assert.equal((await one.ask(key, name)).status, 201);
  assert.equal(fieldOf(await one.ask(key, name), "idempotency-replayed"), "true");
  assert.equal(await one.idempotency.sweep(), 0);
});

test("an expired key is treated as new, and is swept in bounded batches", async () => {
  const [key, name] = [randomUUID(), randomUUID()];
  const one = aProcess({ keepMs: 60_000 });
  await one.ask(key, name);
  await postgres.sql("UPDATE idempotency_keys SET expires_at = now() - interval '1 s' WHERE key = $1", [key]);
  const reply = await one.ask(key, name);
  assert.deepEqual([reply.status, fieldOf(reply, "idempotency-replayed")], [201, null]);
  assert.equal(await rowsOf(name), 2);
  assert.equal(fieldOf(await one.ask(key, name), "idempotency-replayed"), "true");

  await postgres.sql("UPDATE idempotency_keys SET expires_at = now() + interval '1 h'");
  await postgres.sql(
    `INSERT INTO idempotency_keys SELECT decode(md5(n::text), 'hex'), '', n::text, '', 200, '[]', '', now(), now() - interval '1 s'
       FROM generate_series(1, 2500) n`,
  );
  const [before] = await postgres.sql("SELECT count(*)::int AS rows FROM idempotency_keys");
  assert.equal(await one.idempotency.sweep(), 2500);
  const [after] = await postgres.sql("SELECT count(*)::int AS rows FROM idempotency_keys");
  assert.equal(Number(before?.rows) - Number(after?.rows), 2500);
});

test("a connection reset during a sweep fails the sweep, not the service", async () => {
  const connect = async () => {
    const session = await pool.connect();
    const { stream } = (session as unknown as { connection: { stream: Socket } }).connection;
    stream.destroy(new Error("reset"));
    return session;
  };
  await assert.rejects(aProcess({ connect }).idempotency.sweep(), /reset/);
});

test("settings out of range are refused at the start", () => {
  const connect = () => pool.connect();
  for (const wrong of [{ keepMs: 1 }, { keepMs: Infinity }, { waitMs: -1 }, { workWithinMs: Number.NaN }])
    assert.throws(() => createIdempotency({ connect, ...wrong }), RangeError);
  for (const table of ["a; DROP TABLE b", 'a"b', "A", "a.b.c", ""])
    assert.throws(() => createIdempotency({ connect, table }), RangeError);
});
