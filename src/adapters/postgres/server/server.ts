/** One member's PostgreSQL server: its start and stop, and the agent's sessions with it. */

import type { ChildProcess } from "node:child_process";
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { QueryResultRow } from "pg";
import type { SpanMs } from "../../../core/model/time.ts";
import { workMaxMs } from "../../../host/stall.ts";
import { DatabaseError } from "../database-error.ts";
import { until } from "../until.ts";
import { agentOptions } from "./client.ts";
import { findPostmaster, treePathsOf } from "./process/postmaster.ts";
import { findTree, killOrphans, killTree } from "./process/process-tree.ts";
import { ServerProgress } from "./process/progress.ts";
import { awaitStart, RecoveryStuck, type StartMode, startUntilReady } from "./process/starting.ts";
import { shutDownServer } from "./process/stopping.ts";
import { type Patience, type PreparedQuery, Session } from "./session.ts";
import { startsWithRaisedSettings } from "./settings/configuration.ts";
import { terminateUntrusted } from "./settings/member-tls.ts";
import { isLogPlain, plainLog } from "./settings/plain-log.ts";
import { type ServerContext, ServerFiles } from "./settings/server-files.ts";
import type { Settings } from "./settings/settings.ts";
import { smallerBuffers } from "./settings/sized-settings.ts";
import { loginDatabases } from "./storage/adopted-settings.ts";
import { makePrivateDirectory, writeDurable } from "./storage/durable-file.ts";
import { requireTablespaceData, tablespacesRoot } from "./storage/tablespaces.ts";

/**
 * Retry for a minute: a server that is unresponsive for longer has other problems. The next certificate change or agent start
 * retries.
 */
const terminateUntrustedTries = 12;
const terminateUntrustedEveryMs: SpanMs = 5000;
/** The timeout of one administrative statement. A healthy server responds in a millisecond. */
const statementTimeoutMs = 2000;
/** Enough for the kernel to free hundreds of gigabytes of shared memory. */
const exitTimeoutMs: SpanMs = 60_000;
/** An inspection query is considered lost after this time, unless the server works. */
const inspectionLostAfterMs: SpanMs = 1000;

import { hasLostPrivileges } from "./process/connection-errors.ts";
import { activeSandboxFile } from "./process/sandbox.ts";
import { WorkWatch } from "./process/work-watch.ts";

export type MonitoringQuery = Server["monitoringQuery"];

export class Server {
  readonly files: ServerFiles;
  readonly dataDir: string;
  readonly logFile: string;
  readonly progress: ServerProgress;
  readonly work: WorkWatch;
  /** How many monitoring queries have had a result. */
  responses = 0;
  /** The session for operations. */
  readonly #session: Session;
  /** The session for `inspect`, which must not wait for an operation. */
  readonly #inspectionSession: Session;
  #child: ChildProcess | null = null;
  #isStopping = false;
  #terminatingUntrusted: Promise<void> = Promise.resolve();
  /** Why the log is not written to the configured destination; empty if it is. */
  #logProblem = "";
  /** Why the server runs with smaller `shared_buffers` than the default; empty if it does not. */
  #memoryProblem = "";
  /** Settled when all processes of the last server are gone. Operations on the member wait for it. */
  cleanup: Promise<unknown> = Promise.resolve();
  /** Before PostgreSQL 17, on a standby: the logical slots that are fully synchronized (`logical-slot-sync.ts`). */
  synchronizedSlots: ReadonlySet<string> = new Set();
  /** Called when the server has died, or has closed the connection of `inspect`. */
  onLost: () => void = () => undefined;

  constructor(context: ServerContext) {
    this.files = new ServerFiles(context);
    this.dataDir = context.conf.member.dataDir;
    this.progress = new ServerProgress(this.dataDir);
    this.work = new WorkWatch(this.dataDir);
    this.logFile = join(context.stateDir, "postgresql.log");
    this.#session = this.openSession("holdfast-agent");
    this.#inspectionSession = this.openSession("holdfast-watch", undefined, "", () => this.onLost(), {
      dropAfterMs: inspectionLostAfterMs,
      work: this.work,
    });
  }

  /** If `database` is omitted, the session uses the first database that accepts the agent (CANARY-1). */
  openSession(
    name: string,
    database?: string,
    options = "",
    onLost?: () => void,
    patience?: Patience,
    user = "holdfast",
  ): Session {
    const candidates = () =>
      (database === undefined ? loginDatabases(this.context.conf.database) : [database]).map((candidate) => ({
        ...this.connectionOptions(candidate, user),
        application_name: name,
        options: `${agentOptions(this.context.binaries.major)} ${options}`,
      }));
    return new Session(candidates, onLost, patience);
  }

  /** How the agent logs in, as the superuser unless another role is named. */
  connectionOptions(database: string, user = "holdfast") {
    const { conf, secrets } = this.context;
    return { host: conf.socketDir, port: conf.member.address.port, user, password: secrets.admin, database };
  }

  query<R extends QueryResultRow>(
    statement: string | PreparedQuery,
    values: readonly unknown[] = [],
    timeoutMs = statementTimeoutMs,
  ) {
    return this.#session.query<R>(statement, values, timeoutMs);
  }

  /** Runs a monitoring query in the inspection session. */
  async monitoringQuery<R extends QueryResultRow>(statement: PreparedQuery, timeoutMs: number) {
    // Each connection that a stopping server refuses is another process that it has to wait for.
    if (this.#isStopping) throw new Error("it is being stopped");
    const rows = await this.#inspectionSession.query<R>(statement, [], timeoutMs).catch((error: unknown) => {
      if (hasLostPrivileges(error)) this.#inspectionSession.drop();
      throw error;
    });
    this.responses += 1;
    return rows;
  }

  /**
   * Rejects inspections until the server has stopped, and returns their session for the shutdown to use. Even an inspection
   * can write WAL, by setting hint bits in the catalogs.
   */
  beginStop(): MonitoringQuery {
    this.#isStopping = true;
    return (statement, timeoutMs) => this.#inspectionSession.query(statement, [], timeoutMs);
  }

  /** A directory that cannot be read does not count as empty; otherwise its data could be overwritten. */
  hasData(): boolean {
    try {
      return statSync(join(this.dataDir, "PG_VERSION"), { throwIfNoEntry: false }) !== undefined;
    } catch {
      return true;
    }
  }

  hasProcesses(): boolean {
    return findPostmaster(this.dataDir) !== null || findTree(treePathsOf(this.dataDir)).length > 0;
  }

  /** Whether processes without a postmaster are left. No server can start beside them. */
  hasOrphans(): boolean {
    const tree = findTree(treePathsOf(this.dataDir));
    return tree.length > 0 && !tree.some((each) => each.isPostmaster);
  }

  get isStopping(): boolean {
    return this.#isStopping;
  }

  /** What the member's programs need in the sandbox. They cannot change the agent's records beside the data. */
  get access() {
    const { stateDir, conf } = this.context;
    return { readOnly: [stateDir], writable: [this.dataDir, conf.socketDir, tablespacesRoot(stateDir)] };
  }

  get context(): ServerContext {
    return this.files.context;
  }

  /** Describes the configured settings that the server runs without; empty if there are none. */
  get rejectedSettings(): string {
    return [this.context.rejectedSettings, this.#logProblem, this.#memoryProblem].filter(Boolean).join("; ");
  }

  log(text: string): void {
    this.files.log(text);
  }

  /** Applies the current settings and certificates to a running server. */
  async reloadSettings(): Promise<void> {
    await this.files.reloadSettings();
    this.#terminatingUntrusted = this.#terminatingUntrusted
      .then(() => this.#terminateUntrusted())
      .catch(() => undefined);
  }

  /** Terminates connections with untrusted certificates. Runs in the background, because it waits for standbys to reconnect. */
  async #terminateUntrusted(): Promise<void> {
    for (let triesLeft = terminateUntrustedTries; triesLeft > 0 && this.hasProcesses(); triesLeft--) {
      const { conf, trust } = this.context;
      if (!conf.tls || !trust?.credentials) return;
      const session = this.openSession("holdfast-trust");
      try {
        return await terminateUntrusted(session, conf.tls, trust.credentials.texts);
      } catch {
        await sleep(terminateUntrustedEveryMs, undefined, { ref: false });
      } finally {
        session.close();
      }
    }
  }

  /** Starts the server after its files were prepared; resolves when it accepts connections. */
  async start(signal: AbortSignal, mode: StartMode = "normal"): Promise<void> {
    const { context } = this;
    const { member, store, overrides } = context.conf;
    await requireTablespaceData(this.dataDir, member.name);
    const lastGoodFile = join(context.stateDir, "settings.json");
    const current = JSON.stringify(overrides);
    const lastGood = existsSync(lastGoodFile) ? readFileSync(lastGoodFile, "utf8") : current;
    try {
      await this.#start(signal, mode);
    } catch (error) {
      const isStartFailure = error instanceof DatabaseError && !(error instanceof RecoveryStuck);
      // PostgreSQL does not start with a line that it cannot read.
      if (isStartFailure && /pg_hba\.conf/.test(error.message) && store.hba?.length) {
        const { hba: _hba, ...withoutHba } = store;
        const rejectedSettings = `${member.name} did not start with the rules of DataStore/${store.name} spec.hba, and runs without them: ${error.message}`;
        await this.files.fallBack(
          { conf: { ...context.conf, store: withoutHba }, rejectedSettings },
          rejectedSettings,
        );
        return this.start(signal, mode);
      }
      if (!isStartFailure || this.hasProcesses()) throw error;
      // A host that is too small for the settings that other members require still runs its standby, with lower values. The
      // primary must not exceed them (COUPLED-2).
      if (this.files.roleOnDisk() === "standby" && (await startsWithRaisedSettings(context))) {
        const text = `${member.name} cannot start with the limits that other members require, and starts with lower ones: ${error.message}`;
        await this.files.fallBack({ minimumLimits: undefined }, text);
        return this.start(signal, mode);
      }
      if (await this.#startWithLessMemory(error, signal, mode)) return;
      if (lastGood === current) throw error;
      // Some faults, such as too little memory or a missing file, only show at a start, and must not keep the member down.
      const rejectedSettings = `${member.name} did not start with its new settings, and runs with its previous ones: ${error.message}`;
      const conf = { ...context.conf, overrides: JSON.parse(lastGood) as Settings };
      await this.files.fallBack({ conf, rejectedSettings }, rejectedSettings);
      return this.#start(signal, mode).catch(() => {
        // The settings were not the reason.
        this.files.undoFallback(context);
        throw error;
      });
    }
    if (lastGood !== current || !existsSync(lastGoodFile))
      await writeDurable(lastGoodFile, current, context.account);
  }

  /** Halves the default `shared_buffers` until the host provides them, for this start only. Returns whether the server runs. */
  async #startWithLessMemory(cause: Error, signal: AbortSignal, mode: StartMode): Promise<boolean> {
    const { conf } = this.context;
    let error: unknown = cause;
    for (const size of smallerBuffers(conf)) {
      if (!(error instanceof DatabaseError && /could not map anonymous shared memory/.test(error.message)))
        break;
      try {
        await this.#start(signal, mode, { shared_buffers: size });
        this.#memoryProblem = `${conf.member.name} runs with shared_buffers = ${size} until its next start, because this host did not provide ${conf.hostDefaults?.shared_buffers}: free memory on it, or set shared_buffers in DataStore/${conf.store.name} spec.settings`;
        this.log(`${this.#memoryProblem} (${cause.message})`);
        return true;
      } catch (next) {
        if (!(next instanceof DatabaseError) || next instanceof RecoveryStuck) throw next;
        error = next;
      }
    }
    return false;
  }

  /** Lets a standby that is already starting finish, because a new start would repeat its replay. Kills it if it is stuck. */
  async finishStart(signal: AbortSignal): Promise<void> {
    if (!this.hasProcesses() || this.files.roleOnDisk() !== "standby") return;
    if (!(await awaitStart(this.dataDir, this.progress, signal))) await this.kill(signal);
  }

  /** A failed start may log elsewhere, or in another language. Then a second attempt with plain logging captures the reason. */
  async #start(signal: AbortSignal, mode: StartMode, settings?: Settings): Promise<void> {
    const { conf } = this.context;
    this.#logProblem = "";
    this.#memoryProblem = "";
    try {
      await this.#launch(signal, mode, settings);
    } catch (error) {
      const hasKnownCause = !(error instanceof DatabaseError) || error instanceof RecoveryStuck;
      if (signal.aborted || hasKnownCause || isLogPlain(conf)) throw error;
      // The logging collector may still be running.
      await this.kill(signal);
      await this.#launch(signal, mode, { ...settings, ...plainLog });
      this.#logProblem = `${conf.member.name} did not start with its logging settings, and logs to ${this.logFile} until its next start: ${error.message}`;
      this.log(this.#logProblem);
    }
  }

  async #launch(signal: AbortSignal, mode: StartMode, settings?: Settings): Promise<void> {
    const { binaries, account, conf } = this.context;
    const { dataDir, logFile, access, progress } = this;
    // The sandbox admits only paths that exist at the start. A full disk must not prevent that start.
    if (existsSync(activeSandboxFile()))
      await makePrivateDirectory(tablespacesRoot(this.context.stateDir), account).catch(() => undefined);
    signal.throwIfAborted();
    this.#session.drop();
    this.#inspectionSession.drop();
    const { socketDir, member } = conf;
    const onLaunched = (child: ChildProcess) => {
      this.#child = child;
      child.once("exit", () => this.#onPostmasterExit(child));
    };
    const launch = { binaries, account, dataDir, logFile, socketDir, port: member.address.port, settings };
    if (await startUntilReady({ ...launch, access, progress, member: member.name, mode, onLaunched }, signal))
      return;
    await this.kill(signal);
    throw new RecoveryStuck(member.name);
  }

  #onPostmasterExit(child: ChildProcess): void {
    if (this.#child !== child || this.#isStopping) return;
    try {
      killOrphans(treePathsOf(this.dataDir));
    } catch {
      // The operation that stops the member reports the error; here no caller waits for it.
    }
    this.onLost();
  }

  /** Runs in its own session: it may take minutes, and must not delay an operation that blocks commits. */
  async checkpoint(signal: AbortSignal): Promise<void> {
    await this.withSession("holdfast-checkpoint", undefined, signal, (session) =>
      session.query("checkpoint", [], workMaxMs),
    );
  }

  /** Runs `work` in a new session. The signal aborts its running query. */
  async withSession<T>(
    name: string,
    database: string | undefined,
    signal: AbortSignal,
    work: (session: Session) => Promise<T>,
  ): Promise<T> {
    const session = this.openSession(name, database);
    const abort = () => session.drop();
    signal.addEventListener("abort", abort);
    try {
      signal.throwIfAborted();
      return await work(session);
    } finally {
      signal.removeEventListener("abort", abort);
      session.close();
    }
  }

  /** Fast shutdown; resolves when no process is left. */
  async stopFast(signal: AbortSignal): Promise<void> {
    await this.shutDown(signal);
    await this.kill(signal);
  }

  /**
   * Fast shutdown; resolves when the data directory is cleanly shut down. The remaining processes only refuse connections,
   * and the caller must kill them.
   */
  async shutDown(signal: AbortSignal): Promise<void> {
    this.#isStopping = true;
    try {
      await shutDownServer(this.dataDir, signal);
    } catch (error) {
      this.#isStopping = false;
      throw error;
    }
  }

  /**
   * Kills the processes that `shutDown` has left, in the background, so that other hosts can proceed. Local operations await
   * `cleanup`.
   */
  killInBackground(): void {
    this.cleanup = this.kill(AbortSignal.timeout(exitTimeoutMs)).catch(() => undefined);
  }

  /** Kills the server, and resolves when no process can write any more. The kernel frees their memory in the background. */
  async halt(signal: AbortSignal): Promise<void> {
    let isHalted = false;
    const onHalted = () => {
      isHalted = true;
    };
    this.cleanup = this.kill(AbortSignal.timeout(exitTimeoutMs), onHalted).then(onHalted, () => undefined);
    await until(() => isHalted || undefined, 1, signal);
  }

  async kill(signal: AbortSignal, onHalted?: () => void): Promise<number> {
    const { killed } = await killTree(treePathsOf(this.dataDir), signal, onHalted);
    this.#isStopping = false;
    this.#session.drop();
    this.#inspectionSession.drop();
    this.#child = null;
    return killed;
  }

  /** Closes the session for operations, which may not be needed for a while. */
  closeIdleSession(): void {
    this.#session.drop();
  }

  /** Closes only the agent's sessions; the server keeps running. */
  close(): void {
    this.#session.close();
    this.#inspectionSession.close();
    this.#child?.removeAllListeners();
  }
}
