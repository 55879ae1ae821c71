/** Cuts a base backup into pieces, and stores a few of them at a time. */
import { createHash } from "node:crypto";
import type { Objects } from "../../../ports/objects.ts";
import { type BackupSink, manifestFile } from "../replication/base-backup.ts";

export const pieceBytes = 16 * 2 ** 20;
/** The number of concurrent uploads, which bounds memory use. */
const atATime = 4;

/** Such as `base/20261122T023000Z/base.tar.000001`. */
export function pieceName(backup: string, file: string, index: number): string {
  return `base/${backup}/${file}.${String(index).padStart(6, "0")}`;
}

export class PieceSink implements BackupSink {
  readonly #place: Objects;
  readonly #backup: string;
  readonly #onPiece: (piece: Buffer) => void;
  readonly #signal: AbortSignal;
  readonly #files: { readonly name: string; readonly sums: string[] }[] = [];
  /** The buffers of stored pieces. The kernel would have to map and clear each new one. */
  readonly #free: Buffer[] = [];
  #buffer: Buffer | undefined;
  #bytes = 0;
  #hash = createHash("sha256");
  readonly #open = new Set<Promise<void>>();
  #failure: unknown = null;
  /** Whether another agent has started a backup in the same second. */
  #isShared = false;

  constructor(place: Objects, backup: string, onPiece: (piece: Buffer) => void, signal: AbortSignal) {
    this.#place = place;
    this.#backup = backup;
    this.#onPiece = onPiece;
    this.#signal = signal;
  }

  async beginArchive(name: string): Promise<void> {
    await this.#cut();
    this.#files.push({ name, sums: [] });
  }

  beginManifest(): Promise<void> {
    return this.beginArchive(manifestFile);
  }

  async write(bytes: Buffer): Promise<void> {
    for (let done = 0; done < bytes.length;) {
      const part = bytes.subarray(done, done + pieceBytes - this.#bytes);
      this.#buffer ??= this.#free.pop() ?? Buffer.allocUnsafe(pieceBytes);
      this.#buffer.set(part, this.#bytes);
      this.#hash.update(part);
      this.#bytes += part.length;
      done += part.length;
      if (this.#bytes === pieceBytes) await this.#cut();
    }
  }

  async finish() {
    await this.#cut();
    await Promise.all(this.#open);
    if (this.#failure !== null) throw this.#failure;
    return this.#files;
  }

  /** Removes its pieces: on a disk that they have filled, no WAL would be archived either. */
  async abandon(): Promise<void> {
    await Promise.all(this.#open);
    if (this.#isShared || this.#files.length === 0) return;
    for (const { name } of await this.#place.list(`base/${this.#backup}/`, this.#signal))
      await this.#place.remove(name, this.#signal);
  }

  async #cut(): Promise<void> {
    if (this.#failure !== null) throw this.#failure;
    const [file, buffer] = [this.#files.at(-1), this.#buffer];
    if (file === undefined || buffer === undefined) return;
    const piece = buffer.subarray(0, this.#bytes);
    file.sums.push(this.#hash.digest("hex"));
    [this.#buffer, this.#bytes, this.#hash] = [undefined, 0, createHash("sha256")];
    this.#onPiece(piece);
    const name = pieceName(this.#backup, file.name, file.sums.length);
    const stored: Promise<void> = this.#place
      .put(name, piece, this.#signal)
      .then((outcome) => {
        this.#isShared ||= outcome === "differs";
        if (outcome === "differs") throw new Error(`${name} already exists with different content`);
        this.#free.push(buffer);
      })
      .catch((error: unknown) => {
        this.#failure ??= error;
      })
      .finally(() => this.#open.delete(stored));
    this.#open.add(stored);
    if (atATime <= this.#open.size) await Promise.race(this.#open);
  }
}
