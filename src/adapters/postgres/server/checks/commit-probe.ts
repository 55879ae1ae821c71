/**
 * Tests with a real commit whether a primary can still flush its WAL. It commits only if flushing seems stalled, so a healthy idle primary writes no WAL
 * and its archive gets nothing. The commit touches no table and waits for no standby, so neither a lock nor replication delays it.
 */
import type { Lsn } from "../../../../core/model/database/lsn.ts";
import { syncOverdueMs } from "../../../../core/model/database/storage.ts";
import type { InstantMs, SpanMs } from "../../../../core/model/time.ts";
import { BackgroundTask } from "../../background-task.ts";
import type { Server } from "../server.ts";
import type { PreparedQuery, Session } from "../session.ts";

const everyMs: SpanMs = 1000;
/** The timeout is long, because a retry in a new session would only add another waiting backend. */
const commitTimeoutMs: SpanMs = 3_600_000;

/** Finds a backend that waits for WAL. PostgreSQL 17 changed the case of some wait event names. */
const walWaitersQuery: PreparedQuery = {
  name: "wal-waiters",
  text: "select from pg_stat_activity where backend_type = 'client backend' and wait_event_type in ('IO', 'LWLock') and wait_event ilike 'wal%' limit 1",
};

export class CommitProbe {
  readonly #server: Server;
  readonly #task = new BackgroundTask();
  #session: Session | null = null;
  #flushed: Lsn = 0;
  #flushedAt: InstantMs = 0;
  /** A commit was started, and no WAL was flushed since. That includes one whose connection was refused. */
  #isPending = false;

  constructor(server: Server) {
    this.#server = server;
  }

  /** Called with each inspection of a primary, and never waits. Returns true if a test commit is pending. */
  check(wal: { readonly flushed: Lsn; readonly inserted: Lsn }, isSyncOverdue: boolean): boolean {
    const now = performance.now();
    if (wal.flushed !== this.#flushed) {
      this.#flushed = wal.flushed;
      this.#flushedAt = now;
      this.#isPending = false;
    }
    const isSuspect = isSyncOverdue || wal.flushed < wal.inserted;
    if (!isSuspect) this.#isPending = false;
    else if (this.#flushedAt + syncOverdueMs <= now)
      this.#task.run(everyMs, () => this.#commit(isSyncOverdue));
    return this.#isPending;
  }

  close(): void {
    this.#session?.close();
    this.#isPending = false;
  }

  async #commit(isSyncOverdue: boolean): Promise<void> {
    // WAL of an open transaction may stay unflushed for long without any fault.
    if (!isSyncOverdue && (await this.#server.monitoringQuery(walWaitersQuery, everyMs)).length === 0) return;
    if (this.#server.isStopping) return;
    const session = this.#server.openSession("holdfast-commit-probe");
    this.#session = session;
    this.#isPending = true;
    try {
      await session.query(
        "select pg_logical_emit_message(true, 'holdfast', 'commits?')",
        [],
        commitTimeoutMs,
      );
      this.#isPending = false;
    } finally {
      session.close();
    }
  }
}
