/** Periodically counts how many of a running server's connections are in use. */
import type { ConnectionCount } from "../../../../core/model/database/postgres.ts";
import type { SpanMs } from "../../../../core/model/time.ts";
import type { Server } from "../server.ts";
import type { PreparedQuery } from "../session.ts";

const everyMs: SpanMs = 5000;

/** PostgreSQL reserves connections for superusers, and from version 16 on for `pg_use_reserved_connections`. */
const countQuery: PreparedQuery = {
  name: "connections",
  text: `
  select (select count(*)::int from pg_stat_activity where backend_type = 'client backend') as taken,
    current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
      - coalesce(current_setting('reserved_connections', true), '0')::int as max`,
};

export class ConnectionsWatch {
  readonly #server: Server;
  #nextAt = 0;
  count: ConnectionCount | undefined;

  constructor(server: Server) {
    this.#server = server;
  }

  async refresh(timeoutMs: number): Promise<void> {
    if (performance.now() < this.#nextAt) return;
    this.#nextAt = performance.now() + everyMs;
    [this.count] = await this.#server.monitoringQuery<ConnectionCount>(countQuery, timeoutMs);
  }
}
