/**
 * Runs a member as a standby of an external primary: seeds it, starts it and measures its lag.
 *
 * - COPY-1. A slot on the old primary retains the WAL that the standby still needs. It is recreated if it was
 *   dropped.
 * - COPY-2. A standby that can no longer follow, because WAL is missing or the histories diverge, is
 *   replaced.
 */

import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { Client } from "pg";
import { formatLsn, type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import type { MemberInspection } from "../../../core/model/inspection.ts";
import type { ExternalPrimary } from "../../../core/model/record.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import type { Address } from "../../../core/model/topology.ts";
import { BackgroundTask } from "../background-task.ts";
import { seedMember } from "../changes/seed.ts";
import { compareWithUpstream } from "../changes/upstream.ts";
import { DatabaseError } from "../database-error.ts";
import { endOfRecords } from "../replication/complete-records.ts";
import { ReplicationConnection } from "../replication/replication.ts";
import { readStandbyStatus } from "../server/checks/standby-status.ts";
import type { Server } from "../server/server.ts";
import type { PreparedQuery } from "../server/session.ts";
import {
  blockAllCommitsNames,
  conninfoText,
  keepaliveParameters,
  type RoleSettings,
  standbyName,
} from "../server/settings/settings.ts";
import { slotOf } from "../server/settings/slot-settings.ts";
import { adoptedFile, maintenanceDatabase } from "../server/storage/adopted-settings.ts";
import { writeDurable } from "../server/storage/durable-file.ts";
import {
  decideHandoverRequest,
  type Handover,
  isHandoverPending,
  type OldPrimary,
  readHandover,
  readStopFailure,
  removeHandover,
  removeRequestFiles,
  writeHandover,
} from "../server/storage/handover.ts";
import type { MemberFile } from "../server/storage/member-file.ts";
import { addressesOf, connectToWriter, tlsOf } from "./old-primary.ts";

interface Row {
  readonly status: string | null;
  readonly sent: string | null;
  readonly replayed: string | null;
}

/** `latest_end_lsn` is the old primary's WAL end, as reported in its last message. */
const lagQuery: PreparedQuery = {
  name: "copy-of-old",
  text: `select r.status, r.latest_end_lsn::text as sent, pg_last_wal_replay_lsn()::text as replayed
         from (select 1) as one left join pg_stat_wal_receiver as r on true`,
};

const lagIntervalMs = 500;
/** A WAL receiver that has lost its primary tries again three times a second. */
const repairAfterMs = 5000;
const retryEveryMs = 5000;
const samplesMax = 600;

/** Contains the password of the old primary's superuser. */
export const oldPrimaryPassFile = "handover.pgpass";

export class ExternalStandby {
  readonly #server: Server;
  readonly #file: MemberFile;
  /** Timestamped samples of the old primary's WAL end, oldest first. */
  #samples: readonly { readonly at: InstantMs; readonly end: Lsn }[] = [];
  #lag: Pick<ExternalPrimary, "behindBytes" | "behindMs"> = { behindBytes: null, behindMs: null };
  readonly #lagTask = new BackgroundTask();
  #nextRepairAt: InstantMs = 0;
  #streamedAt: InstantMs = performance.now();
  #problem = "";

  constructor(server: Server, file: MemberFile) {
    this.#server = server;
    this.#file = file;
  }

  /** The pending handover, or null if the member is governed by the lease like any other. */
  get handover(): Handover | null {
    const handover = readHandover(this.#file.stateDir);
    // When the copy is removed, the member is empty like any other.
    const isRemoved = handover?.phase === "cancelled" && !this.#server.hasData();
    return isHandoverPending(handover) && !isRemoved ? handover : null;
  }

  async write(change: Partial<Handover>): Promise<void> {
    const before = readHandover(this.#file.stateDir);
    if (before) await writeHandover(this.#file.stateDir, { ...before, ...change }, this.#file.account);
  }

  /** Commits to the handover request. Rejects if the operator has cancelled it. */
  async carryOut(): Promise<void> {
    const { handover } = this;
    const isOrdered = handover !== null && ["ready", "taken", "fenced"].includes(handover.phase);
    if (
      isOrdered &&
      (await decideHandoverRequest(this.#file.stateDir, handover, "carried out")) === "carried out"
    )
      return;
    const now = this.handover;
    // The operator may have cancelled replication or made a new request meanwhile.
    if (now?.phase === "ready" && now.order === handover?.order)
      await this.write({ phase: "following", stop: "agent" });
    throw new DatabaseError("HOLDFAST_PG_STATE", "the request to take over writes was cancelled");
  }

  /** Returns why the operator's command failed to stop the old primary, or an empty string. */
  stopFailure(): Promise<string> {
    return readStopFailure(this.#file.stateDir);
  }

  /** Completes the handover: the lease governs the member, and the old primary's password is deleted. */
  async end(): Promise<void> {
    const { handover } = this;
    if (handover === null) return;
    await this.write({ phase: "adopted", problem: "", from: { ...handover.from, password: "" } });
    await rm(this.#passFile, { force: true });
    await removeRequestFiles(this.#file.stateDir);
  }

  /**
   * Deletes the handover of a standby that was cancelled and removed. Call it before the member gets other
   * data.
   */
  async forgetRemoved(): Promise<void> {
    const isCancelled = readHandover(this.#file.stateDir)?.phase === "cancelled";
    if (!isCancelled || this.#server.hasData()) return;
    await removeHandover(this.#file.stateDir);
    await rm(this.#passFile, { force: true });
  }

  /** The inspection as the other agents have to see it (ADOPT-5). */
  describe(inspection: MemberInspection, timeoutMs: SpanMs): MemberInspection {
    const { handover } = this;
    if (handover === null) return inspection;
    if (handover.phase === "cancelled")
      return {
        ...inspection,
        problem: `the member no longer replicates from ${addressesOf(handover.from)}: remove the data store from holdfast.yaml, or run "holdfast adopt DATA-STORE --from URL" again`,
      };
    this.#lagTask.run(lagIntervalMs, () =>
      this.#server.monitoringQuery<Row>(lagQuery, timeoutMs).then(
        ([row]) => this.#updateLag(row),
        () => this.#updateLag(undefined),
      ),
    );
    const activity = inspection.problem || this.#problem || handover.problem;
    const follows = {
      address: addressesOf(handover.from),
      ...this.#lag,
      ...(activity !== "" && { activity }),
    };
    if (handover.phase === "following") return { ...inspection, follows, problem: activity };
    return { ...inspection, state: "stopped", incarnation: null, adoptable: true, follows, problem: "" };
  }

  #updateLag(row: Row | undefined): void {
    const now = performance.now();
    if (row?.status !== "streaming" || row.sent === null || row.replayed === null) {
      this.#lag = { behindBytes: null, behindMs: null };
      return;
    }
    this.#streamedAt = now;
    this.#problem = "";
    const [end, replayed] = [parseLsn(row.sent), parseLsn(row.replayed)];
    if (this.#samples.at(-1)?.end !== end)
      this.#samples = [...this.#samples, { at: now, end }].slice(-samplesMax);
    // The lag is the age of the oldest sample that has not been replayed.
    const missing = this.#samples.find((sample) => replayed < sample.end);
    this.#lag = {
      behindBytes: Math.max(0, end - replayed),
      behindMs: missing === undefined ? 0 : Math.round(now - missing.at),
    };
  }

  /** Whether `tend` has something to do. */
  get isDue(): boolean {
    const phase = this.handover?.phase;
    if ((phase !== "following" && phase !== "ready") || performance.now() < this.#nextRepairAt) return false;
    if (!this.#server.hasData() || this.#file.state.unfinished !== "") return true;
    return this.#streamedAt + repairAfterMs < performance.now() || !this.#server.hasProcesses();
  }

  /** Creates, starts or repairs the standby. */
  async tend(onProgress: (text: string) => void, signal: AbortSignal): Promise<void> {
    const { handover } = this;
    if (handover === null) return;
    this.#nextRepairAt = performance.now() + retryEveryMs;
    try {
      const isMissing = !this.#server.hasData() || this.#file.state.unfinished !== "";
      if (isMissing || (await this.#needsReseed(handover, signal)))
        await this.#seed(handover, onProgress, signal);
      else {
        const slotReady = withWriter(handover.from, (client) => ensureSlot(client, this.#slot));
        if (this.#server.hasProcesses()) {
          await slotReady;
          // The operator may have changed the address or password.
          await this.#follow(handover.from);
        } else {
          // The standby can start and answer queries while the old primary is unreachable.
          await slotReady.catch(() => undefined);
          await this.start(signal);
        }
      }
      this.#problem = "";
    } catch (error) {
      signal.throwIfAborted();
      this.#problem = `it cannot copy ${addressesOf(handover.from)}: ${error instanceof Error ? error.message : error}`;
      throw error;
    } finally {
      this.#streamedAt = performance.now();
      this.#nextRepairAt = performance.now() + retryEveryMs;
    }
  }

  get #slot(): string {
    return slotOf(this.#server.context.conf.member.name);
  }

  /** COPY-2. A copy that does not stream is compared with the old primary. */
  async #needsReseed({ from }: Handover, signal: AbortSignal): Promise<boolean> {
    if (!this.#server.hasProcesses()) return false;
    const end = endOfRecords(this.#server.dataDir, await readStandbyStatus(this.#server));
    let isKept = false;
    const address = await withWriter(from, async (client) => {
      const { rows } = await client.query(
        "select from pg_replication_slots where slot_name = $1 and wal_status <> 'lost' and restart_lsn <= $2::pg_lsn",
        [this.#slot, formatLsn(end)],
      );
      isKept = rows.length > 0;
    });
    const connection = await this.#connect(from, address, signal);
    try {
      const { kind } = await compareWithUpstream(this.#server, connection, end);
      // At the end of a segment, WAL of the one before is compared, which the slot need not keep.
      return kind !== "can-stream" && !(kind === "wal-removed" && isKept);
    } finally {
      connection.close();
    }
  }

  #connect(from: OldPrimary, address: Address, signal: AbortSignal): Promise<ReplicationConnection> {
    const { user, password } = from;
    const login = { user, password, ssl: tlsOf(from), database: maintenanceDatabase };
    return ReplicationConnection.open({ address, ...login, timeoutMs: 5000 }, "physical", signal);
  }

  async #seed(handover: Handover, onProgress: (text: string) => void, signal: AbortSignal): Promise<void> {
    const { from, major } = handover;
    await this.#server.files.resolveBinaries(major);
    // COPY-1
    const address = await withWriter(handover.from, (client) => ensureSlot(client, this.#slot));
    const connection = await this.#connect(from, address, signal);
    const { systemId } = await connection.identify().finally(() => connection.close());
    const upstream = { member: addressesOf(from), address, epoch: 0 };
    const login = { user: from.user, password: from.password, ssl: tlsOf(from) };
    const request = { upstream, login, systemId, maxBytesPerSecond: this.#maxBytesPerSecond, onProgress };
    await seedMember(this.#server, this.#file, request, signal);
    await this.start(signal);
  }

  get #maxBytesPerSecond(): number {
    return (this.#server.context.conf.store.seedMegabytesPerSecondMax ?? 0) * 1e6;
  }

  /** Starts the copy as a standby. */
  async start(signal: AbortSignal): Promise<void> {
    const { handover } = this;
    if (handover === null || handover.phase === "cancelled") return;
    const { account } = this.#server.context;
    const { dataDir } = this.#server;
    await writeDurable(join(dataDir, adoptedFile), `${JSON.stringify(handover.brings, null, 2)}\n`, account);
    await this.#writePassFile(handover.from);
    await this.#server.files.prepare({ role: "standby", ...this.#roleFor(handover.from) });
    await this.#server.start(signal);
  }

  async #follow(from: OldPrimary): Promise<void> {
    await this.#writePassFile(from);
    await this.#server.files.setRole(this.#roleFor(from));
  }

  async #writePassFile({ password }: OldPrimary): Promise<void> {
    const line = `*:*:*:*:${password.replace(/[:\\]/g, "\\$&")}\n`;
    await writeDurable(this.#passFile, line, this.#server.context.account);
  }

  /** Follows the server at this address, even if it accepts no writes. */
  async followAt(address: Address): Promise<void> {
    const { handover } = this;
    if (handover) await this.#follow({ ...handover.from, addresses: [address] });
  }

  get #passFile(): string {
    return join(this.#file.stateDir, oldPrimaryPassFile);
  }

  #roleFor({ addresses, user, password, tls }: OldPrimary): RoleSettings {
    const conninfo = conninfoText({
      host: addresses.map(({ host }) => host).join(","),
      port: addresses.map(({ port }) => port).join(","),
      user,
      ...(password !== "" && { passfile: this.#passFile }),
      application_name: standbyName(this.#server.context.conf.member.name, 0),
      connect_timeout: "5",
      ...keepaliveParameters,
      ...tls,
      // After a failover there, the copy follows the new primary.
      ...(1 < addresses.length && { target_session_attrs: "read-write" }),
    });
    return { conninfo, syncNames: blockAllCommitsNames, externalPrimarySlot: this.#slot };
  }
}

/** Resolves with the address that accepts writes. */
export async function withWriter(
  from: OldPrimary,
  action: (client: Client) => Promise<void>,
): Promise<Address> {
  const { client, address } = await connectToWriter(from);
  try {
    await action(client);
    return address;
  } finally {
    await client.end();
  }
}

/** COPY-1 */
async function ensureSlot(client: Client, name: string): Promise<void> {
  const { rows } = await client.query<{ lost: boolean }>(
    "select coalesce(wal_status = 'lost', false) as lost from pg_replication_slots where slot_name = $1 and not active",
    [name],
  );
  const { rows: used } = await client.query(
    "select from pg_replication_slots where slot_name = $1 and active",
    [name],
  );
  if (rows[0]?.lost) await client.query("select pg_drop_replication_slot($1)", [name]);
  if (used.length === 0 && (rows[0] === undefined || rows[0].lost))
    await client.query("select pg_create_physical_replication_slot($1, true)", [name]);
}
