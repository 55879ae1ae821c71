/** Reads archived WAL segments for a scratch server, with every new tablespace redirected into its data directory (SCRATCH-1). */
import type { Objects } from "../../../ports/objects.ts";
import { applyEdits, findTablespaceEdits, type WalEdit, walPageBytes } from "../backup/wal-tablespaces.ts";
import { readArchived, type Segment } from "./segments.ts";

interface EdgePages {
  readonly first: Buffer;
  readonly last: Buffer;
}

/** More segments than are ever read at the same time. */
const keptEdges = 64;

export class ConfinedWal {
  /** All edits so far. */
  readonly edits: WalEdit[] = [];
  readonly #place: Objects;
  readonly #segments: readonly Segment[];
  readonly #segmentBytes: number;
  /** A record can span two segments. These two maps let each segment be downloaded once all the same. */
  readonly #unread = new Map<number, Promise<Buffer>>();
  readonly #edges = new Map<number, Promise<EdgePages>>();

  constructor(place: Objects, segments: readonly Segment[], segmentBytes: number) {
    this.#place = place;
    this.#segments = segments;
    this.#segmentBytes = segmentBytes;
  }

  /** Segments may be read in any order, and several at a time. */
  async read(index: number, signal: AbortSignal): Promise<Buffer> {
    const { begin } = this.#segments[index] as Segment;
    const own = this.#unread.get(index) ?? this.#download(index, signal);
    this.#unread.delete(index);
    const [bytes, previous, next] = await Promise.all([
      own,
      this.#edgesOf(index - 1, signal),
      this.#edgesOf(index + 1, signal),
    ]);
    this.#edges.delete(index - keptEdges);
    const edits = findTablespaceEdits(bytes, begin, { before: previous.last, after: next.first });
    applyEdits(bytes, begin, edits);
    this.edits.push(...edits);
    return bytes;
  }

  async #edgesOf(index: number, signal: AbortSignal): Promise<EdgePages> {
    if (this.#segments[index] === undefined) return { first: Buffer.alloc(0), last: Buffer.alloc(0) };
    if (!this.#edges.has(index)) this.#unread.set(index, this.#download(index, signal));
    return this.#edges.get(index) as Promise<EdgePages>;
  }

  #download(index: number, signal: AbortSignal): Promise<Buffer> {
    const bytes = readArchived(this.#place, this.#segments[index] as Segment, this.#segmentBytes, signal);
    // Copies, taken before the segment is edited.
    const edges = bytes.then((all) => ({
      first: Buffer.from(all.subarray(0, walPageBytes)),
      last: Buffer.from(all.subarray(-walPageBytes)),
    }));
    // The reader of this segment gets the error.
    edges.catch(() => undefined);
    this.#edges.set(index, edges);
    return bytes;
  }
}
