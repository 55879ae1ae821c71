/** Enables `failover` on logical slots that were created without it, because PostgreSQL 17 and later synchronize only such slots. */
import { setTimeout as pause } from "node:timers/promises";
import type { Server } from "../server/server.ts";
import { adoptedDatabase } from "../server/storage/adopted-settings.ts";
import { ReplicationConnection } from "./replication.ts";
import type { Slot } from "./slot-plan.ts";

const markWithinMs = 5000;
/** After this delay, ALTER_REPLICATION_SLOT is waiting for the slot, ahead of a consumer that reconnects. */
const inLineAfterMs = 200;

export class SlotMarks {
  readonly #server: Server;
  readonly #closing: AbortSignal;
  /** Slots whose consumer was disconnected once. */
  readonly #disturbed = new Set<string>();
  #isMarking = false;

  constructor(server: Server, closing: AbortSignal) {
    this.#server = server;
    this.#closing = closing;
  }

  /** Enables `failover` on one slot, unless another change is in progress. */
  async markNext(slots: readonly Slot[]): Promise<void> {
    const next = slots.find(
      ({ name, pid, failover, status }) =>
        failover === false &&
        status !== "lost" &&
        // A consumer is disconnected once per slot, whether it helped or not.
        (pid === null || !this.#disturbed.has(name)),
    );
    if (next === undefined || this.#isMarking) return;
    this.#isMarking = true;
    try {
      await this.#mark(next);
    } finally {
      this.#isMarking = false;
    }
  }

  /** PostgreSQL alters only inactive slots, so this disconnects the consumer while the command waits, as a change of primary would. */
  async #mark({ name, pid }: Slot): Promise<void> {
    const { conf, secrets } = this.#server.place;
    // Use the Unix socket, whose authentication rules and encryption never change.
    const target = {
      address: { host: conf.socketDir, port: conf.member.address.port },
      user: "holdfast",
      password: secrets.admin,
      database: adoptedDatabase,
      timeoutMs: markWithinMs,
    };
    const signal = AbortSignal.any([this.#closing, AbortSignal.timeout(markWithinMs)]);
    const connection = await ReplicationConnection.open(target, "database", signal);
    try {
      const marked = connection.sql(`ALTER_REPLICATION_SLOT "${name}" (FAILOVER)`);
      if (pid !== null) {
        await Promise.race([marked, pause(inLineAfterMs)]);
        this.#server.note(
          `the consumer of logical replication slot ${name} is disconnected once, so that standbys can keep a copy of the slot`,
        );
        this.#disturbed.add(name);
        await this.#server.query("select pg_terminate_backend($1)", [pid]);
      }
      await marked;
    } finally {
      connection.close();
    }
  }
}
