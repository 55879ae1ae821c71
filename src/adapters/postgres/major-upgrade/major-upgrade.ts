/** The port `major-upgrade` for a PostgreSQL member. The caller runs one step at a time. */

import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { formatLsn, type Lsn } from "../../../core/model/database/lsn.ts";
import type { StepResult } from "../../../core/model/database/major-upgrade.ts";
import type { Incarnation } from "../../../core/model/id.ts";
import { syncTree } from "../../../host/files/durable.ts";
import { noFollow } from "../../../host/files/no-follow.ts";
import type { MajorUpgrade, ReadPiece, StepContext } from "../../../ports/major-upgrade.ts";
import { readRecordEnd } from "../replication/wal-files.ts";
import { includeInDumpsSql } from "../server/dump-exclusion.ts";
import { readControlFile } from "../server/hot-standby-limits.ts";
import { majorOf } from "../server/process/binaries.ts";
import { hasSandbox } from "../server/process/landlock.ts";
import type { Server } from "../server/server.ts";
import { defaultsFile } from "../server/settings/settings.ts";
import { adoptedFile } from "../server/storage/adopted-settings.ts";
import { writeUnsynced } from "../server/storage/durable-file.ts";
import { type MemberFile, newIncarnation } from "../server/storage/member-file.ts";
import { tablespacesOf } from "../server/storage/tablespaces.ts";
import { checkLosses, checkUpgrade } from "./checks.ts";
import { createWorkspace, removeCopies, retainedDataOf, type Workspace } from "./directories.ts";
import { obstacle } from "./findings.ts";
import {
  createCluster,
  findUpgradePrograms,
  type NewCluster,
  readClusterFacts,
  runPgUpgrade,
} from "./pg-upgrade.ts";
import { ScratchCopy } from "./scratch-copy.ts";
import { applyPieces, pieceFile, writePieces } from "./standby-files.ts";
import { collectStatistics } from "./statistics.ts";
import { userCodeQuery, userCodeRisk } from "./user-code.ts";

/** The part of the pause that a rehearsal cannot measure: the stop, the standbys' links, the start and the promotion (`bench/major-upgrade/main.ts`). */
const cutoverMs = 4000;

export class PostgresUpgrade implements MajorUpgrade {
  readonly #server: Server;
  readonly #file: MemberFile;
  #copied: { readonly workspace: Workspace; readonly copy: ScratchCopy } | undefined;
  #cluster: NewCluster | undefined;
  /** The functions of ordinary roles that pg_upgrade may run in the scratch copy. */
  #userCode: readonly string[] = [];

  constructor(server: Server, file: MemberFile) {
    this.#server = server;
    this.#file = file;
  }

  async check(to: number, { signal }: StepContext): Promise<StepResult> {
    const server = this.#server;
    const { major } = server.context.binaries;
    if (to <= major)
      return {
        major,
        findings: [obstacle("version", `PostgreSQL ${major} is running: --to must name a later version`)],
      };
    const binaries = await findUpgradePrograms(server, to).catch((error: Error) => error);
    if (binaries instanceof Error) return { major, findings: [obstacle("programs", binaries.message)] };
    await this.clean([]);
    try {
      this.#cluster = await createCluster(
        server,
        await createWorkspace(server, newIncarnation()),
        binaries,
        signal,
      );
      return { major, findings: await checkUpgrade(server, this.#cluster, signal) };
    } finally {
      await this.clean([]);
    }
  }

  async checkRetainedData(incarnation: Incarnation): Promise<StepResult> {
    const { dataDir, context } = this.#server;
    const { major } = context.binaries;
    const kept = majorOf(retainedDataOf(dataDir, incarnation));
    const refuse = (code: string, text: string) => ({ major, findings: [obstacle(code, text)] });
    if (kept === undefined)
      return refuse("old-data", 'the data from before the upgrade is missing: use "holdfast restore"');
    if (major <= kept) return refuse("version", `PostgreSQL ${major} is running already`);
    const binaries = await context.findPrograms(kept).catch((error: Error) => error);
    return binaries instanceof Error
      ? refuse("programs", binaries.message)
      : { major, findings: await checkLosses(this.#server, "roll-back") };
  }

  async rehearse(to: number, context: StepContext): Promise<StepResult> {
    await this.copy(to, context);
    context.onProgress("running pg_upgrade");
    const { copy } = this.#requireCopy();
    const startedAt = performance.now();
    await this.#finishCopy(await copy.memberPosition(), context.signal);
    await this.convert(context);
    return { expectedPauseMs: Math.round(performance.now() - startedAt) + cutoverMs };
  }

  async copy(to: number, context: StepContext): Promise<StepResult> {
    const server = this.#server;
    await this.clean([]);
    const workspace = await createWorkspace(server, newIncarnation());
    if (this.#file.state.role === "primary")
      this.#cluster = await createCluster(
        server,
        workspace,
        await findUpgradePrograms(server, to),
        context.signal,
      );
    const copy = new ScratchCopy(server, workspace);
    this.#copied = { workspace, copy };
    const { limits, preload } = await readClusterFacts(server);
    await copy.start({ ...limits, shared_preload_libraries: preload }, context);
    // So that little is left to sync in the pause.
    await this.#sync(workspace, context.signal);
    return { incarnation: workspace.incarnation };
  }

  async replay(position: Lsn, { signal }: StepContext): Promise<void> {
    const end = await this.#finishCopy(position, signal);
    if (end !== position)
      throw new Error(`its WAL ends at ${formatLsn(end)}, and the primary's at ${formatLsn(position)}`);
  }

  async convert({ signal, accepted = [] }: StepContext): Promise<StepResult> {
    const { workspace } = this.#requireCopy();
    if (!this.#cluster) throw new Error("it was not the primary when the upgrade began");
    const [risk] = userCodeRisk(this.#userCode);
    if (risk && !accepted.includes(risk.code))
      throw new Error(
        `the schema has changed since the check, and now needs --accept ${risk.code}: ${risk.text}`,
      );
    await runPgUpgrade(this.#server, this.#cluster, risk && hasSandbox() ? "sandboxed" : "link", signal);
    for (const name of [adoptedFile, defaultsFile]) {
      const path = join(this.#server.dataDir, name);
      if (existsSync(path))
        await writeUnsynced(
          join(workspace.newData, name),
          await readFile(path, { flag: noFollow.read }),
          this.#file.account,
        );
    }
    await Promise.all([writePieces(workspace, signal), this.#sync(workspace, signal)]);
    return { position: endOfWal(workspace.newData) };
  }

  async readPiece(index: number): Promise<Buffer | null> {
    return this.#copied ? await readFile(pieceFile(this.#copied.workspace, index)).catch(() => null) : null;
  }

  async link(read: ReadPiece, { signal }: StepContext): Promise<StepResult> {
    const { workspace } = this.#requireCopy();
    await applyPieces(workspace, read, this.#file.account, signal);
    await this.#sync(workspace, signal);
    return { position: endOfWal(workspace.newData) };
  }

  analyze(context: StepContext): Promise<void> {
    return collectStatistics(this.#server, context);
  }

  async clean(drop: "all" | readonly Incarnation[]): Promise<void> {
    await this.close();
    await removeCopies(this.#server.dataDir, this.#file, drop);
  }

  /** Stops the scratch servers, and leaves their files. */
  async close(): Promise<void> {
    await this.#copied?.copy.close();
    await this.#cluster?.scratch[Symbol.asyncDispose]();
    this.#copied = undefined;
    this.#cluster = undefined;
  }

  /** Clients may change the schema after the check, so the primary's copy is checked again once it can no longer change. */
  async #finishCopy(position: Lsn, signal: AbortSignal): Promise<Lsn> {
    const { copy } = this.#requireCopy();
    const end = await copy.promote(position, signal);
    if (this.#cluster) this.#userCode = await copy.namesIn(`${includeInDumpsSql}; ${userCodeQuery}`, signal);
    await copy.stop(signal);
    return end;
  }

  #requireCopy() {
    if (!this.#copied) throw new Error("its agent has restarted, and lost the scratch copy");
    return this.#copied;
  }

  async #sync({ root, incarnation }: Workspace, signal: AbortSignal): Promise<void> {
    const paths = [root, tablespacesOf(this.#file.stateDir, incarnation)];
    await Promise.all(paths.filter((path) => existsSync(path)).map((path) => syncTree(path, signal)));
  }
}

function endOfWal(data: string): Lsn {
  const control = readControlFile(data);
  if (control?.state !== "shut down")
    throw new Error(`the upgraded copy in ${data} was not shut down cleanly`);
  return readRecordEnd(data, control.timeline, control.position);
}
