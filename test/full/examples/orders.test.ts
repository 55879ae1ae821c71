/**
 * The orders service against a real PostgreSQL: its responses, and above all that it never acknowledges an
 * unsafe write.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { openDatabase, withRest } from "../../../examples/orders/database.ts";
import { freePort } from "../../../src/adapters/system/free-port.ts";
import { eventually } from "../../eventually.ts";
import { startPostgres, type TestPostgres } from "../../examples/postgres.ts";
import { startService, type TestService } from "../../examples/service.ts";

interface Receipt {
  readonly id: string;
  readonly epoch: number;
  readonly member: string;
  readonly region: string;
}

let postgres: TestPostgres;
let service: TestService;

before(async () => {
  postgres = await startPostgres();
  await postgres.beginEpoch(7, "pg-west");
  service = await startService({ REGION: "west", DATABASE_URL: postgres.url });
  await eventually("the tables exist", 60_000, async () => (await service.get("/readyz")).status === 200);
});

after(async () => {
  await service?.[Symbol.asyncDispose]();
  await postgres?.[Symbol.asyncDispose]();
});

const tea = { item: "tea", quantity: 2 };

test("an order is acknowledged by a member, in an epoch, and can be read", async () => {
  const response = await service.post(tea, { "idempotency-key": "first" });
  assert.equal(response.status, 201);
  const receipt = (await response.json()) as Receipt;
  assert.deepEqual([receipt.epoch, receipt.member, receipt.region], [7, "pg-west", "west"]);
  assert.equal(response.headers.get("x-acknowledged-by"), "pg-west@7");

  const read = await service.get(`/orders/${receipt.id}`);
  assert.equal(read.status, 200);
  const order = (await read.json()) as { item: string; quantity: number };
  assert.deepEqual([order.item, order.quantity], ["tea", 2]);
  const list = (await (await service.get("/orders?limit=100")).json()) as { orders: Receipt[] };
  assert.ok(list.orders.some(({ id }) => id === receipt.id));
});

test("a retry with the same key and order gets the same response, and creates no second row", async () => {
  const first = await service.post(tea, { "idempotency-key": "again" });
  const second = await service.post(tea, { "idempotency-key": "again" });
  assert.equal(second.status, 201);
  assert.equal(first.headers.get("idempotency-replayed"), null);
  assert.equal(second.headers.get("idempotency-replayed"), "true");
  assert.deepEqual(await second.json(), await first.json());
  assert.deepEqual(await rowsOf("again"), [1, 1]);
});

test("twenty concurrent retries create one row", async () => {
  const answers = await Promise.all(
    Array.from({ length: 20 }, async () => (await service.post(tea, { "idempotency-key": "burst" })).json()),
  );
  assert.equal(new Set(answers.map((answer) => (answer as Receipt).id)).size, 1);
  assert.deepEqual(await rowsOf("burst"), [1, 1]);
});

test("orders that wait for a session are batched into one commit", async () => {
  await using narrow = await startService({
    REGION: "narrow",
    DATABASE_URL: postgres.url,
    SESSIONS_MAX: "1",
    QUERY_TIMEOUT_MS: "20000",
    CONNECT_TIMEOUT_MS: "20000",
  });
  await eventually("it is ready", 60_000, async () => (await narrow.get("/readyz")).status === 200);
  const keys = Array.from({ length: 20 }, (_, n) => `together-${n}`);
  // Long enough for all requests to arrive, even on a busy machine.
  const lock = "DO $$ BEGIN LOCK TABLE order_keys; PERFORM pg_sleep(2); END $$";
  const unlocked = postgres.sql(lock);
  const isThere = async (what: string) => (await postgres.sql(`SELECT 1 FROM ${what}`)).length > 0;
  await eventually("it is locked", 60_000, () => isThere("pg_stat_activity WHERE wait_event = 'PgSleep'"));
  const first = narrow.post(tea, { "idempotency-key": "alone" });
  await eventually("it waits", 60_000, () => isThere("pg_locks WHERE NOT granted"));
  // One order without a key, and one key twice: the retry finds the first.
  const others = [...keys, ...keys.slice(0, 1)].map((key) => narrow.post(tea, { "idempotency-key": key }));
  const unguarded = narrow.post({ item: "unguarded", quantity: 3 });
  for (const answer of [await first, ...(await Promise.all(others)), await unguarded])
    assert.equal(answer.status, 201);
  await unlocked;
  const commits = await postgres.sql(
    "SELECT xmin::text, count(*)::int AS rows FROM orders WHERE key LIKE 'together-%' OR item = 'unguarded' GROUP BY 1",
  );
  assert.deepEqual(
    commits.map(({ rows }) => rows),
    [21],
  );
  assert.deepEqual(await rowsOf("together-0"), [1, 1]);
});

test("a session that opens too late for one query serves the next, without a second connection", async () => {
  const url = new URL(postgres.url);
  const port = Number(url.port);
  const writer = Promise.withResolvers<void>();
  let asked = 0;
  // Like an edge: holds a client while there is no primary, and forwards it once there is one.
  const edge = createServer((client) => {
    asked++;
    client.on("error", () => undefined);
    void writer.promise.then(() => {
      const server = connect(port, url.hostname);
      server.on("error", () => client.destroy());
      client.on("close", () => server.destroy());
      client.pipe(server).pipe(client);
    });
  });
  edge.listen(0, "127.0.0.1");
  await once(edge, "listening");
  url.host = `127.0.0.1:${(edge.address() as AddressInfo).port}`;
  const times = { queryTimeoutMs: 10_000, connectTimeoutMs: 50 };
  const database = openDatabase({ url: url.href, name: "late", sessionsMax: 1, ...times });
  const query = { name: "one", text: "select 1 as one", values: [] };
  try {
    const early = await database.ask(query);
    assert.deepEqual(early, {
      kind: "unavailable",
      applied: "no",
      because: "no session: none was free within 50 ms",
    });
    writer.resolve();
    await eventually("it gets a response", 60_000, async () => (await database.ask(query)).kind === "rows");
    assert.equal(asked, 1);
  } finally {
    writer.resolve();
    await database.close();
    edge.close();
  }
});

test("a queued request whose client has left is not executed", async () => {
  await using narrow = await startService({
    REGION: "narrow",
    DATABASE_URL: postgres.url,
    SESSIONS_MAX: "1",
    QUERY_TIMEOUT_MS: "60000",
    CONNECT_TIMEOUT_MS: "60000",
  });
  await eventually("it is ready", 60_000, async () => (await narrow.get("/readyz")).status === 200);
  const lock = "DO $$ BEGIN LOCK TABLE order_keys; PERFORM pg_sleep(25); END $$";
  const unlocked = assert.rejects(postgres.sql(lock), /canceling statement/);
  const isThere = async (what: string) => (await postgres.sql(`SELECT 1 FROM ${what}`)).length > 0;
  await eventually("it is locked", 60_000, () => isThere("pg_stat_activity WHERE wait_event = 'PgSleep'"));
  const first = narrow.post(tea, { "idempotency-key": "patient" });
  await eventually("it waits", 60_000, () => isThere("pg_locks WHERE NOT granted"));
  const given = new AbortController();
  const second = fetch(`${narrow.url}/orders`, {
    method: "POST",
    headers: { "idempotency-key": "impatient" },
    body: JSON.stringify(tea),
    signal: given.signal,
  });
  // Connections are accepted in order, so the second is waiting when this one gets its response.
  assert.equal((await narrow.get("/healthz")).status, 200);
  given.abort();
  await assert.rejects(second);
  assert.equal((await narrow.get("/healthz")).status, 200);
  await postgres.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'");
  await unlocked;
  assert.equal((await first).status, 201);
  assert.equal((await narrow.post(tea, { "idempotency-key": "last" })).status, 201);
  assert.deepEqual(await rowsOf("impatient"), [0, 0]);
});

test("under overload, the newest waiting request is served first", async () => {
  const times = { queryTimeoutMs: 10_000, connectTimeoutMs: 10_000 };
  const database = openDatabase({ url: postgres.url, name: "busy", sessionsMax: 1, ...times });
  try {
    const served: string[] = [];
    const ask = async (who: string, text: string, onTurn = () => {}) => {
      const isWanted = () => {
        onTurn();
        return true;
      };
      const answer = await database.ask({ name: who, text, values: [] }, isWanted);
      assert.equal(answer.kind, "rows");
      served.push(who);
    };
    const { promise: isBusy, resolve: busyNow } = Promise.withResolvers<void>();
    const busy = ask("busy", "select pg_sleep(0.2)", busyNow);
    await isBusy;
    await Promise.all([busy, ...["oldest", "older", "newest"].map((who) => ask(who, "select 1"))]);
    assert.deepEqual(served, ["busy", "newest", "older", "oldest"]);
  } finally {
    await database.close();
  }
});

test("a client's disconnect does not take the nearby standby out of use", async () => {
  const times = { queryTimeoutMs: 10_000, connectTimeoutMs: 10_000 };
  const nearby = withRest(
    openDatabase({ url: postgres.url, name: "nearby", sessionsMax: 1, ...times }),
    60_000,
  );
  const query = { name: "one", text: "select 1 as one", values: [] };
  try {
    assert.equal((await nearby.ask(query, () => false)).kind, "unavailable");
    assert.equal((await nearby.ask(query)).kind, "rows");
  } finally {
    await nearby.close();
  }
});

test("an idempotent replay commits, so it also waits for standbys", async () => {
  await service.post(tea, { "idempotency-key": "writes" });
  await service.post(tea, { "idempotency-key": "writes" });
  const [row] = await postgres.sql("SELECT replays FROM order_keys WHERE key = 'writes'");
  assert.equal(row?.replays, 1);
});

test("a replay after a failover names both the original member and the confirming one", async () => {
  await service.post(tea, { "idempotency-key": "across" });
  await postgres.beginEpoch(8, "pg-east");
  const replay = await service.post(tea, { "idempotency-key": "across" });
  assert.equal(((await replay.json()) as Receipt).member, "pg-west");
  assert.equal(replay.headers.get("x-acknowledged-by"), "pg-east@8");
});

test("the same key for another order is refused", async () => {
  await service.post(tea, { "idempotency-key": "other" });
  const response = await service.post({ ...tea, quantity: 3 }, { "idempotency-key": "other" });
  assert.equal(response.status, 422);
  assert.deepEqual(await rowsOf("other"), [1, 1]);
});

test("without a key two requests are two orders", async () => {
  const ids = await Promise.all(
    [1, 2].map(
      async () => ((await (await service.post({ item: "plain", quantity: 1 })).json()) as Receipt).id,
    ),
  );
  assert.equal(new Set(ids).size, 2);
});

test("an invalid order, key or path is rejected", async () => {
  const cases: readonly [body: unknown, headers: Record<string, string>][] = [
    [{ item: "", quantity: 1 }, {}],
    [{ item: "tea", quantity: 0 }, {}],
    [{ item: "tea", quantity: 1.5 }, {}],
    [{ item: "x".repeat(201), quantity: 1 }, {}],
    [{ item: "tea\u0000", quantity: 1 }, {}],
    [{ item: "tea", quantity: "1" }, {}],
    ["x".repeat(20_000), {}],
    [null, {}],
    [tea, { "idempotency-key": "k".repeat(256) }],
  ];
  for (const [body, headers] of cases) assert.equal((await service.post(body, headers)).status, 400);
  assert.equal((await service.get("/orders/1%27%20OR%201=1")).status, 404);
  assert.equal((await service.get("/orders/00000000-0000-4000-8000-000000000000")).status, 404);
  assert.equal((await service.get("/orders?limit=1000")).status, 400);
  assert.equal((await service.get("/admin")).status, 404);
});

test("a cancelled wait for a standby is never a success, although PostgreSQL reports one", async () => {
  await using patient = await startService({
    REGION: "patient",
    DATABASE_URL: postgres.url,
    QUERY_TIMEOUT_MS: "60000",
  });
  await waitForNobody("nobody");
  // The server's processes apply the setting asynchronously, so send orders until one waits.
  let last: { key: string; answer: Promise<Response> };
  let waiting = false;
  for (let n = 0; ; n++) {
    let answered = false;
    const key = `cancelled-${n}`;
    const answer = patient.post(tea, { "idempotency-key": key }).finally(() => {
      answered = true;
    });
    last = { key, answer };
    await eventually("it waits or gets a response", 60_000, async () => {
      const rows = await postgres.sql(
        "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND application_name = 'orders@patient'",
      );
      waiting = rows.length > 0;
      return waiting || answered;
    });
    if (waiting) break;
    assert.ok(n < 1_000);
  }
  await postgres.sql(
    "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE application_name = 'orders@patient'",
  );
  const response = await last.answer;
  await waitForNobody(null);
  assert.equal(response.status, 503);
  assert.equal(response.headers.get("x-holdfast-retry"), "writer-changing");
  const { applied, because } = (await response.json()) as { applied: string; because: string };
  assert.equal(applied, "unknown");
  assert.match(because, /canceling wait for synchronous replication/);
  // PostgreSQL kept the row anyway. A retry with the same key returns it without a duplicate.
  await eventually(
    "resolved",
    60_000,
    async () => (await patient.post(tea, { "idempotency-key": last.key })).status === 201,
  );
  assert.deepEqual(await rowsOf(last.key), [1, 1]);
});

test("a frozen primary causes a timely 503, and the retry succeeds once it resumes", async () => {
  await waitForNobody("nobody");
  let n = 0;
  await eventually("frozen", 60_000, async () => {
    const response = await service.post(tea, { "idempotency-key": `frozen-${++n}` });
    if (response.status === 201) return false;
    assert.equal(response.status, 503);
    assert.equal(((await response.json()) as { applied: string }).applied, "unknown");
    return true;
  });
  await waitForNobody(null);
  await eventually(
    "thawed",
    60_000,
    async () => (await service.post(tea, { "idempotency-key": `frozen-${n}` })).status === 201,
  );
  assert.deepEqual(await rowsOf(`frozen-${n}`), [1, 1]);
});

test("a write on a standby gets a 503 that marks it as not applied", async () => {
  await postgres.sql("ALTER DATABASE postgres SET default_transaction_read_only = on");
  // Open sessions keep their old settings. Until they are replaced, the outcome is "unknown".
  await endSessions();
  await eventually("refused for sure", 60_000, async () => {
    const response = await service.post(tea, { "idempotency-key": "read-only" });
    assert.equal(response.status, 503);
    const { applied } = (await response.json()) as { applied: string };
    assert.equal(
      response.headers.get("x-holdfast-retry"),
      applied === "no" ? "nothing-done" : "writer-changing",
    );
    return applied === "no";
  });
  // Uses a session that can write, whatever the database's default.
  await postgres.sql("BEGIN READ WRITE; ALTER DATABASE postgres RESET default_transaction_read_only; COMMIT");
  await endSessions();
  await eventually(
    "writable again",
    60_000,
    async () => (await service.post(tea, { "idempotency-key": "read-only" })).status === 201,
  );
  assert.deepEqual(await rowsOf("read-only"), [1, 1]);
});

test("kill -9 under load loses no acknowledged order, duplicates no retried one, and does not crash the service", async () => {
  const acknowledged = new Map<string, string>();
  const unanswered = new Set<string>();
  let stopping = false;
  let sent = 0;
  const client = async () => {
    while (!stopping) {
      const key = `storm-${sent++}`;
      const response = await service.post(tea, { "idempotency-key": key }).catch(() => null);
      if (response?.status === 201) acknowledged.set(key, ((await response.json()) as Receipt).id);
      else {
        unanswered.add(key);
        if (response !== null) {
          assert.equal(response.status, 503);
          assert.match(response.headers.get("x-holdfast-retry") ?? "", /^(writer-changing|nothing-done)$/);
          await response.body?.cancel();
        }
        await sleep(10);
      }
    }
  };
  const clients = Array.from({ length: 12 }, client);
  await eventually("load", 60_000, async () => acknowledged.size > 200);
  await postgres.kill();
  const beforeRestart = acknowledged.size;
  await eventually("failures are seen", 60_000, async () => unanswered.size > 12);
  assert.equal((await service.get("/healthz")).status, 200, "the process is healthy without its database");
  assert.equal((await service.get("/readyz")).status, 503);
  await postgres.start();
  await eventually("orders flow again", 60_000, async () => acknowledged.size > beforeRestart + 100);
  stopping = true;
  await Promise.all(clients);

  for (const key of [...unanswered, ...acknowledged.keys()]) {
    const repeated = await service.post(tea, { "idempotency-key": key });
    assert.equal(repeated.status, 201);
    const { id } = (await repeated.json()) as Receipt;
    assert.equal(acknowledged.get(key) ?? id, id, `${key} was confirmed under another id`);
  }
  const [counts] = await postgres.sql(
    "SELECT count(*)::int AS rows, count(DISTINCT key)::int AS keys FROM orders WHERE key LIKE 'storm-%'",
  );
  assert.deepEqual(counts, { rows: sent, keys: sent });
});

test("a read falls back to the primary if the nearby standby lacks the order or is down", async () => {
  await using other = await startPostgres();
  await other.beginEpoch(7, "pg-west");
  await using reader = await startService({
    REGION: "east",
    DATABASE_URL: postgres.url,
    DATABASE_URL_READ: other.url,
  });
  const { id } = (await (await service.post({ item: "far", quantity: 1 })).json()) as Receipt;
  const missed = await reader.get(`/orders/${id}`);
  assert.deepEqual([missed.status, missed.headers.get("x-read-from")], [200, "primary"]);
  await other.kill();
  const gone = await reader.get(`/orders/${id}`);
  assert.deepEqual([gone.status, gone.headers.get("x-read-from")], [200, "primary"]);
});

test("a hung nearby standby delays one read, not every read", async () => {
  await using other = await startPostgres();
  await other.beginEpoch(7, "pg-west");
  await using reader = await startService({
    REGION: "east",
    DATABASE_URL: postgres.url,
    DATABASE_URL_READ: other.url,
  });
  other.freeze();
  try {
    assert.equal((await reader.get("/orders?limit=1")).status, 200);
    const durations = [];
    for (let i = 0; i < 10; i++) {
      const began = performance.now();
      assert.equal((await reader.get("/orders?limit=1")).status, 200);
      durations.push(performance.now() - began);
    }
    assert.ok(Math.min(...durations) < 300, "every read waited out the standby's timeout of 300 ms");
  } finally {
    other.thaw();
  }
});

test("without a database the service starts, returns 503 where it needs one, and shuts down cleanly", async () => {
  await using lonely = await startService({
    DATABASE_URL: `postgres://nobody@127.0.0.1:${await freePort()}/none`,
  });
  assert.equal((await lonely.get("/healthz")).status, 200);
  const response = await lonely.post(tea, { "idempotency-key": "early" });
  assert.equal(response.status, 503);
  assert.equal(response.headers.get("x-holdfast-retry"), "nothing-done");
  assert.equal(((await response.json()) as { applied: string }).applied, "no");
  assert.equal(await lonely.stop(), 0);
});

/** Counts the rows with a key in orders and in order_keys. */
async function rowsOf(key: string): Promise<readonly unknown[]> {
  const [row] = await postgres.sql(
    "SELECT (SELECT count(*)::int FROM orders WHERE key = $1) AS o, (SELECT count(*)::int FROM order_keys WHERE key = $1) AS k",
    [key],
  );
  return [row?.o, row?.k];
}

/** Names a standby that does not exist, so that no commit is acknowledged. With null, commits wait for none. */
async function waitForNobody(standby: "nobody" | null): Promise<void> {
  await postgres.sql(
    standby === null
      ? "ALTER SYSTEM RESET synchronous_standby_names"
      : `ALTER SYSTEM SET synchronous_standby_names = '${standby}'`,
  );
  await postgres.sql("SELECT pg_reload_conf()");
}

async function endSessions(): Promise<void> {
  await postgres.sql(
    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name LIKE 'orders@%'",
  );
}

test("on shutdown the service closes connections and fails its health check before it stops accepting requests", async () => {
  await using service = await startService({
    DATABASE_URL: `postgres://nobody@127.0.0.1:${await freePort()}/none`,
    LEAVE_MS: "1000",
  });
  assert.equal((await service.get("/healthz")).headers.get("connection"), "keep-alive");
  const ended = service.stop();
  let answer = await service.get("/healthz");
  while (answer.status === 200) answer = await service.get("/healthz");
  assert.deepEqual([answer.status, answer.headers.get("connection")], [503, "close"]);
  assert.equal(await ended, 0);
});
