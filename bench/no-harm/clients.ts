/**
 * The clients of an ordinary application, which run through every trouble. Like most programs, a client that holds a lock
 * learns that its session has closed only at its next statement. A lock counts as freed when a rival gets it meanwhile.
 */
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import type pg from "pg";
import { from as copyFrom } from "pg-copy-streams";
import { Sessions } from "./sessions.ts";
import type { Entry } from "./twin.ts";

export interface ClientResults {
  readonly freedLocks: readonly string[];
  readonly errors: readonly string[];
  /** The longest time for which one of the two writers got no acknowledgement. */
  readonly pauseMs: number;
}

interface Row {
  readonly sessions: Sessions;
  /** The entry beside the primary, and the one in the other region. */
  readonly near: Entry;
  readonly far: Entry;
  readonly freed: Set<string>;
}

const finishWithinMs = 40_000;
const userPatienceMs = 15_000;
const tables = `DROP TABLE IF EXISTS ticks, jobs, prices, steps, imports;
  CREATE TABLE ticks (id int);
  CREATE TABLE jobs (id serial PRIMARY KEY); INSERT INTO jobs SELECT FROM generate_series(1, 10);
  CREATE TABLE prices AS SELECT 1 AS cents FROM generate_series(1, 40);
  CREATE TABLE steps (id int);
  CREATE TABLE imports (line text)`;

/** Resolves when all clients are at work. The returned function lets them finish. */
export async function startClients([near, far]: readonly [Entry, Entry]): Promise<
  () => Promise<ClientResults>
> {
  const sessions = new Sessions();
  const row = { sessions, near, far, freed: new Set<string>() };
  await (await sessions.connect(near.sql)).query(tables);
  const [writes] = await Promise.all([writers(row), job(row), migration(row), queue(row), copy(row)]);
  for (const entry of [near, far]) users(sessions, entry);
  return async () => {
    using _ = sessions;
    await sessions.finish(finishWithinMs);
    const pauseMs = await writes();
    return { freedLocks: [...row.freed], errors: [...sessions.errors], pauseMs };
  };
}

/** A writer in each region notifies a listener. The returned function checks that every acknowledged write has arrived. */
async function writers({ sessions, near, far }: Row): Promise<() => Promise<number>> {
  const acknowledged: number[] = [];
  const heard = new Set<number>();
  const listener = await sessions.connect(far.sql);
  listener.on("notification", ({ payload }) => heard.add(Number(payload)));
  await listener.query("LISTEN ticks");
  let [nextId, pauseMs] = [0, 0];
  await Promise.all(
    [near, far].map(async ({ sql }) => {
      let lastAt: number | undefined;
      const note = () => {
        pauseMs = Math.max(pauseMs, performance.now() - (lastAt ?? performance.now()));
        lastAt = performance.now();
      };
      await sessions.repeat("writer", sql, 50, async (client) => {
        const id = nextId++;
        await client.query(`INSERT INTO ticks VALUES (${id}); NOTIFY ticks, '${id}'`);
        acknowledged.push(id);
        note();
      });
      sessions.run("writer", () => idle(sessions).then(note));
    }),
  );
  return async () => {
    sessions.run("listener", async () => {
      await listener.query("SELECT 1");
      await sleep(200);
      if (acknowledged.some((id) => !heard.has(id))) throw new Error("missed a notification");
    });
    sessions.run("writer", async () => {
      const { rowCount } = await (await sessions.connect(near.sql)).query(
        "SELECT unnest($1::int[]) EXCEPT SELECT id FROM ticks",
        [acknowledged],
      );
      if (rowCount !== 0) throw new Error(`${rowCount} acknowledged writes are lost`);
    });
    await sessions.finish(finishWithinMs);
    return pauseMs;
  };
}

/** A job that works outside the database, under a session lock. */
async function job(row: Row): Promise<void> {
  await underLock(row, "job", 1, row.near, () => idle(row.sessions));
}

/** As Rails runs it: a session lock around transactions that change a table and fill it. */
async function migration(row: Row): Promise<void> {
  await underLock(row, "migration", 2, row.far, async (client) => {
    while (!row.sessions.isOver) {
      await client.query("BEGIN");
      await client.query("ALTER TABLE prices ADD COLUMN euros numeric");
      await client.query("UPDATE prices SET euros = cents / 100.0");
      await client.query("ALTER TABLE prices DROP COLUMN euros");
      await client.query("COMMIT");
      await sleep(500);
    }
  });
}

async function underLock(
  { sessions, near, far, freed }: Row,
  name: string,
  key: number,
  entry: Entry,
  work: (client: pg.Client) => Promise<void>,
): Promise<void> {
  const holder = await sessions.connect(entry.sql);
  await holder.query(`SELECT pg_advisory_lock(${key})`);
  sessions.run(name, async () => {
    await work(holder);
    await holder.query(`SELECT pg_advisory_unlock(${key})`);
  });
  await sessions.repeat(`the ${name}'s rival`, (entry === near ? far : near).sql, 200, async (rival) => {
    const { rows } = await rival.query(`SELECT pg_try_advisory_lock(${key}) AS got`);
    if (rows[0].got && !sessions.isOver) freed.add(name);
  });
}

/** Two workers take jobs with SKIP LOCKED. The first job stays with a long transaction, which writes twice a second. */
async function queue({ sessions, near, far, freed }: Row): Promise<void> {
  const take = async (client: pg.Client) => {
    await client.query("BEGIN");
    const { rows } = await client.query("SELECT id FROM jobs ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED");
    return Number(rows[0].id);
  };
  const long = await sessions.connect(near.sql);
  const held = new Set([await take(long)]);
  sessions.run("long transaction", async () => {
    for (; !sessions.isOver; await sleep(500)) await long.query("INSERT INTO steps VALUES (1)");
    await long.query("COMMIT");
  });
  for (const { sql } of [near, far])
    await sessions.repeat("queue worker", sql, 50, async (worker) => {
      const id = await take(worker);
      if (held.has(id) && !sessions.isOver) freed.add(`queued job ${id}`);
      held.add(id);
      await sleep(200);
      held.delete(id);
      await worker.query(`DELETE FROM jobs WHERE id = ${id}; INSERT INTO jobs DEFAULT VALUES`);
      await worker.query("COMMIT");
    });
}

/** One COPY of 100 kB a second. */
async function copy({ sessions, far }: Row): Promise<void> {
  const client = await sessions.connect(far.sql);
  const lines = `${"x".repeat(99)}\n`.repeat(100);
  sessions.run("COPY", () =>
    pipeline(
      async function* () {
        for (; !sessions.isOver; await sleep(100)) yield lines;
      },
      client.query(copyFrom("COPY imports FROM STDIN")),
    ),
  );
}

/** Five requests a second, which do not wait for each other. Every second one places an order. */
function users(sessions: Sessions, { http }: Entry): void {
  sessions.run("HTTP", async () => {
    const requests: Promise<void>[] = [];
    for (; !sessions.isOver; await sleep(200)) {
      const isOrder = requests.length % 2 === 0;
      requests.push(request(http, isOrder).catch((error) => sessions.fail(isOrder ? "POST" : "GET", error)));
    }
    await Promise.all(requests);
  });
}

export async function request(http: string, isOrder: boolean): Promise<void> {
  const response = await fetch(`${http}/orders`, {
    signal: AbortSignal.timeout(userPatienceMs),
    ...(isOrder && { method: "POST", body: '{"item":"tea","quantity":1}' }),
  });
  const body = await response.text();
  if (!response.ok) throw new Error(`${response.status} ${body.trim().slice(0, 120)}`);
}

async function idle(sessions: Sessions): Promise<void> {
  while (!sessions.isOver) await sleep(50);
}
