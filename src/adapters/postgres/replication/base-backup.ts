/** Takes a base backup over the replication protocol. The result is a complete, synced directory, or an error. */
import { existsSync } from "node:fs";
import { chmod, chown, type FileHandle, mkdir, open, readFile, rm } from "node:fs/promises";
import { dirname, join, normalize } from "node:path";
import { type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import { makeSymlink, syncPath, syncTree } from "../../../host/files/durable.ts";
import { textNoFollow } from "../../../host/files/no-follow.ts";
import { DatabaseError } from "../database-error.ts";
import type { OsUser } from "../server/os-user.ts";
import { writeDurable } from "../server/storage/durable-file.ts";
import { markerFile } from "../server/storage/member-file.ts";
import { WritePacer } from "../server/storage/write-pacer.ts";
import { IncrementalFile, patchedPathOf } from "./incremental-file.ts";
import { ReplicationConnection, type ReplicationTarget } from "./replication.ts";
import { type TarEntry, TarReader } from "./tar-reader.ts";

export const manifestFile = "backup_manifest";

export interface BackupRequest {
  readonly from: ReplicationTarget;
  /** Must be empty except for a link named `pg_wal`, or missing. It holds a complete backup only after the call resolves. */
  readonly folder: string;
  /**
   * The directory for the upstream's tablespaces: one subdirectory per OID, linked from `folder`. If this is `pg_tblspc`
   * inside `folder`, the tablespaces are stored there without links.
   */
  readonly tablespaces: string;
  readonly account: OsUser;
  /** The transfer rate limit, or 0 for no limit. PostgreSQL accepts 32 kB/s to 1 GB/s. */
  readonly maxBytesPerSecond: number;
  /** Whether to store PostgreSQL's own list of files and checksums as `backup_manifest`. */
  readonly withManifest: boolean;
  /** See `BackupStream`. Default: true. */
  readonly withWal?: boolean;
  readonly onBegin?: NonNullable<BackupStream["onBegin"]>;
  readonly onProgress: (doneBytes: number, totalBytes: number) => void;
}

/** The longest silence before the backup fails. The checkpoint that the upstream makes first may take longer. */
const stallTimeoutMs = 300_000;

/** Receives a base backup, chunk by chunk. */
export interface BackupSink {
  /** `name` is `base.tar`, or is derived from a tablespace's OID. */
  beginArchive(name: string): Promise<void>;
  /** The manifest follows the archives, outside of them. */
  beginManifest(): Promise<void>;
  /** The caller reuses `bytes` afterwards. */
  write(bytes: Buffer): Promise<void>;
}

export interface BackupStream {
  readonly from: ReplicationTarget;
  /** See `BackupRequest`. */
  readonly maxBytesPerSecond: number;
  readonly withManifest: boolean;
  /** Of the files in the manifest. The default, SHA-256, doubles the server's time. */
  readonly checksums?: "CRC32C";
  /** Makes the backup incremental: the manifest of its base. */
  readonly baseManifest?: readonly Buffer[] | undefined;
  /** Whether the backup contains the WAL that it needs, and depends on no archive. */
  readonly withWal: boolean;
  /** Called before the first data with the LSN from which the backup needs WAL. May throw. */
  readonly onBegin?: (lsn: Lsn, size: BackupSize) => void;
  readonly onProgress: (doneBytes: number, totalBytes: number) => void;
}

/** The size of a backup without WAL: in all, and without tablespaces. */
export interface BackupSize {
  readonly totalBytes: number;
  readonly dataDirBytes: number;
}

/** The range of WAL that a backup needs. */
export interface BackupWalRange {
  readonly begin: Lsn;
  readonly end: Lsn;
  /** The timeline at `end`. A standby may follow a new primary while it is copied. */
  readonly endTimeline: number;
}

export async function takeBaseBackup(request: BackupRequest, signal: AbortSignal): Promise<void> {
  const { folder: directory } = request;
  const sink = new DirectorySink(directory, request.tablespaces, request.account, request.withManifest);
  try {
    await sink.begin();
    await streamBaseBackup({ withWal: true, ...request }, sink, signal);
    await sink.finish(signal);
  } catch (error) {
    await sink.abandon();
    signal.throwIfAborted();
    if (error instanceof DatabaseError) throw error;
    const text = error instanceof Error ? error.message : String(error);
    const advice = adviceFor((error as NodeJS.ErrnoException).code);
    throw new DatabaseError(
      "HOLDFAST_PG_SEED",
      `the base backup into ${directory} failed: ${text}${advice}`,
      {
        retryable: true,
        cause: error,
      },
    );
  }
}

/** Resolves when everything was written to `sink`. */
export async function streamBaseBackup(
  {
    from,
    maxBytesPerSecond,
    withManifest,
    checksums,
    baseManifest,
    withWal,
    onBegin,
    onProgress,
  }: BackupStream,
  sink: BackupSink,
  signal: AbortSignal,
): Promise<BackupWalRange> {
  const stall = new AbortController();
  const combined = AbortSignal.any([signal, stall.signal]);
  const connection = await ReplicationConnection.open(from, "physical", combined);
  let isWriting = false;
  let checkpointUntil = 0;
  const stallTimer = setTimeout(() => {
    // A sink that waits for its bucket has its own deadline.
    if (isWriting) return;
    if (!hasStarted && performance.now() < checkpointUntil) return void stallTimer.refresh();
    const because = `the base backup has stalled: no data arrived for ${stallTimeoutMs / 1000} s`;
    stall.abort(new DatabaseError("HOLDFAST_PG_SEED", because, { retryable: true }));
  }, stallTimeoutMs);
  let [totalBytes, dataDirBytes] = [0, 0];
  const boundaries: Lsn[] = [];
  let endTimeline = 0;
  let hasStarted = false;
  try {
    checkpointUntil = performance.now() + (await connection.checkpointMaxMs());
    const options = [
      "LABEL 'holdfast'",
      "CHECKPOINT 'fast'",
      `WAL ${withWal}`,
      "WAIT false",
      "PROGRESS true",
    ];
    options.push(
      ...(withManifest
        ? ["MANIFEST 'yes'", `MANIFEST_CHECKSUMS '${checksums ?? "SHA256"}'`]
        : ["MANIFEST 'no'"]),
    );
    if (baseManifest) {
      const ignored = { onRow: () => undefined, onCopy: async () => undefined };
      await connection.copy("UPLOAD_MANIFEST", { ...ignored, input: baseManifest });
      options.push("INCREMENTAL");
    }
    if (0 < maxBytesPerSecond)
      options.push(`MAX_RATE ${Math.min(1024 * 1024, Math.max(32, Math.floor(maxBytesPerSecond / 1024)))}`);
    await connection.copy(`BASE_BACKUP (${options.join(", ")})`, {
      isBorrowing: true,
      onRow: (fields, resultSet) => {
        // The three result sets contain the start LSN, the tablespaces and the end LSN.
        if (resultSet === 1) {
          const bytes = Number(fields[2] ?? 0) * 1024;
          totalBytes += bytes;
          if (fields[0] === null) dataDirBytes = bytes;
        } else {
          boundaries.push(parseLsn(fields[0] ?? ""));
          endTimeline = Number(fields[1]);
        }
      },
      onCopy: async (message) => {
        isWriting = true;
        // PostgreSQL 15 and later: n = new archive, m = manifest, d = data, p = progress.
        const kind = String.fromCharCode(message[0] as number);
        if (kind === "n" && !hasStarted) onBegin?.(boundaries[0] ?? 0, { totalBytes, dataDirBytes });
        hasStarted = true;
        if (kind === "n") await sink.beginArchive(message.toString("utf8", 1, message.indexOf(0, 1)));
        if (kind === "m") await sink.beginManifest();
        if (kind === "d") await sink.write(message.subarray(1));
        if (kind === "p") onProgress(Number(message.readBigInt64BE(1)), totalBytes);
        isWriting = false;
        stallTimer.refresh();
      },
    });
    const [begin = 0, end = 0] = boundaries;
    return { begin, end, endTimeline };
  } finally {
    clearTimeout(stallTimer);
    connection.close();
  }
}

function adviceFor(code: string | undefined): string {
  if (code === "ENOSPC") return "; free space on that disk";
  // PostgreSQL verifies each page that it sends, and reports failures at the end: data_corrupted.
  if (code === "XX001")
    return "; pages of the upstream are damaged: move the primary to an undamaged standby, or restore a backup";
  return "";
}

/** Unpacks the tar archives into directories. */
export class DirectorySink implements BackupSink {
  readonly #root: string;
  readonly #tablespaces: string;
  readonly #account: OsUser;
  #tar = new TarReader();
  /** The directory for files of the current archive. */
  #directory: string;
  readonly #withManifest: boolean;
  #file: FileHandle | null = null;
  /** Set while `#file` is being patched. */
  #patch: IncrementalFile | null = null;
  /** The path of the current archive, as a manifest has it. */
  #prefix = "";
  #only: ReadonlySet<string> | undefined;
  #inManifest = false;
  #pendingWrite: Promise<void> = Promise.resolve();
  #abandoned = false;
  #skipping = false;
  #hasControlFile = false;
  /** True when resuming an interrupted run: existing entries are overwritten. */
  readonly #isResuming: boolean;
  readonly #pacer: WritePacer | null;

  constructor(
    root: string,
    tablespaces: string,
    account: OsUser,
    withManifest: boolean,
    { isResuming = false, isPaced = true } = {},
  ) {
    this.#pacer = isPaced ? new WritePacer() : null;
    this.#isResuming = isResuming;
    this.#hasControlFile = isResuming;
    this.#root = root;
    this.#directory = root;
    this.#tablespaces = tablespaces;
    this.#account = account;
    this.#withManifest = withManifest;
  }

  async begin(): Promise<void> {
    await this.#makeDirectory(this.#root);
  }

  /** `only`: the paths of the files to unpack, if the archive is the base of an incremental backup. */
  async beginArchive(name: string, only?: ReadonlySet<string>): Promise<void> {
    if (!this.#tar.isComplete) throw new RangeError("the tar stream ended in the middle of a file");
    this.#tar = new TarReader();
    const [, oid] = /^(\d+)\.tar$/.exec(name) ?? [];
    this.#directory = oid === undefined ? this.#root : this.#tablespacePath(oid);
    this.#prefix = oid === undefined ? "" : `pg_tblspc/${oid}/`;
    this.#only = only;
    if (only === undefined) await this.#makeArchiveDirectory();
  }

  async #makeArchiveDirectory(): Promise<void> {
    // PostgreSQL's user must be able to traverse each of these directories.
    if (this.#prefix !== "")
      for (const directory of [dirname(this.#tablespaces), this.#tablespaces])
        await this.#makeDirectory(directory);
    await this.#makeDirectory(this.#directory);
  }

  #tablespacePath(oid: string): string {
    return join(this.#tablespaces, oid);
  }

  async beginManifest(): Promise<void> {
    await this.#closeFile();
    this.#inManifest = true;
    this.#file = await open(join(this.#root, manifestFile), this.#isResuming ? "w" : "wx", 0o600);
  }

  /** The offset of the first incomplete entry in the current archive. */
  get resumeOffset(): number {
    return this.#tar.resumeOffset;
  }

  /** Writes the next chunk. Chunks that arrive after `abandon` are dropped. */
  async write(bytes: Buffer): Promise<void> {
    if (this.#abandoned) return;
    this.#pendingWrite = this.#store(bytes);
    await this.#pendingWrite;
  }

  async #store(bytes: Buffer): Promise<void> {
    if (this.#inManifest) return writeAll(this.#file as FileHandle, bytes);
    for (const event of this.#tar.read(bytes)) {
      if (event.kind === "content") {
        if (this.#skipping) continue;
        await (this.#patch?.write(event.bytes) ?? writeAll(this.#file as FileHandle, event.bytes));
        await this.#pacer?.afterWrite(this.#file as FileHandle, event.bytes.length);
        continue;
      }
      if (event.kind === "end") {
        await this.#closeFile();
        continue;
      }
      const { entry } = event;
      // Skip files that are specific to the source member or its disk. A backup with a manifest keeps every file that the
      // manifest lists.
      const isSourceSpecific = entry.name === markerFile || /^lost\+found(\/|$)/.test(entry.name);
      this.#skipping = (isSourceSpecific && !this.#withManifest) || entry.name === "postmaster.pid";
      const fullName = normalize(this.#prefix + entry.name);
      this.#skipping ||= this.#only?.has(fullName) === false;
      if (this.#skipping) continue;
      const patched = entry.kind === "file" ? patchedPathOf(fullName) : null;
      const path = this.#resolveInside(patched?.slice(this.#prefix.length) ?? entry.name);
      // The incremental backup brings the directories that still exist, with their owner.
      if (this.#only) await mkdir(dirname(path), { recursive: true, mode: 0o700 });
      if (entry.kind === "directory") await this.#makeDirectory(path);
      else if (entry.kind === "link") {
        const target = this.#targetOf(entry);
        if (target !== path) await makeSymlink(target, path);
      } else if (patched !== null) {
        this.#file = await open(path, "r+");
        this.#patch = new IncrementalFile(this.#file, entry.size);
      } else {
        this.#file = await open(path, this.#isResuming ? "w" : "wx", entry.mode & 0o600);
        if (this.#account.switches) await this.#file.chown(this.#account.uid, this.#account.gid);
        if (entry.name === "global/pg_control") this.#hasControlFile = true;
      }
    }
  }

  /** Redirects tablespace links to local directories, because the upstream's paths exist only on its host. */
  #targetOf({ name, linkTarget }: TarEntry): string {
    const [, oid] = /^(?:\.\/)?pg_tblspc\/(\d+)\/?$/.exec(name) ?? [];
    return oid === undefined ? linkTarget : this.#tablespacePath(oid);
  }

  async #closeFile(): Promise<void> {
    const file = this.#file;
    if (file) await this.#pacer?.beforeClose(file);
    this.#file = null;
    this.#patch = null;
    await file?.close();
  }

  /** Makes the directory a full backup, after an incremental one was applied. PostgreSQL refuses to start on it until then. */
  async finishIncremental(baseBegin: Lsn): Promise<void> {
    await this.#closeFile();
    const path = join(this.#root, "backup_label");
    const label = await readFile(path, textNoFollow);
    const [, from] = /^INCREMENTAL FROM LSN: (\S+)$/m.exec(label) ?? [];
    // The lines are gone if an interrupted restore had come this far.
    if (from !== undefined && parseLsn(from) !== baseBegin)
      throw new RangeError(
        `the incremental backup depends on a backup from ${from}, not on its recorded base`,
      );
    await writeDurable(path, label.replace(/^INCREMENTAL FROM .*\n/gm, ""), this.#account);
    // It lists the incremental files.
    await rm(join(this.#root, manifestFile), { force: true });
  }

  /** Like `finish`, without waiting for the disk. */
  async finishUnsynced(): Promise<void> {
    await this.#closeFile();
    if (!this.#tar.isComplete || !this.#hasControlFile || this.#inManifest !== this.#withManifest)
      throw new DatabaseError("HOLDFAST_PG_SEED", "the base backup ended before it was complete", {
        retryable: true,
      });
  }

  async finish(signal: AbortSignal): Promise<void> {
    await this.finishUnsynced();
    await syncTree(this.#root, signal);
    if (existsSync(this.#tablespaces)) await syncTree(this.#tablespaces, signal);
    await syncPath(dirname(this.#root));
  }

  /** Stops before the backup is complete, and keeps the files written so far. */
  async close(): Promise<void> {
    this.#abandoned = true;
    await this.#pendingWrite.catch(() => undefined);
    await this.#file?.close().catch(() => undefined);
    this.#file = null;
  }

  async abandon(): Promise<void> {
    await this.close();
    for (const directory of [this.#root, this.#tablespaces])
      await rm(directory, { recursive: true, force: true });
  }

  #resolveInside(name: string): string {
    const path = normalize(join(this.#directory, name.replace(/\/$/, "")));
    if (!path.startsWith(`${this.#directory}/`) && path !== this.#directory)
      throw new DatabaseError(
        "HOLDFAST_PG_SEED",
        `the base backup names ${name}, which lies outside of its directory`,
      );
    return path;
  }

  async #makeDirectory(path: string): Promise<void> {
    await mkdir(path, { recursive: true, mode: 0o700 });
    await chmod(path, 0o700);
    if (this.#account.switches) await chown(path, this.#account.uid, this.#account.gid);
  }
}

async function writeAll(file: FileHandle, bytes: Buffer): Promise<void> {
  for (let done = 0; done < bytes.length;) done += (await file.write(bytes, done)).bytesWritten;
}
