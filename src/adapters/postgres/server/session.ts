/** One administrative connection that stays open. It is closed as a whole when an answer is late. */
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
   * `ways`: called for each connection; one that names a missing or closed database is followed by the next. `onLost`: called when the other side has closed an open connection. `patienceMs`: how
   * long a read-only query may overrun before its connection is closed. On a busy machine a new connection takes longer than
   * any answer, and would be late as well.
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

  /** Resolves with the rows of the last statement. Rejects if there is no answer in time. After `patienceMs` the connection is closed too, because its state is unknown. */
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
      // An error with an SQLSTATE below class 57 proves that the connection works. With 42704 its role may be gone: a release drops it,
      // and the next adoption makes another of that name. Such a session sees no other process.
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

/** Whether a database is missing (3D000) or lets nobody in (55000). */
function isShut(error: unknown): boolean {
  return ["3D000", "55000"].includes(String((error as { code?: unknown }).code));
}

/** `end()` would wait for a server that may never answer. */
export function destroy(client: Client): void {
  client.on("error", () => undefined);
  (client as unknown as { connection: { stream: { destroy(): void } } }).connection.stream.destroy();
}
