/** Clients that insert rows through several addresses, and what their acknowledgements show: pauses, lost rows and two writers. */
import { setTimeout as pause } from "node:timers/promises";
import { Client, type QueryConfig } from "pg";

export interface Acknowledged {
  readonly id: number;
  /** Epoch of the primary that committed the row. */
  readonly epoch: number;
  readonly writer: string;
  readonly sentAt: number;
  readonly at: number;
}

export async function connect(url: string, timeoutMs = 10_000): Promise<Client> {
  const client = new Client({ connectionString: url, connectionTimeoutMillis: timeoutMs });
  client.on("error", () => undefined);
  await client.connect();
  return client;
}

/** Counts the `expected` IDs that `query` does not return in its column `id`. */
export async function countMissing<Id>(
  client: Client,
  query: QueryConfig,
  expected: readonly Id[],
): Promise<number> {
  const { rows } = await client.query<{ id: Id }>(query);
  const stored = new Set(rows.map(({ id }) => id));
  return expected.filter((id) => !stored.has(id)).length;
}

export class Writers {
  readonly acknowledged: Acknowledged[] = [];
  /** The error of each failed connection or statement. */
  readonly failures: string[] = [];
  readonly #loops: Promise<void>[];
  #nextId = 1;
  #isStopped = false;

  /** `urls`: writer name -> connection string. The table `ticks` must exist. */
  constructor(urls: Readonly<Record<string, string>>) {
    this.#loops = Object.entries(urls).map(([writer, url]) => this.#write(writer, url));
  }

  /** The longest time since `from` in which `writer` got no acknowledgement. */
  longestGapMs(writer: string, from: number): number {
    const own = this.acknowledged.filter((one) => one.writer === writer && from < one.at);
    const times = [from, ...own.map(({ at }) => at), performance.now()];
    return Math.round(Math.max(...times.slice(1).map((at, index) => at - (times[index] as number))));
  }

  /** Acknowledgements of an epoch for statements that were sent after a later epoch had acknowledged one. */
  get fromOldPrimary(): number {
    return this.#afterSuccessor("sentAt");
  }

  /**
   * Acknowledgements of an epoch that arrived after one of a later epoch, as after a retransmission. If the row is not `lost`, the
   * successor had it when it was promoted, so the commit came first (ORACLE-3).
   */
  get late(): number {
    return this.#afterSuccessor("at");
  }

  #afterSuccessor(time: "sentAt" | "at"): number {
    const firsts = [...Map.groupBy(this.acknowledged, ({ epoch }) => epoch).values()].flatMap((all) =>
      all.slice(0, 1),
    );
    return this.acknowledged.filter((one) =>
      firsts.some(({ epoch, at }) => one.epoch < epoch && at < one[time]),
    ).length;
  }

  /** Acknowledged rows that the database lacks. */
  async lost(client: Client): Promise<number> {
    const expected = this.acknowledged.map(({ id }) => id);
    return await countMissing(client, { text: "select id from ticks" }, expected);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.race([Promise.all(this.#loops), pause(15_000)]);
  }

  async #write(writer: string, url: string): Promise<void> {
    let client: Client | null = null;
    while (!this.#isStopped) {
      try {
        client ??= await connect(url);
        const [id, sentAt] = [this.#nextId++, performance.now()];
        const { rows } = await client.query<{ epoch: string }>(
          "insert into ticks values ($1) returning (select epoch from holdfast.epoch)",
          [id],
        );
        this.acknowledged.push({ id, epoch: Number(rows[0]?.epoch), writer, sentAt, at: performance.now() });
      } catch (error) {
        this.failures.push(String(error));
        void client?.end().catch(() => undefined);
        client = null;
      }
      await pause(client ? 50 : 200);
    }
    await client?.end();
  }
}
