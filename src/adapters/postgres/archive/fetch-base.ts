/** Fetches a base backup out of an archive, piece after piece. */
import { createHash } from "node:crypto";
import { plainName } from "../../../core/archive/layout.ts";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { Objects } from "../../../ports/objects.ts";
import { type DirectorySink, manifestFile } from "../replication/base-backup.ts";
import { pieceName } from "./base-backup.ts";

const atATime = 4;

export interface FetchRequest {
  readonly place: Objects;
  readonly backup: ArchivedBackup;
  readonly sink: DirectorySink;
  /** The progress of an earlier call: the file that it reached, and how many of its bytes are complete. */
  readonly done: { readonly file: number; readonly bytes: number };
  readonly withManifest: boolean;
  /** After each piece: the bytes of the backup that are done, and where a later call goes on. */
  readonly onPiece: (doneBytes: number, at: FetchRequest["done"]) => Promise<void>;
}

export async function fetchBase(request: FetchRequest, signal: AbortSignal): Promise<void> {
  const { place, backup, sink, done, withManifest, onPiece } = request;
  const stored = new Map(
    (await place.list(`base/${backup.name}/`, signal)).map(({ name }) => [plainName(name), name]),
  );
  let doneBytes = 0;
  for (const [file, { name, sums }] of backup.files.entries()) {
    const isManifest = name === manifestFile;
    if (file < done.file) doneBytes += sums.length * backup.pieceBytes;
    if (file < done.file || (isManifest && !withManifest)) continue;
    const from = file === done.file ? done.bytes : 0;
    if (isManifest) await sink.beginManifest();
    else await sink.beginArchive(name);
    const first = Math.floor(from / backup.pieceBytes);
    const pieces = sums
      .slice(first)
      .map((sum, at) => ({ sum, name: pieceName(backup.name, name, first + at + 1) }));
    doneBytes += first * backup.pieceBytes;
    let skip = from % backup.pieceBytes;
    for await (const piece of inOrder(pieces, (one) => fetchPiece(place, stored, one, signal))) {
      await sink.write(piece.subarray(skip));
      skip = 0;
      doneBytes += piece.length;
      await onPiece(doneBytes, { file, bytes: isManifest ? 0 : from + sink.resumeOffset });
    }
  }
}

/** Prefetches a few items. */
async function* inOrder<T, R>(all: readonly T[], fetch: (one: T) => Promise<R>): AsyncGenerator<R> {
  const open: Promise<R>[] = [];
  let next = 0;
  while (open.length > 0 || next < all.length) {
    while (open.length < atATime && next < all.length) {
      const one = fetch(all[next++] as T);
      one.catch(() => undefined);
      open.push(one);
    }
    yield await (open.shift() as Promise<R>);
  }
}

async function fetchPiece(
  place: Objects,
  stored: ReadonlyMap<string, string>,
  { name, sum }: { readonly name: string; readonly sum: string },
  signal: AbortSignal,
): Promise<Buffer> {
  const piece = await place.get(stored.get(name) ?? name, signal);
  if (piece === null || createHash("sha256").update(piece).digest("hex") !== sum)
    throw new HoldfastError(
      "HOLDFAST_ARCHIVE_DAMAGED",
      `${name} in ${place.title} ${piece === null ? "is missing" : "differs from its content at the time of the backup"}`,
    );
  return piece;
}
