/** Manages the settings, role and authentication files of a member's server. They are written for each start, and while it runs. */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { chmod, rm } from "node:fs/promises";
import { join } from "node:path";
import { textIn } from "../../../../host/files/best-effort.ts";
import type { Credentials } from "../../../../host/trust/credentials.ts";
import type { LiveTrust } from "../../../../host/trust/live-trust.ts";
import { DatabaseError } from "../../database-error.ts";
import type { OsUser } from "../os-user.ts";
import { type Binaries, majorOf } from "../process/binaries.ts";
import { findPostmaster, tellToReload } from "../process/postmaster.ts";
import { readAdoptedSettings, withReadableFiles } from "../storage/adopted-settings.ts";
import { makePrivateFolder, writeDurable, writeUnsynced } from "../storage/durable-file.ts";
import {
  accessFor,
  alteredFile,
  changedFiles,
  configurationFor,
  withoutOwned,
  writeFiles,
} from "./configuration.ts";
import { judgeSettings } from "./given-settings.ts";
import { clientTls, withoutTls, writeMemberTls } from "./member-tls.ts";
import { passFileText, readPassFile } from "./pass-file.ts";
import {
  type ConfPlace,
  conninfoText,
  isTlsTheirs,
  type RoleSettings,
  roleConf,
  roleFile,
  type Settings,
} from "./settings.ts";
import { roleIn, slotSettings } from "./slot-settings.ts";

export interface Secrets {
  /** Password of the superuser `holdfast`, which only agents use. */
  readonly admin: string;
  /** Password of `replicator`, the same on all members. */
  readonly replicator: string;
  /** Password of the application's role. */
  readonly app: string;
  /** Password of the application's second login role, if there is one. */
  readonly app_b?: string | undefined;
  /** Identifies these passwords to other agents; absent: they are not compared with the database's. */
  readonly digest?: string | undefined;
}

export interface ServerPlace {
  /** Programs for the version of the data; see `readyPrograms`. */
  binaries: Binaries;
  readonly findPrograms: (major: number | undefined) => Promise<Binaries>;
  readonly account: OsUser;
  readonly conf: ConfPlace;
  /** Read at each use, because the passwords may change while the server runs. */
  readonly secrets: Secrets;
  readonly stateDir: string;
  /** The member's certificate. Absent: there is none. */
  readonly trust?: LiveTrust | undefined;
  /** Receives a log line for each action on the server that may interest an operator. */
  readonly note?: ((text: string) => void) | undefined;
  /** See `configurationFor`. */
  atLeast?: Readonly<Record<string, number>> | undefined;
  /** Settings that were given but left out, each with the reason; empty: none. */
  readonly refused?: string;
}

export class ServerFiles {
  #place: ServerPlace;
  /** The database and role names of a cluster that Holdfast created. */
  readonly #made: Pick<ConfPlace, "database" | "appRole">;
  readonly dataDir: string;
  readonly passFile: string;
  /** The password that the primary currently accepts, as far as it is known here. */
  replicatorPassword: string;
  /** The cached result of validating an adopted cluster's settings. */
  #judged: { readonly asked: string; readonly overrides: Settings } | null = null;
  /** Physical slots of its standbys that hold back consumers: see `slot-settings.ts`. */
  standbySlots: ReadonlySet<string> = new Set();
  /** The WAL that a primary retains for absent or lagging standbys (`kept-wal.ts`); 0 means only the configured amount. */
  keptWalMb: number;

  constructor(place: ServerPlace) {
    this.#place = place;
    this.#made = place.conf;
    this.dataDir = place.conf.member.dataDir;
    this.#takeUpAdopted();
    // A restart of the agent must not release the WAL.
    this.keptWalMb = Number(
      /^wal_keep_size = (\d+)MB$/m.exec(textIn(join(this.dataDir, roleFile)))?.[1] ?? 0,
    );
    this.passFile = join(place.stateDir, "pgpass");
    this.replicatorPassword = readPassFile(this.passFile) ?? place.secrets.replicator;
  }

  get place(): ServerPlace {
    return this.#place;
  }

  note(text: string): void {
    this.#place.note?.(text);
  }

  /** Loads the names and settings that are stored with adopted data. They may change when the member is reseeded. */
  #takeUpAdopted(): void {
    const adopted = readAdoptedSettings(this.dataDir);
    const names =
      adopted === null ? this.#made : { database: adopted.database, appRole: adopted.appRole ?? null };
    const { conf } = this.#place;
    const { database, appRole } = names;
    const hadTls = adopted?.settings.ssl !== undefined;
    this.#place = { ...this.#place, conf: { ...conf, database, appRole, adopted, hadTls } };
  }

  /** Validates an adopted cluster's settings before it is stopped, because validation takes a second on a busy host. */
  async judgeAhead(): Promise<void> {
    await this.readyPrograms();
    this.#takeUpAdopted();
    await this.#judgeAdopted();
  }

  /** This host may lack what another host has: memory, a library, a certificate. */
  async #judgeAdopted(): Promise<void> {
    const place = this.#place;
    const { adopted, member } = place.conf;
    if (!adopted || Object.keys(adopted.settings).length === 0) return;
    const settings = withReadableFiles(adopted.settings, place.account);
    const asked = JSON.stringify([place.binaries.version, settings]);
    if (this.#judged?.asked !== asked) {
      const note = (text: string) => this.note(text);
      const { overrides } = await judgeSettings({ member, settings, note }, place);
      this.#judged = { asked, overrides };
    }
    const { overrides } = this.#judged;
    this.#place = { ...place, conf: { ...place.conf, adopted: { ...adopted, settings: overrides } } };
  }

  /**
   * Finds programs for the version of the data, or for `major`, since packages may have been installed or removed. Throws
   * HOLDFAST_PG_NOT_FOUND with what to install.
   */
  async readyPrograms(major = majorOf(this.dataDir)): Promise<void> {
    const { binaries } = this.#place;
    const isFit = major === undefined || major === binaries.major;
    if (!isFit || !existsSync(binaries.postgres))
      this.#place.binaries = await this.#place.findPrograms(major);
  }

  /** Writes everything that PostgreSQL reads at its start. A backup or a rewind brings the upstream's files along. */
  async prepare(request: RoleSettings & { readonly role: "standby" | "primary" }): Promise<void> {
    const { account } = this.#place;
    const { dataDir } = this;
    await this.readyPrograms();
    await writeDurable(join(dataDir, roleFile), this.#roleText(request), account);
    await this.prepareAgain(request.role);
    const standbySignal = join(dataDir, "standby.signal");
    if (request.role === "standby") await writeDurable(standbySignal, "", account);
    else await rm(standbySignal, { force: true });
    await rm(join(dataDir, "recovery.signal"), { force: true });
    await rm(join(dataDir, "promote"), { force: true });
    await chmod(dataDir, 0o700);
  }

  /** Like `prepare`, for a member that keeps its role and its upstream. */
  async prepareAgain(role: "standby" | "primary"): Promise<void> {
    this.#takeUpAdopted();
    await this.#judgeAdopted();
    await this.takeUpTls();
    const { account, conf } = this.#place;
    await makePrivateFolder(conf.socketDir, account);
    await this.useReplicatorPassword(this.replicatorPassword);
    await writeFiles(this.#place, await configurationFor(this.#place, role));
    // PostgreSQL reads this file last, and it would override Holdfast's settings.
    await writeDurable(join(this.dataDir, alteredFile), "", account);
  }

  /**
   * Prepares the restart of a primary while it still runs, so that writing the files delays nothing. Nothing is synced, since
   * every other start writes all files again. The role file with the quorum stays as it is.
   */
  async prepareInPlace(): Promise<void> {
    await this.readyPrograms();
    const changed = await changedFiles(this.#place, await configurationFor(this.#place, "primary"));
    for (const [name, text] of Object.entries({ ...changed, [alteredFile]: "" }))
      await writeUnsynced(join(this.dataDir, name), text, this.#place.account);
  }

  /**
   * Updates the settings of a server that kept running while its agent was restarted with another topology. Settings that need
   * no restart take effect now. Changes by ALTER SYSTEM stay until the next start.
   */
  async renew(): Promise<void> {
    await this.#judgeAdopted();
    await this.takeUpTls();
    const files = await configurationFor(this.#place, this.roleOnDisk());
    const changed = await changedFiles(this.#place, files);
    // PostgreSQL reads a new certificate only on a reload.
    if (Object.keys(changed).length > 0 || this.#place.conf.tls) await this.#rewrite(changed);
    await this.#followByTls();
  }

  /** Writes the certificate files, even while no server runs: seeding, pg_rewind and the first upstream connection need them. */
  async takeUpTls(): Promise<void> {
    const { trust, stateDir, account, conf } = this.#place;
    const { hadTls } = conf;
    const tls = await writeMemberTls(trust, { stateDir, account, hadTls, isTheirs: isTlsTheirs(conf) });
    this.#place = { ...this.#place, conf: { ...this.#place.conf, tls } };
  }

  /** Reverts external changes to Holdfast-managed settings. Changes to other settings are kept. */
  async restore(isInMain = false): Promise<void> {
    const { account } = this.#place;
    const altered = await withoutOwned(this.dataDir);
    if (altered !== null) await writeDurable(join(this.dataDir, alteredFile), altered, account);
    const files = isInMain ? await configurationFor(this.#place, this.roleOnDisk()) : {};
    await this.#rewrite(files);
  }

  /** Reconnects a standby that replicates unencrypted, as soon as TLS is required. */
  async #followByTls(): Promise<void> {
    const { tls } = this.#place.conf;
    const role = this.role();
    if (!tls?.isRequired || role.conninfo === "") return;
    const conninfo = `${withoutTls(role.conninfo)} ${conninfoText(clientTls(tls))}`;
    if (conninfo !== role.conninfo) await this.setRole({ ...role, conninfo });
  }

  /** Credentials for the agent's own connections to other members; undefined if they are unencrypted. */
  get replicationTls(): Credentials | undefined {
    const { conf, trust } = this.#place;
    // Use the live trust state, because a member without data has no server whose settings would be renewed.
    return (trust?.isRequired && !isTlsTheirs(conf) && !conf.hadTls && trust.credentials) || undefined;
  }

  /**
   * Corrects the access rules of a running server that refuses its agent. It was started when agents still needed a password.
   */
  async letAgentIn(): Promise<void> {
    await this.#rewrite(await accessFor(this.#place));
  }

  async #rewrite(files: Readonly<Record<string, string>>): Promise<void> {
    await writeFiles(this.#place, files);
    const postmaster = findPostmaster(this.dataDir);
    if (postmaster !== null) tellToReload(postmaster.pid);
  }

  roleOnDisk(): "standby" | "primary" {
    return existsSync(join(this.dataDir, "standby.signal")) ? "standby" : "primary";
  }

  /** Used by the WAL receiver from its next connection on, and by the agent. */
  async useReplicatorPassword(password: string): Promise<void> {
    this.replicatorPassword = password;
    await writeDurable(this.passFile, passFileText(password), this.#place.account);
  }

  /**
   * Writes the role file and tells the running processes to read it; the caller checks that it takes effect. The file is not
   * synced: each start writes it again (`prepare`), and a failover waits for it twice.
   */
  async setRole(role: RoleSettings, alsoTell: readonly number[] = []): Promise<void> {
    await this.writeRole(role);
    const postmaster = findPostmaster(this.dataDir);
    if (postmaster === null)
      throw new DatabaseError(
        "HOLDFAST_PG_STATE",
        `${this.#place.conf.member.name} has no running server to reconfigure`,
      );
    process.kill(postmaster.pid, "SIGHUP");
    // Signals these processes directly, so that they have the signal when this returns, without waiting for the postmaster.
    for (const pid of alsoTell) tellToReload(pid);
  }

  /** Writes the role file without a signal; it takes effect at the next reload or start. */
  async writeRole(role: RoleSettings): Promise<void> {
    await writeUnsynced(join(this.dataDir, roleFile), this.#roleText(role), this.#place.account);
  }

  #roleText(role: RoleSettings): string {
    const kept = role.conninfo === "" ? this.keptWalMb : 0;
    const keeps = kept === 0 ? "" : `wal_keep_size = ${kept}MB\n`;
    // LEFTWAL-3
    const recycles = hasWalIn(unarchivedIn(this.#place.stateDir)) ? "wal_recycle = off\n" : "";
    return (
      roleConf(role) + keeps + recycles + slotSettings(role, this.standbySlots, this.#place.binaries.major)
    );
  }

  /** The role as last written. */
  role(): RoleSettings {
    const path = join(this.dataDir, roleFile);
    return roleIn(existsSync(path) ? readFileSync(path, "utf8") : "");
  }

  /** Applies a fallback configuration for another start attempt. */
  async fallBack(change: Partial<ServerPlace>, text: string): Promise<void> {
    this.#place = { ...this.#place, ...change };
    this.note(text);
    await this.prepareAgain(this.roleOnDisk());
  }

  /** Reverts a `fallBack` that did not help. */
  undo(place: ServerPlace): void {
    this.#place = place;
  }
}

/**
 * The directory of WAL that awaits the user's archive (`left-wal.ts`). It has the layout of pg_wal, because some archive
 * tools look there for other ready files.
 */
export const unarchivedIn = (stateDir: string) => join(stateDir, "unarchived", "pg_wal");

function hasWalIn(folder: string): boolean {
  return existsSync(folder) && readdirSync(folder).some((name) => name !== "archive_status");
}
