/** Enables `failover` on logical slots that were created without it, because PostgreSQL 17 and later synchronize only such slots. */

import { setTimeout as pause } from "node:timers/promises";
import { BoundedSet } from "../../../host/bounded.ts";
import type { Server } from "../server/server.ts";
import { maintenanceDatabase } from "../server/storage/adopted-settings.ts";
import { ReplicationConnection } from "./replication.ts";
import type { Slot } from "./slot-plan.ts";

const alterTimeoutMs = 5000;
/** After this delay, ALTER_REPLICATION_SLOT is waiting for the slot, ahead of a consumer that reconnects. */
const queuedAfterMs = 200;

export class SlotFailoverFlags {
  readonly #server: Server;
  readonly #closing: AbortSignal;
  /** Slots whose consumer was disconnected once. */
  readonly #disconnected = new BoundedSet<string>(1000);
  #isAltering = false;

  constructor(server: Server, closing: AbortSignal) {
    this.#server = server;
    this.#closing = closing;
  }

  /** Enables `failover` on one slot, unless another change is in progress. */
  async enableNext(slots: readonly Slot[]): Promise<void> {
    const next = slots.find(
      ({ name, pid, failover, status }) =>
        failover === false &&
        status !== "lost" &&
        // A consumer is disconnected once per slot, whether it helped or not.
        (pid === null || !this.#disconnected.has(name)),
    );
    if (next === undefined || this.#isAltering) return;
    this.#isAltering = true;
    try {
      await this.#enable(next);
    } finally {
      this.#isAltering = false;
    }
  }

  /** PostgreSQL alters only inactive slots, so this disconnects the consumer while the command waits, as a change of primary would. */
  async #enable({ name, pid }: Slot): Promise<void> {
    const { conf, secrets } = this.#server.context;
    // Use the Unix socket, whose authentication rules and encryption never change.
    const target = {
      address: { host: conf.socketDir, port: conf.member.address.port },
      user: "holdfast",
      password: secrets.admin,
      database: maintenanceDatabase,
      timeoutMs: alterTimeoutMs,
    };
    const signal = AbortSignal.any([this.#closing, AbortSignal.timeout(alterTimeoutMs)]);
    const connection = await ReplicationConnection.open(target, "database", signal);
    try {
      const altered = connection.sql(`ALTER_REPLICATION_SLOT "${name}" (FAILOVER)`);
      if (pid !== null) {
        await Promise.race([altered, pause(queuedAfterMs)]);
        this.#server.log(
          `the consumer of logical replication slot ${name} is disconnected once, so that standbys can keep a copy of the slot`,
        );
        this.#disconnected.add(name);
        await this.#server.query("select pg_terminate_backend($1)", [pid]);
      }
      await altered;
    } finally {
      connection.close();
    }
  }
}
