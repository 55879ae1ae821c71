/** One client's session with PostgreSQL. Every wait has a limit, and an uncertain outcome stays `unknown`. */
import { Socket } from "node:net";
import pg from "pg";
import type { SpanMs } from "../../core/model/time.ts";
import type { Invocation, Outcome } from "./operation.ts";
import {
  acknowledgedBy,
  beginSnapshot,
  credit,
  currentPrimary,
  debit,
  lockAccounts,
  type Mark,
  marked,
  openBank,
  type Row,
  resultFrom,
  type Statement,
  statementOf,
} from "./statements.ts";

export interface SessionTimes {
  readonly connectTimeoutMs: SpanMs;
  /**
   * Limit for one statement, including a commit that waits for standbys. Enforced only here, because a server that gives up
   * waiting reports success.
   */
  readonly statementTimeoutMs: SpanMs;
}

export class Session {
  readonly #client: pg.Client;
  readonly #socket: Socket;
  readonly #banks = new Set<string>();
  /** A PostgreSQL notice that makes a success uncertain, or an empty string. */
  #doubt = "";

  private constructor(client: pg.Client, socket: Socket) {
    this.#client = client;
    this.#socket = socket;
    client.on("error", () => {});
    client.on("notice", (notice) => {
      // "canceling wait for synchronous replication": this notice may be the only sign (patroni#1412).
      if (notice.routine === "SyncRepWaitForLSN") this.#doubt = notice.message ?? "commit not replicated";
    });
  }

  /** Rejects if there is no session within `connectTimeoutMs`. */
  static async open(url: string, times: SessionTimes): Promise<Session> {
    const socket = new Socket();
    const client = new pg.Client({
      connectionString: url,
      application_name: "holdfast-history",
      connectionTimeoutMillis: times.connectTimeoutMs,
      query_timeout: times.statementTimeoutMs,
      stream: () => socket,
    });
    const session = new Session(client, socket);
    try {
      await client.connect();
    } catch (error) {
      session.end();
      throw error;
    }
    return session;
  }

  /** The session can be used again only if the outcome is `ok`. */
  async perform(invocation: Invocation, mark: Mark): Promise<Outcome> {
    try {
      const isBank = invocation.kind === "transfer" || invocation.kind === "balances";
      if (isBank && !this.#banks.has(invocation.key)) {
        await this.query(openBank(invocation.key));
        this.#banks.add(invocation.key);
      }
    } catch (error) {
      return { kind: "failed", because: messageOf(error) };
    }
    this.#doubt = "";
    return invocation.kind === "transfer"
      ? await this.#transfer(invocation, mark)
      : await this.#single(invocation, mark);
  }

  async query({ text, values }: Statement): Promise<readonly Row[]> {
    return (await this.#client.query(text, [...values])).rows;
  }

  /** Closes the socket at once, because an orderly end would wait for ever if the region is gone. */
  end(): void {
    this.#socket.destroy();
  }

  async #single(invocation: Exclude<Invocation, { kind: "transfer" }>, mark: Mark): Promise<Outcome> {
    const isRead = invocation.kind === "read" || invocation.kind === "list" || invocation.kind === "balances";
    try {
      const row = (
        await this.query(isRead ? statementOf(invocation) : marked(statementOf(invocation), mark))
      )[0];
      if (row === undefined) return { kind: "failed", because: "no epoch has begun" };
      if (this.#doubt !== "") return { kind: "unknown", because: this.#doubt };
      return { kind: "ok", told: resultFrom(invocation, row), by: acknowledgedBy(row) };
    } catch (error) {
      return { kind: isRead || isRolledBack(error) ? "failed" : "unknown", because: messageOf(error) };
    }
  }

  async #transfer(invocation: Extract<Invocation, { kind: "transfer" }>, mark: Mark): Promise<Outcome> {
    let row: Row | undefined;
    let done = false;
    try {
      await this.#client.query(beginSnapshot);
      row = (await this.query(marked(currentPrimary, mark)))[0];
      await this.query(lockAccounts(invocation));
      done = (await this.query(debit(invocation))).length === 1;
      if (done) await this.query(credit(invocation));
      if (row === undefined) throw new Error("no epoch has begun");
    } catch (error) {
      // No COMMIT was sent, so the transaction cannot take effect.
      return { kind: "failed", because: messageOf(error) };
    }
    try {
      await this.#client.query("COMMIT");
    } catch (error) {
      return { kind: isRolledBack(error) ? "failed" : "unknown", because: messageOf(error) };
    }
    if (this.#doubt !== "") return { kind: "unknown", because: this.#doubt };
    return { kind: "ok", told: { done }, by: acknowledgedBy(row) };
  }
}

/** Errors that prove that a transaction had no effect: read-only (25006), or ended because of a conflict (40001, 40P01). */
function isRolledBack(error: unknown): boolean {
  return ["25006", "40001", "40P01"].includes(String((error as { code?: unknown }).code));
}

function messageOf(error: unknown): string {
  const { message, code } = error as { message?: string; code?: string };
  return [code, message].filter(Boolean).join(" ") || String(error);
}
