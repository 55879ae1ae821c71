/** An agent's journal: JSON lines in rotated files, so that its size is bounded. */
import {
  createReadStream,
  createWriteStream,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  unlinkSync,
} from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { createGzip } from "node:zlib";
import type { Journal } from "../../ports/journal.ts";

export interface JournalOptions {
  readonly path: string;
  /** The size at which a file is rotated. Larger: more history in one file. Default 16 MiB. */
  readonly fileBytesMax?: number;
  /** How many files are kept: `path`, `path.1`, `path.2`, ... Default 8, so 128 MiB. */
  readonly filesMax?: number;
  /** Compresses rotated files (`path.1.gz`), and keeps as many as fit into the same space: some 17 times as many. */
  readonly packed?: boolean;
  /** How many milliseconds of lines are collected for one write. A SIGKILL loses these lines. Default 20. */
  readonly gatherMs?: number;
  /** The most lines that may wait for the disk. Further ones are dropped and counted. Default 10,000. */
  readonly waitingMax?: number;
}

/**
 * Writes lines, and never rejects, so that a full disk does not disturb the control loop. Lines that could not be written are
 * counted. Once writing works again, a line `{"kind":"journal-gap","dropped":n}` marks their place. One write runs at a time,
 * and later lines follow with the next, in order.
 */
export class FileJournal implements Journal {
  readonly #path: string;
  readonly #fileBytesMax: number;
  readonly #filesMax: number;
  readonly #waitingMax: number;
  readonly #gatherMs: number;
  readonly #packed: boolean;
  #compressing: Promise<void> = Promise.resolve();
  #file: FileHandle | null = null;
  #bytes = 0;
  #waiting: { readonly line: string; readonly done: () => void }[] = [];
  #working: Promise<void> | null = null;
  #closed = false;
  readonly #closing = new AbortController();
  /** Whether the last write ended within a line. The next one then begins with a line break. */
  #torn = false;
  /** Lost lines that the journal does not mention yet. */
  #gap = 0;
  /** Lines lost since the start. */
  dropped = 0;
  /** Why the last write failed, or "" if it succeeded. */
  problem = "";

  constructor(options: JournalOptions) {
    this.#path = options.path;
    this.#fileBytesMax = options.fileBytesMax ?? 16 * 2 ** 20;
    this.#filesMax = options.filesMax ?? 8;
    this.#packed = options.packed ?? false;
    this.#waitingMax = options.waitingMax ?? 10_000;
    this.#gatherMs = options.gatherMs ?? 20;
  }

  append(line: string): Promise<void> {
    if (this.#closed || this.#waitingMax <= this.#waiting.length) {
      this.#drop(1);
      return Promise.resolve();
    }
    return new Promise((done) => {
      this.#waiting.push({ line, done });
      this.#working ??= this.#work();
    });
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#closing.abort();
    await this.#working;
    await this.#file?.close();
    this.#file = null;
    await this.#compressing;
  }

  async #work(): Promise<void> {
    while (0 < this.#waiting.length) {
      // 40 events a second arrive in bursts. A write for each took a twelfth of an idle agent's CPU time.
      await sleep(this.#gatherMs, undefined, { signal: this.#closing.signal }).catch(() => {});
      const batch = this.#waiting;
      this.#waiting = [];
      try {
        await this.#write(batch.map((each) => each.line));
        this.problem = "";
      } catch (error) {
        this.problem = (error as Error).message;
        this.#drop(batch.length);
        // The next write reopens the file: the directory may have been replaced, or the disk mounted again.
        await this.#file?.close().catch(() => {});
        this.#file = null;
      }
      for (const each of batch) each.done();
    }
    this.#working = null;
  }

  async #write(lines: readonly string[]): Promise<void> {
    if (this.#file !== null && this.#fileBytesMax <= this.#bytes) await this.#rotate();
    this.#file ??= await this.#open();
    const gap = this.#gap;
    const notice = gap === 0 ? "" : `${JSON.stringify({ kind: "journal-gap", dropped: gap })}\n`;
    const text = Buffer.from(`${this.#torn ? "\n" : ""}${notice}${lines.join("\n")}\n`);
    for (let at = 0; at < text.length;) {
      this.#torn = true;
      const { bytesWritten } = await this.#file.write(text, at);
      at += bytesWritten;
      this.#bytes += bytesWritten;
    }
    this.#torn = false;
    this.#gap -= gap;
  }

  async #open(): Promise<FileHandle> {
    mkdirSync(dirname(this.#path), { recursive: true, mode: 0o700 });
    const file = await open(this.#path, "a+", 0o600);
    this.#bytes = (await file.stat()).size;
    if (0 < this.#bytes) {
      // The previous process may have ended within a line.
      const last = Buffer.alloc(1);
      await file.read(last, 0, 1, this.#bytes - 1);
      this.#torn = last.toString() !== "\n";
    }
    return file;
  }

  async #rotate(): Promise<void> {
    await this.#file?.close();
    this.#file = null;
    await this.#compressing;
    const kept = rotatedFiles(this.#path);
    const isOver = this.#packed
      ? (at: number) => this.#fileBytesMax * (this.#filesMax - 1) < sum(kept.slice(0, at + 1))
      : (at: number) => this.#filesMax - 2 <= at;
    for (const [at, { file, n, ending }] of [...kept.entries()].reverse())
      if (isOver(at)) unlinkSync(file);
      else renameSync(file, `${this.#path}.${n + 1}${ending}`);
    if (statSync(this.#path, { throwIfNoEntry: false })) renameSync(this.#path, `${this.#path}.1`);
    if (this.#packed) this.#compressing = compress(`${this.#path}.1`);
    this.#torn = false;
  }

  #drop(lines: number): void {
    this.dropped += lines;
    this.#gap += lines;
  }
}

export interface RotatedFile {
  readonly file: string;
  /** The rotation index. The newest file has 1. */
  readonly n: number;
  readonly ending: "" | typeof packedEnding;
  readonly bytes: number;
}

const packedEnding = ".gz";

/** The newest first. */
export function rotatedFiles(path: string): readonly RotatedFile[] {
  const prefix = `${basename(path)}.`;
  return readdirSync(dirname(path))
    .flatMap((name): RotatedFile[] => {
      const found = name.startsWith(prefix) && /^([1-9]\d*)(\.gz)?$/.exec(name.slice(prefix.length));
      if (!found) return [];
      const file = join(dirname(path), name);
      const bytes = statSync(file).size;
      return [{ file, n: Number(found[1]), ending: found[2] === undefined ? "" : packedEnding, bytes }];
    })
    .sort((a, b) => a.n - b.n);
}

function sum(files: readonly RotatedFile[]): number {
  return files.reduce((bytes, file) => bytes + file.bytes, 0);
}

/** Never rejects. A file that cannot be compressed stays as it is. */
async function compress(file: string): Promise<void> {
  const temporary = `${file}.packing`;
  try {
    await pipeline(createReadStream(file), createGzip(), createWriteStream(temporary, { mode: 0o600 }));
    renameSync(temporary, `${file}${packedEnding}`);
    unlinkSync(file);
  } catch {
    rmSync(temporary, { force: true });
  }
}
