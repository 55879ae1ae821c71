/** Manages the settings, role and authentication files of a member's server. They are written for each start, and while it runs. */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { chmod, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { textIn } from "../../../../host/files/best-effort.ts";
import type { Credentials } from "../../../../host/trust/credentials.ts";
import type { LiveTrust } from "../../../../host/trust/live-trust.ts";
import { DatabaseError } from "../../database-error.ts";
import type { OsUser } from "../os-user.ts";
import { type Binaries, majorOf } from "../process/binaries.ts";
import { findPostmaster, signalReload } from "../process/postmaster.ts";
import { readAdoptedSettings, withReadableFiles } from "../storage/adopted-settings.ts";
import { makePrivateDirectory, writeDurable, writeUnsynced } from "../storage/durable-file.ts";
import { autoConfFile } from "../storage/manual-edits.ts";
import {
  accessFilesFor,
  autoConfWithoutManaged,
  changedFiles,
  configurationFor,
  resolveHosts,
  writeFiles,
} from "./configuration.ts";
import { clientTls, withoutTls, writeMemberTls } from "./member-tls.ts";
import { passFileText, readPassFile } from "./pass-file.ts";
import {
  conninfoText,
  hostsOfMembers,
  isTlsUserManaged,
  type RoleSettings,
  roleConf,
  roleFile,
  type ServerConfig,
  type Settings,
} from "./settings.ts";
import { parseRoleFile, slotSettings } from "./slot-settings.ts";
import { validateSettings } from "./user-settings.ts";

export interface Secrets {
  /** Password of the superuser `holdfast`, which only agents use. */
  readonly admin: string;
  /** Password of `replicator`, the same on all members. */
  readonly replicator: string;
  /** Password of the application's role. */
  readonly app: string;
  /** Password of the application's second login role, if there is one. */
  readonly app_b?: string | undefined;
  /**
   * Identifies these passwords to other agents. If this field is absent, the passwords are not compared with the
   * database's.
   */
  readonly digest?: string | undefined;
}

export interface ServerContext {
  /** Programs for the version of the data; see `resolveBinaries`. */
  binaries: Binaries;
  readonly findPrograms: (major: number | undefined) => Promise<Binaries>;
  readonly account: OsUser;
  readonly conf: ServerConfig;
  /** Read at each use, because the passwords may change while the server runs. */
  readonly secrets: Secrets;
  readonly stateDir: string;
  /** The member's certificate, if it has one. */
  readonly trust?: LiveTrust | undefined;
  /** Receives a log line for each action on the server that may interest an operator. */
  readonly log?: ((text: string) => void) | undefined;
  /** Minimums for the settings that a standby needs at least as high as its primary (`configurationFor`). */
  minimumLimits?: Readonly<Record<string, number>> | undefined;
  /** Settings that were given but left out, each with the reason. The string is empty if no setting was left out. */
  readonly rejectedSettings?: string;
}

const refusedAddressesMax = 100;

export class ServerFiles {
  #context: ServerContext;
  /** The database and role names of a cluster that Holdfast created. */
  readonly #defaultNames: Pick<ServerConfig, "database" | "appRole">;
  readonly dataDir: string;
  readonly passFile: string;
  /** The password that the primary currently accepts, as far as it is known here. */
  replicatorPassword: string;
  /** The cached result of validating an adopted cluster's settings. */
  #validated: { readonly key: string; readonly overrides: Settings } | null = null;
  /** The physical slots of this server's standbys, for `synchronized_standby_slots` (`slot-settings.ts`). */
  standbySlots: ReadonlySet<string> = new Set();
  /** The WAL that a primary retains for absent or lagging standbys (`wal-retention.ts`); 0 means only the configured amount. */
  walKeepSizeMb: number;

  constructor(context: ServerContext) {
    this.#context = context;
    this.#defaultNames = context.conf;
    this.dataDir = context.conf.member.dataDir;
    this.#loadAdopted();
    // A restart of the agent must not release the WAL.
    this.walKeepSizeMb = Number(
      /^wal_keep_size = (\d+)MB$/m.exec(textIn(join(this.dataDir, roleFile)))?.[1] ?? 0,
    );
    this.passFile = join(context.stateDir, "pgpass");
    this.replicatorPassword = readPassFile(this.passFile) ?? context.secrets.replicator;
  }

  get context(): ServerContext {
    return this.#context;
  }

  log(text: string): void {
    this.#context.log?.(text);
  }

  /** Loads the names and settings that are stored with adopted data. They may change when the member is reseeded. */
  #loadAdopted(): void {
    const adopted = readAdoptedSettings(this.dataDir);
    const names =
      adopted === null
        ? this.#defaultNames
        : { database: adopted.database, appRole: adopted.appRole ?? null };
    const { conf } = this.#context;
    const { database, appRole } = names;
    const hadTls = adopted?.settings.ssl !== undefined;
    this.#context = { ...this.#context, conf: { ...conf, database, appRole, adopted, hadTls } };
  }

  /** Validates an adopted cluster's settings before it is stopped, because validation takes a second on a busy host. */
  async prevalidate(): Promise<void> {
    await this.resolveBinaries();
    this.#loadAdopted();
    await this.#validateAdopted();
  }

  /** This host may lack what another host has: memory, a library, a certificate. */
  async #validateAdopted(): Promise<void> {
    const context = this.#context;
    const { adopted, member } = context.conf;
    if (!adopted || Object.keys(adopted.settings).length === 0) return;
    const settings = withReadableFiles(adopted.settings, context.account);
    const key = JSON.stringify([context.binaries.version, settings]);
    if (this.#validated?.key !== key) {
      const note = (text: string) => this.log(text);
      const { overrides } = await validateSettings({ member, settings, note }, context);
      this.#validated = { key, overrides };
    }
    const { overrides } = this.#validated;
    this.#context = { ...context, conf: { ...context.conf, adopted: { ...adopted, settings: overrides } } };
  }

  /**
   * Finds programs for the version of the data, or for `major`, since packages may have been installed or removed. Throws
   * HOLDFAST_PG_NOT_FOUND with what to install.
   */
  async resolveBinaries(major = majorOf(this.dataDir)): Promise<void> {
    const { binaries } = this.#context;
    const isCompatible = major === undefined || major === binaries.major;
    if (!isCompatible || !existsSync(binaries.postgres))
      this.#context.binaries = await this.#context.findPrograms(major);
  }

  /** Writes everything that PostgreSQL reads at its start. A backup or a rewind brings the upstream's files along. */
  async prepare(request: RoleSettings & { readonly role: "standby" | "primary" }): Promise<void> {
    const { account } = this.#context;
    const { dataDir } = this;
    await this.resolveBinaries();
    await writeDurable(join(dataDir, roleFile), this.#roleText(request), account);
    await this.prepareRestart(request.role);
    const standbySignal = join(dataDir, "standby.signal");
    if (request.role === "standby") await writeDurable(standbySignal, "", account);
    else await rm(standbySignal, { force: true });
    await rm(join(dataDir, "recovery.signal"), { force: true });
    await rm(join(dataDir, "promote"), { force: true });
    await chmod(dataDir, 0o700);
  }

  /** Like `prepare`, for a member that keeps its role and its upstream. */
  async prepareRestart(role: "standby" | "primary"): Promise<void> {
    this.#loadAdopted();
    await this.#validateAdopted();
    await this.writeTlsFiles();
    const { account, conf } = this.#context;
    await makePrivateDirectory(conf.socketDir, account);
    await this.useReplicatorPassword(this.replicatorPassword);
    const files = await configurationFor(this.#context, role);
    // PostgreSQL reads the file of ALTER SYSTEM last, and it would override Holdfast's settings.
    await writeFiles(this.#context, { [autoConfFile]: "", ...files });
  }

  /**
   * Prepares the restart of a primary while it still runs, so that writing the files delays nothing. Nothing is synced, since
   * every other start writes all files again. The role file with the quorum stays as it is.
   */
  async preparePrimaryRestart(): Promise<void> {
    await this.resolveBinaries();
    const changed = await changedFiles(this.#context, await configurationFor(this.#context, "primary"));
    await writeFiles(this.#context, { ...changed, [autoConfFile]: "" }, writeUnsynced);
  }

  /**
   * Updates the settings of a server that kept running while its agent was restarted with another topology. Settings that need
   * no restart take effect now. Changes by ALTER SYSTEM stay until the next start.
   */
  async reloadSettings(): Promise<void> {
    await this.#validateAdopted();
    await this.writeTlsFiles();
    const files = await configurationFor(this.#context, this.roleOnDisk());
    const changed = await changedFiles(this.#context, files);
    // PostgreSQL reads a new certificate only on a reload.
    if (Object.keys(changed).length > 0 || this.#context.conf.tls) await this.#rewrite(changed);
    await this.#reconnectWithTls();
  }

  /** Writes the certificate files, even while no server runs: seeding, pg_rewind and the first upstream connection need them. */
  async writeTlsFiles(): Promise<void> {
    const { trust, stateDir, account, conf } = this.#context;
    const { hadTls } = conf;
    const tls = await writeMemberTls(trust, {
      stateDir,
      account,
      hadTls,
      isUserManaged: isTlsUserManaged(conf),
    });
    this.#context = { ...this.#context, conf: { ...this.#context.conf, tls } };
  }

  /** Reverts external changes to Holdfast-managed settings. Changes to other settings are kept. */
  async revertManagedSettings(isInPostgresqlConf = false): Promise<void> {
    const altered = await autoConfWithoutManaged(this.dataDir);
    if (altered !== null) await writeFiles(this.#context, { [autoConfFile]: altered });
    const files = isInPostgresqlConf ? await configurationFor(this.#context, this.roleOnDisk()) : {};
    await this.#rewrite(files);
  }

  /** Reconnects a standby that replicates unencrypted, as soon as TLS is required. */
  async #reconnectWithTls(): Promise<void> {
    const { tls } = this.#context.conf;
    const role = this.role();
    if (!tls?.isRequired || role.conninfo === "") return;
    const conninfo = `${withoutTls(role.conninfo)} ${conninfoText(clientTls(tls))}`;
    if (conninfo !== role.conninfo) await this.setRole({ ...role, conninfo });
  }

  /** Credentials for the agent's own connections to other members; undefined if they are unencrypted. */
  get replicationTls(): Credentials | undefined {
    const { conf, trust } = this.#context;
    // Use the live trust state, because a member without data has no server whose settings would be reloaded.
    return (trust?.isRequired && !isTlsUserManaged(conf) && !conf.hadTls && trust.credentials) || undefined;
  }

  /**
   * Corrects the access rules of a running server that refuses its agent. It was started when agents still needed a password.
   */
  async rewriteAccessFiles(): Promise<void> {
    await this.#rewrite(await accessFilesFor(this.#context));
  }

  /** CLONE-3. The refusal lasts until this agent restarts. */
  async refuseReplicationFrom(addresses: ReadonlySet<string>): Promise<void> {
    const { conf } = this.#context;
    const refusedAddresses = [...addresses.union(new Set(conf.refusedAddresses))].slice(
      0,
      refusedAddressesMax,
    );
    this.#context = { ...this.#context, conf: { ...conf, refusedAddresses } };
    await this.rewriteAccessFiles();
  }

  /** Admits the new address of a member whose DNS name has changed. */
  async followAddresses(): Promise<void> {
    const resolved = await resolveHosts(hostsOfMembers(this.#context.conf.store));
    if (resolved.size === 0) return;
    const rules = await readFile(join(this.dataDir, "pg_hba.conf"), "utf8");
    if ([...resolved.values()].flat().every((address) => rules.includes(` ${address}/`))) return;
    const changed = await changedFiles(this.#context, await accessFilesFor(this.#context));
    if (Object.keys(changed).length > 0) await this.#rewrite(changed);
  }

  async #rewrite(files: Readonly<Record<string, string>>): Promise<void> {
    await writeFiles(this.#context, files);
    const postmaster = findPostmaster(this.dataDir);
    if (postmaster !== null) signalReload(postmaster.pid);
  }

  roleOnDisk(): "standby" | "primary" {
    return existsSync(join(this.dataDir, "standby.signal")) ? "standby" : "primary";
  }

  /** Used by the WAL receiver from its next connection on, and by the agent. */
  async useReplicatorPassword(password: string): Promise<void> {
    this.replicatorPassword = password;
    await writeDurable(this.passFile, passFileText(password), this.#context.account);
  }

  /**
   * Writes the role file and signals the running processes to read it; the caller checks that it takes effect. The file is
   * not synced: each start writes it again (`prepare`), and a failover waits for it twice.
   */
  async setRole(role: RoleSettings, extraPidsToSignal: readonly number[] = []): Promise<void> {
    await this.writeRole(role);
    const postmaster = findPostmaster(this.dataDir);
    if (postmaster === null)
      throw new DatabaseError(
        "HOLDFAST_PG_STATE",
        `${this.#context.conf.member.name} has no running server to reconfigure`,
      );
    process.kill(postmaster.pid, "SIGHUP");
    // Signals these processes directly, so that they have the signal when this returns, without waiting for the postmaster.
    for (const pid of extraPidsToSignal) signalReload(pid);
  }

  /** Writes the role file without a signal; it takes effect at the next reload or start. */
  async writeRole(role: RoleSettings): Promise<void> {
    await writeUnsynced(join(this.dataDir, roleFile), this.#roleText(role), this.#context.account);
  }

  #roleText(role: RoleSettings): string {
    const keepSizeMb = role.conninfo === "" ? this.walKeepSizeMb : 0;
    const keepSizeLine = keepSizeMb === 0 ? "" : `wal_keep_size = ${keepSizeMb}MB\n`;
    // Recycling would overwrite segments that still await archiving (LEFTWAL-3).
    const recycleLine = hasWalIn(unarchivedWalDirectory(this.#context.stateDir)) ? "wal_recycle = off\n" : "";
    return (
      roleConf(role) +
      keepSizeLine +
      recycleLine +
      slotSettings(role, this.standbySlots, this.#context.binaries.major)
    );
  }

  /** The role as last written. */
  role(): RoleSettings {
    const path = join(this.dataDir, roleFile);
    return parseRoleFile(existsSync(path) ? readFileSync(path, "utf8") : "");
  }

  /** Applies a fallback configuration for another start attempt. */
  async fallBack(change: Partial<ServerContext>, text: string): Promise<void> {
    this.#context = { ...this.#context, ...change };
    this.log(text);
    await this.prepareRestart(this.roleOnDisk());
  }

  /** Reverts a `fallBack` that did not help. */
  undoFallback(context: ServerContext): void {
    this.#context = context;
  }
}

/**
 * The directory of WAL that awaits the user's archive (`unarchived-wal.ts`). It has the layout of pg_wal, because some archive
 * tools look there for other ready files.
 */
export const unarchivedWalDirectory = (stateDir: string) => join(stateDir, "unarchived", "pg_wal");

function hasWalIn(directory: string): boolean {
  return existsSync(directory) && readdirSync(directory).some((name) => name !== "archive_status");
}
