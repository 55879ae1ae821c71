/** Counts what SQL clients get when they connect to one listener. A login that PostgreSQL itself rejects is not counted. */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { Metrics } from "./metrics.ts";

/** Just under libpq's shortest `connect_timeout`. A client that leaves sooner, as psql does to ask for a password, has not failed. */
const abandonedAfterMs: SpanMs = 1800;
const overdueAfterMs: SpanMs = 4000;

export class SqlLogins {
  readonly #metrics: Metrics;
  readonly #store: string;
  readonly #beganAt = new Map<object, InstantMs>();

  constructor(metrics: Metrics, store: string) {
    this.#metrics = metrics;
    this.#store = store;
  }

  began(session: object): void {
    this.#beganAt.set(session, monotonicNow());
  }

  /** Only the first outcome of a session counts. */
  finished(session: object, outcome: "served" | "failed" | "abandoned"): void {
    const beganAt = this.#beganAt.get(session);
    if (beganAt === undefined) return;
    this.#beganAt.delete(session);
    const tookMs = monotonicNow() - beganAt;
    const store = this.#store;
    if (outcome !== "abandoned")
      this.#metrics.histogram("holdfast_edge_sql_login_seconds", { store }).observe(tookMs / 1000);
    else if (tookMs < abandonedAfterMs) return;
    this.#metrics.count("holdfast_edge_sql_logins_total", { store, outcome });
  }

  get overdue(): number {
    const limit = monotonicNow() - overdueAfterMs;
    return [...this.#beganAt.values()].filter((beganAt) => beganAt <= limit).length;
  }
}
