/** Clients that insert rows through several edges at once, and a verdict from what they were told and what is stored. */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import { eventually } from "../../eventually.ts";

export interface Commit {
  readonly id: string;
  /** PostgreSQL's timeline, which every promotion raises. */
  readonly timeline: number;
  readonly member: string;
  readonly sentAt: number;
  readonly acknowledgedAt: number;
}

export function judgeCommits(commits: readonly Commit[], stored: ReadonlySet<string>) {
  const lost = commits.filter(({ id }) => !stored.has(id));
  const terms = [...Map.groupBy(commits, ({ timeline, member }) => `${timeline} ${member}`).values()];
  const firsts = terms.map(([first]) => first as Commit);
  const isSuperseded = (commit: Commit) =>
    firsts.some(
      ({ timeline, member, acknowledgedAt }) =>
        member !== commit.member && commit.timeline <= timeline && acknowledgedAt < commit.sentAt,
    );
  const times = commits.map(({ acknowledgedAt }) => acknowledgedAt);
  return {
    acknowledged: commits.length,
    lost: lost.length,
    /** From the first to the last acknowledgement that was lost. */
    lostMs: Math.round((lost.at(-1)?.acknowledgedAt ?? 0) - (lost[0]?.acknowledgedAt ?? 0)),
    /** Writes that a primary accepted after its successor had acknowledged one. */
    bySecondWriter: commits.filter(isSuperseded).length,
    /** The longest time in which no client got an acknowledgement. */
    pauseMs: Math.round(
      times.reduce((longest, at, index) => Math.max(longest, at - (times[index - 1] ?? at)), 0),
    ),
    primaries: firsts.map(({ member }) => member),
  };
}

const insert = `insert into ledger values ($1) returning current_setting('cluster_name') as member,
  ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int as timeline`;

function poolFor(connectionString: string): pg.Pool {
  const ignore = () => undefined;
  return new pg.Pool({ connectionString, max: 1, query_timeout: 20_000, connectionTimeoutMillis: 20_000 })
    .on("error", ignore)
    .on("connect", (client) => client.on("error", ignore));
}

/** Writes through all `urls` before, during and after `work`. The first one must still work afterwards. */
export async function underWrites(urls: readonly string[], work: () => Promise<unknown>) {
  const pools = urls.map(poolFor);
  const survivor = pools[0] as pg.Pool;
  // In a session of its own, because one that has just run DDL does not survive a failover.
  const setup = poolFor(urls[0] ?? "");
  try {
    await setup.query("create table if not exists ledger (id uuid primary key)");
  } finally {
    await setup.end();
  }
  const commits: Commit[] = [];
  const errors: string[] = [];
  const stop = new AbortController();
  const writers = pools.map(async (pool) => {
    for (; !stop.signal.aborted; await sleep(40)) {
      const [id, sentAt] = [randomUUID(), performance.now()];
      await pool.query(insert, [id]).then(
        ({ rows }) => commits.push({ ...rows[0], id, sentAt, acknowledgedAt: performance.now() }),
        (error: Error) => pool === survivor && errors.push(error.message),
      );
    }
  });
  const untilMore = async () => {
    const wanted = commits.length + 50;
    const what = () => `writes do not succeed: ${errors.at(-1)}`;
    await eventually(what, 60_000, () => wanted <= commits.length, 50);
  };
  try {
    await untilMore();
    await work();
    await untilMore();
    stop.abort();
    await Promise.all(writers);
    const { rows } = await survivor.query<{ id: string }>("select id from ledger");
    return { ...judgeCommits(commits, new Set(rows.map(({ id }) => id))), errors };
  } finally {
    stop.abort();
    await Promise.all(pools.map((pool) => pool.end()));
  }
}
