/** Reads the position that a member has written or replayed, for edges that let users read their own writes (OWNWRITES-1). */
import { type MemberPosition, parseLsn } from "../../../core/model/database/lsn.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { requireHoldfastSchema } from "./schema-owner.ts";
import type { Server } from "./server.ts";
import type { Session } from "./session.ts";

/** The insert position also covers commits with `synchronous_commit` off. The epoch row names the history that a standby has replayed. */
const positionSql = `${requireHoldfastSchema}
  select epoch, standby, case when standby then pg_last_wal_replay_lsn() else pg_current_wal_insert_lsn() end as lsn
  from holdfast.epoch, pg_is_in_recovery() standby`;

/** It has its own session, so that requests of users and inspections never wait for each other. */
export class PositionReader {
  readonly #server: Server;
  readonly #session: Session;

  constructor(server: Server) {
    this.#server = server;
    this.#session = server.openSession("holdfast-position");
  }

  async read(timeoutMs: SpanMs): Promise<MemberPosition> {
    // Each connection that a stopping server refuses is another process that it has to wait for.
    if (this.#server.isStopping) throw new Error("the member is being stopped");
    const [row] = await this.#session.query<{ epoch: string; standby: boolean; lsn: string }>(
      positionSql,
      [],
      timeoutMs,
    );
    if (row === undefined) throw new Error("the member has no epoch row");
    return { epoch: Number(row.epoch), lsn: parseLsn(row.lsn), isPrimary: !row.standby };
  }

  close(): void {
    this.#session.close();
  }
}
