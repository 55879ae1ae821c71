/** The database session that the SDK needs. A `pg` client satisfies it, but no driver is imported. */

export interface SqlResult {
  // biome-ignore lint/suspicious/noExplicitAny: `pg` says the same of its rows.
  readonly rows: readonly any[];
  /** The command's tag, such as `COMMIT`. */
  readonly command?: string;
}

/** Taken from a pool for one transaction. */
export interface SqlSession {
  /** A query with several statements and no values returns one result per statement, as in `pg`. */
  query(text: string, values?: unknown[]): Promise<SqlResult | SqlResult[]>;
  /** If `broken` is true, the pool discards the connection. */
  release(broken?: boolean): void;
  on?(event: "notice", listener: (notice: Notice) => void): unknown;
  /** `end` passes no argument. It shares this overload so that a session that declares only `error` fits too. */
  on?(event: "error" | "end", listener: (error: Error) => void): unknown;
  off?(event: "notice", listener: (notice: Notice) => void): unknown;
  off?(event: "error" | "end", listener: (error: Error) => void): unknown;
}

interface Notice {
  readonly message?: string | undefined;
  /** Name of the function in PostgreSQL's source that raised it. */
  readonly routine?: string | undefined;
}

/** The session's next query reports the error. */
const ignore = (): void => undefined;

/**
 * Adds an `error` listener. A pool has none on a checked-out client, and an unhandled event crashes the
 * service.
 */
export function claimSession(session: SqlSession): void {
  session.on?.("error", ignore);
}

export function releaseSession(session: SqlSession, isReusable: boolean): void {
  session.release(!isReusable);
  // Remove the listener only after the pool has added its own.
  session.off?.("error", ignore);
}

/** A timeout. The operation may still take effect. */
export class TooLate extends Error {}

/** Rejects with `TooLate` after `ms`, and ignores a later result. */
export function within<T>(call: Promise<T>, ms: number, operation: string): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    const timer = setTimeout(() => reject(new TooLate(`${operation}: no answer within ${ms} ms`)), ms);
    call.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

/** Returns null on a timeout. */
export async function withinOrNull<T>(value: T | Promise<T>, ms: number): Promise<T | null> {
  try {
    return await within(Promise.resolve(value), ms, "");
  } catch (error) {
    if (error instanceof TooLate) return null;
    throw error;
  }
}

/**
 * Detects "WARNING: canceling wait for synchronous replication". PostgreSQL then reports success for a commit
 * that may exist only on this member. Matches the routine's name, because the text depends on `lc_messages`.
 */
export class SyncWaitMonitor {
  #because: string | null = null;
  readonly #session: SqlSession;
  readonly #onNotice = (notice: Notice): void => {
    const { message = "", routine } = notice;
    if (routine === "SyncRepWaitForLSN" || /wait for synchronous replication/.test(message))
      this.#because = message;
  };

  constructor(session: SqlSession) {
    this.#session = session;
    session.on?.("notice", this.#onNotice);
  }

  /** The warning, or null if none was received. */
  get because(): string | null {
    return this.#because;
  }

  close(): void {
    this.#session.off?.("notice", this.#onNotice);
  }
}

/** Returns the SQLSTATE or system error code, or "" if there is none. */
export function codeOf(error: unknown): string {
  if (typeof error !== "object" || error === null || !("code" in error)) return "";
  return typeof error.code === "string" ? error.code : "";
}

export function messageOf(error: unknown): string {
  const message = error instanceof Error && error.message !== "" ? error.message : String(error);
  const code = codeOf(error);
  return code === "" || message.includes(code) ? message : `${message} (${code})`;
}
