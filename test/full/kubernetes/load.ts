/** Users of Gitea and SQL clients that write through every edge, and the checks of what was acknowledged to them. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import { databaseAt, eventually } from "../../cli/container/containers.ts";

interface Write {
  readonly name: string;
  readonly via: "http" | "sql";
  readonly edge: string;
  readonly sentAt: number;
  readonly endedAt: number;
  /** Empty: it was acknowledged. */
  readonly error: string;
  /** PostgreSQL's timeline for an SQL write, which each promotion raises; else 0. */
  readonly timeline: number;
}

export async function query(directory: string, edge: string, text: string) {
  const client = new pg.Client(databaseAt(edge, directory));
  await client.connect();
  try {
    return (await client.query<Record<string, string>>(text)).rows;
  } finally {
    await client.end();
  }
}

export class Load implements AsyncDisposable {
  readonly #writes: Write[] = [];
  readonly #clients: Promise<void>[] = [];
  readonly #directory: string;
  #sent = 0;
  #isOver = false;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** No client retries a write. `token`: for Gitea; null: there are only SQL clients. */
  async start(edges: readonly string[], token: string | null): Promise<void> {
    await query(
      this.#directory,
      edges[0] ?? "",
      "drop table if exists writes; create table writes (name text)",
    );
    for (const edge of edges) {
      const pool = new pg.Pool({
        ...databaseAt(edge, this.#directory),
        connectionTimeoutMillis: 5000,
        query_timeout: 20_000,
      });
      pool.on("error", () => undefined);
      const insert = async (name: string) => {
        const { rows } = await pool.query(
          "insert into writes values ($1) returning left(pg_walfile_name(pg_current_wal_lsn()), 8) as timeline",
          [name],
        );
        return Number.parseInt(rows[0].timeline, 16);
      };
      const post = async (name: string) => {
        const response = await fetch(`http://${edge}:7480/api/v1/orgs/shop/labels`, {
          method: "POST",
          headers: { authorization: `token ${token}`, "content-type": "application/json" },
          body: JSON.stringify({ name, color: "#000000" }),
          signal: AbortSignal.timeout(20_000),
        });
        await response.text();
        if (response.status !== 201) throw new Error(`status ${response.status}`);
        return 0;
      };
      if (token !== null) this.#clients.push(this.#keepWriting("http", edge, post));
      this.#clients.push(this.#keepWriting("sql", edge, insert).then(() => pool.end()));
    }
  }

  async #keepWriting(
    via: Write["via"],
    edge: string,
    write: (name: string) => Promise<number>,
  ): Promise<void> {
    while (!this.#isOver) {
      const [name, sentAt] = [`write-${this.#sent++}`, performance.now()];
      const outcome = await write(name).then(
        (timeline) => ({ timeline, error: "" }),
        (error) => ({ timeline: 0, error: String(error.cause?.code ?? error.code ?? error.message) }),
      );
      this.#writes.push({ name, via, edge, sentAt, endedAt: performance.now(), ...outcome });
      await sleep(outcome.error ? 500 : 100);
    }
  }

  /** Whether every client has had a write acknowledged since then. */
  isServedSince(since: number): boolean {
    const served = this.#writes.filter(({ error, sentAt }) => error === "" && since < sentAt);
    return new Set(served.map(({ via, edge }) => via + edge)).size === this.#clients.length;
  }

  /** The longest time in which no edge acknowledged a write, and the failed writes by client and error. */
  summarySince(since: number) {
    const writes = this.#writes.filter(({ endedAt }) => since < endedAt);
    const pauseOf = (via: Write["via"]) => {
      const times = writes.filter((one) => one.via === via && one.error === "").map(({ endedAt }) => endedAt);
      return Math.round(Math.max(...times.map((at, index) => at - (times[index - 1] ?? since))));
    };
    const failed = Map.groupBy(
      writes.filter(({ error }) => error !== ""),
      ({ via, edge, error }) => `${via} ${edge} ${error}`,
    );
    const failures = Object.fromEntries([...failed].map(([kind, { length }]) => [kind, length]));
    return { writes: writes.length, httpPauseMs: pauseOf("http"), sqlPauseMs: pauseOf("sql"), failures };
  }

  /** Every acknowledged write exists once, and no primary took a write after a later one had acknowledged its first. */
  async verify(edge: string): Promise<void> {
    const acknowledged = this.#writes.filter(({ error }) => error === "");
    const labels = this.#writes.some(({ via }) => via === "http") ? " union all select name from label" : "";
    const rows = await query(this.#directory, edge, `select name from writes${labels}`);
    const stored = new Set(rows.map(({ name }) => name));
    assert.deepEqual(
      acknowledged.filter(({ name }) => !stored.has(name)),
      [],
    );
    assert.equal(stored.size, rows.length);
    const commits = acknowledged.filter(({ via }) => via === "sql");
    for (const [timeline, [first]] of Map.groupBy(commits, (one) => one.timeline)) {
      assert.ok(first && timeline > 0);
      assert.deepEqual(
        commits.filter((one) => one.timeline < timeline && first.endedAt < one.sentAt),
        [],
      );
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#clients);
  }
}

/** Runs a disruption until all clients are served again, prints what they saw, and verifies their writes. */
export async function measure(load: Load, edge: string, name: string, disrupt: () => Promise<void>) {
  const since = performance.now();
  await disrupt();
  const endedAt = performance.now();
  await eventually("every client is served again", () => load.isServedSince(endedAt));
  const summary = load.summarySince(since);
  console.log(`${name} (${Math.round((endedAt - since) / 1000)} s): ${JSON.stringify(summary)}`);
  await load.verify(edge);
  return summary;
}
