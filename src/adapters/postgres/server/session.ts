/** A persistent administrative connection to PostgreSQL. It is closed when a query times out. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Client, QueryResultRow } from "pg";
import type { SpanMs } from "../../../core/model/time.ts";
import { TaskQueue } from "../../../host/task-queue.ts";
import { type PrivilegedConfig, privilegedClient } from "./client.ts";
import type { WorkWatch } from "./process/work-watch.ts";

/**
 * A frequent query, planned once a session under a unique name. A query of PostgreSQL's activity views then takes 0.05 ms, and
 * otherwise 2 ms of a core.
 */
export interface PreparedQuery {
  readonly name: string;
  readonly text: string;
}

/** How a session that only reads treats late responses. */
export interface Patience {
  /** How long a query may overrun before its connection is closed. A new login takes longer than any query, and would be late too. */
  readonly dropAfterMs: SpanMs;
  /** While the server works, a query does not time out. */
  readonly work: Pick<WorkWatch, "watch">;
}

/** The longest wait for a server that works. Among a thousand busy backends on one core, a login takes about 10 s. */
const busyWaitMaxMs: SpanMs = 30_000;

export class Session {
  readonly #candidates: () => readonly PrivilegedConfig[];
  #connected: Promise<Client> | null = null;
  #currentClient: Client | null = null;
  readonly #onLost: () => void;
  readonly #patience: Patience | undefined;
  /** When the oldest unanswered query was sent. */
  #pendingSince: number | null = null;
  #queue = new TaskQueue();

  /**
   * `candidates` returns the connection options to try, in order: the next is used if a database is missing or disallows
   * connections. `onLost` is called when the server closes an open connection.
   */
  constructor(
    candidates: () => readonly PrivilegedConfig[],
    onLost: () => void = () => undefined,
    patience?: Patience,
  ) {
    this.#onLost = onLost;
    this.#patience = patience;
    this.#candidates = candidates;
  }

  /**
   * Resolves with the rows of the last statement, or rejects on timeout. After `dropAfterMs` the connection is closed too,
   * because its state is unknown.
   */
  async query<R extends QueryResultRow>(
    statement: string | PreparedQuery,
    values: readonly unknown[],
    timeoutMs: number,
  ): Promise<readonly R[]> {
    let hasTimedOut = false;
    let isSettled = false;
    let timer: NodeJS.Timeout | undefined;
    const timeout = new Promise<never>((_, reject) => {
      const expire = () => {
        hasTimedOut = true;
        reject(new QueryTimeout(`no answer after ${timeoutMs} ms`));
      };
      const work = this.#patience?.work;
      timer = work
        ? setTimeout(
            () => void this.#whileWorking(work, timeoutMs / 2, () => isSettled).then(expire),
            timeoutMs / 2,
          )
        : setTimeout(expire, timeoutMs);
    });
    const run = async (): Promise<readonly R[]> => {
      this.#pendingSince ??= performance.now();
      this.#connected ??= this.#connect(this.#patience ? busyWaitMaxMs : timeoutMs);
      const client = await this.#connected;
      const result = this.#queue.run(async () => {
        if (hasTimedOut) throw new Error("the caller cancelled the query");
        const config = typeof statement === "string" ? { text: statement } : statement;
        try {
          return await client.query<R>(values.length === 0 ? config : { ...config, values: [...values] });
        } finally {
          this.#pendingSince = null;
        }
      });
      // Several statements give one result each.
      return [await result].flat().at(-1)?.rows ?? [];
    };
    try {
      return await Promise.race([run(), timeout]);
    } catch (error) {
      // An error with an SQLSTATE below class 57 proves that the connection works. But 42704 may mean that the session's role
      // is gone: releasing a cluster drops it, and the next adoption recreates it. Such a session cannot see other backends.
      const code = (error as { code?: unknown }).code;
      const isConnectionUsable =
        typeof code === "string" && /^[0-4][0-9A-Z]{4}$/.test(code) && code !== "42704";
      const pendingMs = performance.now() - (this.#pendingSince ?? performance.now());
      if (!isConnectionUsable && !(hasTimedOut && pendingMs < (this.#patience?.dropAfterMs ?? 0)))
        this.drop();
      throw error;
    } finally {
      isSettled = true;
      clearTimeout(timer);
    }
  }

  /** Resolves after at least `forMs`, once the server shows no sign of work. */
  async #whileWorking(work: Patience["work"], forMs: SpanMs, isSettled: () => boolean): Promise<void> {
    const until = performance.now() + busyWaitMaxMs;
    const watch = () => work.watch(forMs, this.backendPid).catch(() => sleep(forMs, false));
    while ((await watch()) && !isSettled() && performance.now() < until);
  }

  /** Process id of the backend behind the open connection. */
  get backendPid(): number | null {
    return (this.#currentClient as (Client & { processID?: number }) | null)?.processID ?? null;
  }

  async #connect(timeoutMs: number, [candidate, ...others] = this.#candidates()): Promise<Client> {
    const client = privilegedClient({
      application_name: "holdfast",
      ...candidate,
      keepAlive: true,
      connectionTimeoutMillis: timeoutMs,
    });
    this.#currentClient = client;
    let wasOpen = false;
    const onClosed = () => {
      if (this.#currentClient !== client) return;
      this.#currentClient = null;
      this.#connected = null;
      if (wasOpen) this.#onLost();
    };
    client.on("error", onClosed);
    client.on("end", onClosed);
    try {
      await client.connect();
      wasOpen = true;
    } catch (error) {
      destroy(client);
      const isCurrent = this.#currentClient === client;
      if (isCurrent && 0 < others.length && isDatabaseUnavailable(error))
        return this.#connect(timeoutMs, others);
      onClosed();
      throw error;
    }
    return client;
  }

  drop(): void {
    const client = this.#currentClient;
    const pending = this.#connected;
    this.#currentClient = null;
    this.#connected = null;
    this.#pendingSince = null;
    this.#queue = new TaskQueue();
    // The connection may still be opening; its result no longer matters.
    pending?.catch(() => undefined);
    if (client !== null) destroy(client);
  }

  close(): void {
    this.drop();
  }
}

/** Whether the database is missing (3D000) or does not allow connections (55000). */
function isDatabaseUnavailable(error: unknown): boolean {
  return ["3D000", "55000"].includes(String((error as { code?: unknown }).code));
}

/** Destroys the socket, because `end()` would wait for a server that may never respond. */
export function destroy(client: Client): void {
  client.on("error", () => undefined);
  (client as unknown as { connection: { stream: { destroy(): void } } }).connection.stream.destroy();
}

export class QueryTimeout extends Error {}
