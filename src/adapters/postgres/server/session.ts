/** A persistent administrative connection to PostgreSQL. It is closed when a query times out. */
import type { Client, QueryResultRow } from "pg";
import type { SpanMs } from "../../../core/model/time.ts";
import { type PrivilegedConfig, privilegedClient } from "./client.ts";

/**
 * A frequent query, planned once a session under a unique name. A query of PostgreSQL's activity views then takes 0.05 ms, and
 * otherwise 2 ms of a core.
 */
export interface Prepared {
  readonly name: string;
  readonly text: string;
}

export class Session {
  readonly #ways: () => readonly PrivilegedConfig[];
  #client: Promise<Client> | null = null;
  #open: Client | null = null;
  readonly #onLost: () => void;
  readonly #patienceMs: SpanMs;
  /** When the oldest unanswered query was sent. */
  #askedAt: number | null = null;
  #answered: Promise<unknown> = Promise.resolve();

  /**
   * `ways` returns the connection options to try, in order: the next is used if a database is missing or disallows
   * connections. `onLost` is called when the server closes an open connection. `patienceMs` is how long a read-only query may
   * overrun before its connection is closed: on a busy host, reconnecting takes longer than any query, and would time out
   * too.
   */
  constructor(
    ways: () => readonly PrivilegedConfig[],
    onLost: () => void = () => undefined,
    patienceMs: SpanMs = 0,
  ) {
    this.#onLost = onLost;
    this.#patienceMs = patienceMs;
    this.#ways = ways;
  }

  /**
   * Resolves with the rows of the last statement, or rejects on timeout. After `patienceMs` the connection is closed too,
   * because its state is unknown.
   */
  async query<R extends QueryResultRow>(
    statement: string | Prepared,
    values: readonly unknown[],
    timeoutMs: number,
  ): Promise<readonly R[]> {
    let isLate = false;
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<never>((_, reject) => {
      timer = setTimeout(() => {
        isLate = true;
        reject(new Error(`no answer after ${timeoutMs} ms`));
      }, timeoutMs);
    });
    const ask = async (): Promise<readonly R[]> => {
      this.#askedAt ??= performance.now();
      this.#client ??= this.#connect(Math.max(timeoutMs, this.#patienceMs));
      const client = await this.#client;
      const answer = this.#answered.then(async () => {
        if (isLate) throw new Error("its caller has given up");
        const config = typeof statement === "string" ? { text: statement } : statement;
        try {
          return await client.query<R>(values.length === 0 ? config : { ...config, values: [...values] });
        } finally {
          this.#askedAt = null;
        }
      });
      // Queries run one at a time.
      this.#answered = answer.catch(() => undefined);
      // Several statements give one result each.
      return [await answer].flat().at(-1)?.rows ?? [];
    };
    try {
      return await Promise.race([ask(), late]);
    } catch (error) {
      // An error with an SQLSTATE below class 57 proves that the connection works. But 42704 may mean that the session's role
      // is gone: releasing a cluster drops it, and the next adoption recreates it. Such a session cannot see other backends.
      const code = (error as { code?: unknown }).code;
      const sound = typeof code === "string" && /^[0-4][0-9A-Z]{4}$/.test(code) && code !== "42704";
      const silentMs = performance.now() - (this.#askedAt ?? performance.now());
      if (!sound && !(isLate && silentMs < this.#patienceMs)) this.drop();
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }

  /** Process id of the backend behind the open connection. */
  get backendPid(): number | null {
    return (this.#open as (Client & { processID?: number }) | null)?.processID ?? null;
  }

  async #connect(timeoutMs: number, [way, ...others] = this.#ways()): Promise<Client> {
    const client = privilegedClient({
      application_name: "holdfast",
      ...way,
      keepAlive: true,
      connectionTimeoutMillis: timeoutMs,
    });
    this.#open = client;
    let wasOpen = false;
    const forget = () => {
      if (this.#open !== client) return;
      this.#open = null;
      this.#client = null;
      if (wasOpen) this.#onLost();
    };
    client.on("error", forget);
    client.on("end", forget);
    try {
      await client.connect();
      wasOpen = true;
    } catch (error) {
      destroy(client);
      const isWanted = this.#open === client;
      if (isWanted && 0 < others.length && isShut(error)) return this.#connect(timeoutMs, others);
      forget();
      throw error;
    }
    return client;
  }

  drop(): void {
    const client = this.#open;
    const pending = this.#client;
    this.#open = null;
    this.#client = null;
    this.#askedAt = null;
    this.#answered = Promise.resolve();
    // The connection may still be opening; its result no longer matters.
    pending?.catch(() => undefined);
    if (client !== null) destroy(client);
  }

  close(): void {
    this.drop();
  }
}

/** Whether the database is missing (3D000) or does not allow connections (55000). */
function isShut(error: unknown): boolean {
  return ["3D000", "55000"].includes(String((error as { code?: unknown }).code));
}

/** Destroys the socket, because `end()` would wait for a server that may never respond. */
export function destroy(client: Client): void {
  client.on("error", () => undefined);
  (client as unknown as { connection: { stream: { destroy(): void } } }).connection.stream.destroy();
}
