/** A PostgreSQL client that inserts rows through the edges, and retries each until it is acknowledged. */
import { setTimeout as pause } from "node:timers/promises";
import type { Client } from "pg";
import { connect, countMissing } from "../shared/writers.ts";

export interface SqlFigures {
  readonly acknowledged: number;
  /** Acknowledged rows that are missing at the end. */
  readonly lost: number;
  readonly longestWaitMs: number;
  /**
   * Statements that had to be retried -> their count. A session closes when its edge or the primary changes.
   */
  readonly repeated: Readonly<Record<string, number>>;
}

export const sqlEveryMs = 100;

/** `urls`: of all edges; after a failure the next one is tried. */
export function startSqlWriter(run: string, urls: readonly string[]) {
  const acknowledged: string[] = [];
  const repeated: Record<string, number> = {};
  let longestWaitMs = 0;
  let stopped = false;
  let client: Client | null = null;
  let edge = 0;

  const send = async (id: string) => {
    if (client === null) {
      client = await connect(urls[edge % urls.length] ?? "", 20_000);
      await client.query("CREATE TABLE IF NOT EXISTS written (id text PRIMARY KEY)");
    }
    await client.query("INSERT INTO written VALUES ($1) ON CONFLICT DO NOTHING", [id]);
  };
  const write = async (id: string) => {
    const from = performance.now();
    for (let isDone = false; !isDone && !stopped;)
      try {
        await send(id);
        acknowledged.push(id);
        longestWaitMs = Math.max(longestWaitMs, performance.now() - from);
        isDone = true;
      } catch (error) {
        const why = (error as Error).message.slice(0, 80);
        repeated[why] = (repeated[why] ?? 0) + 1;
        await client?.end().catch(() => undefined);
        client = null;
        edge++;
        await pause(50);
      }
  };
  const ended = (async () => {
    for (let number = 0; !stopped; number++) {
      await write(`${run}-${number}`);
      await pause(sqlEveryMs);
    }
  })();

  return {
    async stop(direct: string): Promise<SqlFigures> {
      stopped = true;
      await ended;
      await client?.end().catch(() => undefined);
      // No timeout.
      const reader = await connect(direct, 0);
      const query = { text: "SELECT id FROM written WHERE starts_with(id, $1)", values: [`${run}-`] };
      const lost = await countMissing(reader, query, acknowledged);
      await reader.end();
      return { acknowledged: acknowledged.length, lost, longestWaitMs, repeated };
    },
  };
}
