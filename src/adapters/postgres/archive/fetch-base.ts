/** Fetches a base backup out of an archive, piece after piece. An incremental backup is applied over the files of its base. */
import { createHash } from "node:crypto";
import { plainName } from "../../../core/archive/layout.ts";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { Objects } from "../../../ports/objects.ts";
import { type DirectorySink, manifestFile } from "../replication/base-backup.ts";
import { patchedPathOf } from "../replication/incremental-file.ts";
import { blame, DamageError } from "./integrity/damage-error.ts";
import { pieceName } from "./piece-sink.ts";

const atATime = 4;

export interface FetchRequest {
  readonly place: Objects;
  readonly backup: ArchivedBackup;
  /** The full backup that `backup` depends on. */
  readonly base: ArchivedBackup | undefined;
  readonly sink: DirectorySink;
  /** The progress of an earlier call: the file that it reached, and how many of its bytes are complete. Those of `base` count first. */
  readonly done: { readonly file: number; readonly bytes: number };
  readonly withManifest: boolean;
  /** After each piece: the bytes of the backup that are done, and where a later call goes on. */
  readonly onPiece: (doneBytes: number, at: FetchRequest["done"]) => Promise<void>;
}

export async function fetchBase(request: FetchRequest, signal: AbortSignal): Promise<void> {
  const { place, backup, base, sink, done, withManifest, onPiece } = request;
  // The other files of the base were dropped or replaced since.
  const patched = base && (await readPatchedPaths(place, backup, signal));
  let [file, doneBytes] = [-1, 0];
  for (const from of base ? [base, backup] : [backup]) {
    const pieces = await listPieces(place, from, signal);
    for (const { name, sums } of from.files) {
      const isManifest = name === manifestFile;
      if (++file < done.file) doneBytes += sums.length * from.pieceBytes;
      if (file < done.file || (isManifest && (from === base || !withManifest))) continue;
      const start = file === done.file ? done.bytes : 0;
      if (isManifest) await sink.beginManifest();
      else await sink.beginArchive(name, from === base ? patched : undefined);
      const first = Math.floor(start / from.pieceBytes);
      const left = pieces.filter((one) => one.file === name).slice(first);
      doneBytes += first * from.pieceBytes;
      let skip = start % from.pieceBytes;
      for await (const piece of inOrder(left, (one) => fetchPiece(place, one, signal))) {
        await sink.write(piece.subarray(skip));
        skip = 0;
        doneBytes += piece.length;
        await onPiece(doneBytes, { file, bytes: isManifest ? 0 : start + sink.resumeOffset });
      }
    }
  }
  if (base) await sink.finishIncremental(base.begin);
}

/** Returns the pieces of a backup's manifest. */
export async function fetchManifest(place: Objects, backup: ArchivedBackup, signal: AbortSignal) {
  const pieces = (await listPieces(place, backup, signal)).filter(({ file }) => file === manifestFile);
  const parts: Buffer[] = [];
  for (const piece of pieces) parts.push(await fetchPiece(place, piece, signal));
  return parts;
}

async function readPatchedPaths(place: Objects, backup: ArchivedBackup, signal: AbortSignal) {
  const paths = new Set<string>();
  let rest = "";
  for (const part of await fetchManifest(place, backup, signal)) {
    // PostgreSQL writes one line for each file. Parsing all of them as JSON would take ten times the memory.
    const lines = (rest + part.toString("latin1")).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) {
      const path = patchedPathOf(/"Path": "([^"]+)"/.exec(line)?.[1] ?? "");
      if (path !== null) paths.add(path);
    }
  }
  return paths;
}

/** At most 512 MB are read to check a backup. */
const suspectsMax = 32;

/**
 * Rejects with a `DamageError` if a piece of the backup is missing or damaged. Reading everything would take as long as a restore, so it
 * reads only the pieces that were written again after the backup.
 */
export async function checkPieces(
  place: Objects,
  backup: ArchivedBackup,
  signal: AbortSignal,
): Promise<void> {
  const pieces = await listPieces(place, backup, signal);
  const absent = pieces.find(({ stored }) => !stored?.bytes);
  if (absent) throw damaged(place, absent, absent.stored ? "is empty" : "is missing");
  const writtenAt = ({ stored }: Piece) => stored?.storedAt ?? 0;
  const suspects = pieces
    .filter((one) => backup.endedAt < writtenAt(one))
    .sort((a, b) => writtenAt(b) - writtenAt(a));
  for (const piece of suspects.slice(0, suspectsMax)) await fetchPiece(place, piece, signal);
}

type Piece = Awaited<ReturnType<typeof listPieces>>[number];

/** The pieces that a backup's record names, each with its object if that exists. */
export async function listPieces(place: Objects, backup: ArchivedBackup, signal: AbortSignal) {
  const listed = await place.list(`base/${backup.name}/`, signal);
  const byName = new Map(listed.map((one) => [plainName(one.name), one]));
  return backup.files.flatMap(({ name: file, sums }) =>
    sums.map((sum, at) => {
      const name = pieceName(backup.name, file, at + 1);
      return { backup: backup.name, file, name, sum, stored: byName.get(name) };
    }),
  );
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

async function fetchPiece(place: Objects, piece: Piece, signal: AbortSignal): Promise<Buffer> {
  const { backup, name, sum, stored } = piece;
  const bytes = await place.get(stored?.name ?? name, signal).catch(blame({ kind: "pieces", backup }));
  if (bytes === null) throw damaged(place, piece, "is missing");
  if (createHash("sha256").update(bytes).digest("hex") !== sum)
    throw damaged(place, piece, "differs from its content at the time of the backup");
  return bytes;
}

function damaged(place: Objects, { backup, name }: Piece, what: string): DamageError {
  const error = new HoldfastError("HOLDFAST_ARCHIVE_DAMAGED", `${name} in ${place.title} ${what}`);
  return new DamageError({ kind: "pieces", backup }, error);
}
