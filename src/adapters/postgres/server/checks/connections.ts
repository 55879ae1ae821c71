/** Periodically counts how many of a running server's connections are in use, and how many of them are busy. */
import os from "node:os";
import type { ConnectionCount } from "../../../../core/model/database/postgres.ts";
import { type BusyBackends, saturationDiagnostic } from "../../../../core/model/database/saturation.ts";
import type { MemberDiagnostic } from "../../../../core/model/member-diagnostic.ts";
import type { SpanMs } from "../../../../core/model/time.ts";
import type { Server } from "../server.ts";
import type { PreparedQuery } from "../session.ts";

const everyMs: SpanMs = 5000;
/** A saturated server responds late, so a sample stays valid beyond the next one's due time. */
const validForMs: SpanMs = 20_000;

/**
 * PostgreSQL reserves connections for superusers, and from version 16 on for `pg_use_reserved_connections`. A backend that
 * waits for its client, a timer or a standby is not busy: the server could not finish its statement any sooner.
 */
const countQuery: PreparedQuery = {
  name: "connections",
  text: `
  select (select count(*)::int from pg_stat_activity where backend_type = 'client backend') as taken,
    current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
      - coalesce(current_setting('reserved_connections', true), '0')::int as max,
    (select coalesce(json_object_agg(wait, count), '{}') from (
      select coalesce(wait_event_type || ':' || wait_event, 'CPU') as wait, count(*) from pg_stat_activity
      where backend_type = 'client backend' and state = 'active' and pid <> pg_backend_pid()
        and (wait_event is null or wait_event_type not in ('Client', 'Timeout') and wait_event <> 'SyncRep')
      group by 1) as waits) as busy`,
};

type Row = ConnectionCount & { readonly busy: BusyBackends };

export class ConnectionsWatch {
  readonly #server: Server;
  #nextAt = 0;
  #samples: readonly { readonly at: number; readonly busy: BusyBackends }[] = [];
  count: ConnectionCount | undefined;

  constructor(server: Server) {
    this.#server = server;
  }

  async refresh(timeoutMs: number): Promise<void> {
    if (performance.now() < this.#nextAt) return;
    this.#nextAt = performance.now() + everyMs;
    const [{ busy, ...count }] = (await this.#server.monitoringQuery<Row>(countQuery, timeoutMs)) as [Row];
    this.count = count;
    this.#samples = [...this.#samples.slice(-1), { at: performance.now(), busy }];
  }

  get saturation(): MemberDiagnostic | null {
    const isValid = performance.now() < (this.#samples.at(-1)?.at ?? 0) + validForMs;
    return saturationDiagnostic(
      isValid ? this.#samples.map(({ busy }) => busy) : [],
      os.availableParallelism(),
    );
  }
}
