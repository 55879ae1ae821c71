/** A client that inserts rows through the edges during the whole test, and remembers which were acknowledged. */
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";

export class Application {
  /** Sessions reconnect when it changes, as after a deployment. */
  login = { user: "app", password: "" };
  /** Row ids, in the order of their acknowledgement. */
  acknowledged: number[] = [];
  readonly #edges: readonly string[];
  #writers: readonly Promise<void>[] = [];
  #isWriting = false;
  #nextId = 0;

  constructor(edges: readonly string[]) {
    this.#edges = edges;
  }

  start(): void {
    this.#isWriting = true;
    this.#writers = this.#edges.map((edge) => this.#write(edge));
  }

  async stop(): Promise<void> {
    this.#isWriting = false;
    await Promise.all(this.#writers);
  }

  /** Runs a statement in a new session, and resolves with its first column. */
  async query(edge: string, text: string): Promise<readonly unknown[]> {
    const client = this.#clientOf(edge);
    try {
      await client.connect();
      const { rows } = await client.query<unknown[]>({ text, rowMode: "array" });
      return rows.map(([value]) => value);
    } finally {
      void client.end();
    }
  }

  async #write(edge: string): Promise<void> {
    while (this.#isWriting) {
      const { login } = this;
      const client = this.#clientOf(edge);
      try {
        await client.connect();
        while (this.#isWriting && login === this.login) {
          const id = this.#nextId++;
          await client.query("insert into orders values ($1)", [id]);
          this.acknowledged.push(id);
          await sleep(200);
        }
      } catch {
        // The host of this edge may be off. The checks notice if no edge accepts writes.
        await sleep(500);
      } finally {
        void client.end();
      }
    }
  }

  #clientOf(host: string): pg.Client {
    return new pg.Client({
      ...this.login,
      host,
      port: 7432,
      database: "shop",
      connectionTimeoutMillis: 5000,
      query_timeout: 20_000,
    }).on("error", () => {});
  }
}
