/**
 * Upgrades a standby's scratch copy as PostgreSQL's manual does with `rsync --hard-links`: the files that pg_upgrade has created are
 * transferred, and its hard links are made again from the standby's own files. Agents have no shell on one another's hosts, so the files
 * travel over their API, in compressed pieces. Piece 0 is the manifest.
 */
import { constants, link, open, readdir, readlink, stat, symlink, writeFile } from "node:fs/promises";
import { isAbsolute, join } from "node:path";
import { promisify } from "node:util";
import { gunzip, gzip } from "node:zlib";
import { noFollow } from "../../../host/files/no-follow.ts";
import type { ReadPiece } from "../../../ports/major-upgrade.ts";
import type { OsUser } from "../server/os-user.ts";
import { majorOf } from "../server/process/binaries.ts";
import { makePrivateDirectory } from "../server/storage/durable-file.ts";
import type { Workspace } from "./directories.ts";
import {
  emptyRelation,
  isMainFork,
  measureRelation,
  type RelationSize,
  sizesMatch,
} from "./relation-sizes.ts";

interface Extent {
  readonly path: string;
  readonly offset: number;
  readonly length: number;
}

/** Paths are relative to a data directory. */
interface Manifest {
  readonly directories: readonly string[];
  /** Old relation -> new relation. Each stands for all its forks and segments, which may differ between members. */
  readonly links: Readonly<Record<string, string>>;
  /** Old path -> size, for each segment of the linked main forks. Absent before 0.5.0. */
  readonly sizes?: Readonly<Record<string, RelationSize>>;
  /** The content of piece 1, 2 and so on. */
  readonly pieces: readonly (readonly Extent[])[];
}

/** A piece has less than twice this size, and must fit into one response. */
const pieceBytes = 2 * 2 ** 20;
const relationOf = (path: string) => path.replace(/(_(fsm|vm|init))?(\.\d+)?$/, "");

export const pieceFile = ({ root }: Workspace, index: number) => join(root, `piece.${index}`);

export async function writePieces(workspace: Workspace, signal: AbortSignal): Promise<void> {
  const { oldData, newData } = workspace;
  const [before, after] = await Promise.all([listData(oldData), listData(newData)]);
  const oldPaths = new Map<string, string>();
  await forEach(before.files, 32, signal, async (path) => {
    const { dev, ino } = await stat(join(oldData, path), { bigint: true });
    oldPaths.set(`${dev}/${ino}`, path);
  });
  const links: Record<string, string> = {};
  const sizes: Record<string, RelationSize> = {};
  const pieces: Extent[][] = [];
  let filled = pieceBytes;
  await forEach(after.files, 32, signal, async (path) => {
    const { dev, ino, size } = await stat(join(newData, path), { bigint: true });
    const oldPath = oldPaths.get(`${dev}/${ino}`);
    if (oldPath !== undefined && isMainFork(oldPath))
      sizes[oldPath] = await measureRelation(join(oldData, oldPath));
    if (oldPath !== undefined) links[relationOf(oldPath)] = relationOf(path);
    else
      for (let offset = 0; offset === 0 || offset < size; offset += pieceBytes) {
        if (pieceBytes <= filled) {
          pieces.push([]);
          filled = 0;
        }
        const length = Math.min(pieceBytes, Number(size) - offset);
        pieces.at(-1)?.push({ path, offset, length });
        filled += length;
      }
  });
  const write = async (index: number, bytes: Buffer | string) =>
    writeFile(pieceFile(workspace, index), await promisify(gzip)(bytes, { level: 1, chunkSize: 2 ** 20 }));
  await write(0, JSON.stringify({ directories: after.directories, links, sizes, pieces } satisfies Manifest));
  await forEach([...pieces.entries()], 2, signal, async ([index, extents]) => {
    const bytes = Buffer.alloc(extents.reduce((sum, { length }) => sum + length, 0));
    await forEach(slicesOf(bytes, extents), 16, signal, async ({ path, offset, slice }) => {
      await using file = await open(join(newData, path), noFollow.read);
      if ((await file.read(slice, 0, slice.length, offset)).bytesRead < slice.length)
        throw new Error(`${path} has shrunk`);
    });
    await write(index + 1, bytes);
  });
}

export async function applyPieces(
  { oldData, newData }: Workspace,
  read: ReadPiece,
  account: OsUser,
  signal: AbortSignal,
): Promise<void> {
  const fetchPiece = async (index: number) => promisify(gunzip)(await read(index), { chunkSize: 2 ** 20 });
  const { directories, links, sizes, pieces } = JSON.parse(String(await fetchPiece(0))) as Manifest;
  const inside = (path: string) => {
    if (isAbsolute(path) || path.split("/").includes(".."))
      throw new Error(`${path} is outside the data directory`);
    return join(newData, path);
  };
  const { files } = await listData(oldData);
  const present = new Set(files);
  const missing = Object.keys(links).find((path) => !present.has(path));
  if (missing !== undefined)
    throw new Error(`it lacks the primary's file ${missing}: run "holdfast reseed" for it`);
  if (sizes) {
    const linked = files.filter((path) => isMainFork(path) && links[relationOf(path)] !== undefined);
    await forEach([...new Set([...Object.keys(sizes), ...linked])], 32, signal, async (path) => {
      const own = present.has(path) ? await measureRelation(join(oldData, path)) : emptyRelation;
      const primary = sizes[path] ?? emptyRelation;
      if (!sizesMatch(own, primary))
        throw new Error(
          `its file ${path} has ${own.bytes} bytes, and the primary's ${primary.bytes}: run "holdfast reseed" for it`,
        );
    });
  }
  for (const path of directories)
    if (isTablespace(path)) await symlink(await readlink(join(oldData, path)), inside(path));
    else await makePrivateDirectory(inside(path), account);
  // pg_upgrade creates the init fork of an unlogged table anew.
  const transferred = new Set(pieces.flat().map(({ path }) => path));
  await forEach(files, 32, signal, async (path) => {
    const relation = relationOf(path);
    const target = links[relation]?.concat(path.slice(relation.length));
    if (target !== undefined && !transferred.has(target)) await link(join(oldData, path), inside(target));
  });
  await forEach([...pieces.entries()], 4, signal, async ([index, extents]) => {
    await forEach(
      slicesOf(await fetchPiece(index + 1), extents),
      8,
      signal,
      async ({ path, offset, length, slice }) => {
        await using file = await open(inside(path), constants.O_WRONLY | constants.O_CREAT, 0o600);
        if ((await file.write(slice, 0, length, offset)).bytesWritten < length)
          throw new Error(`no space for ${path}`);
        if (account.switches) await file.chown(account.uid, account.gid);
      },
    );
  });
}

function slicesOf(bytes: Buffer, extents: readonly Extent[]) {
  let end = 0;
  return extents.map((extent) => {
    end += extent.length;
    return { ...extent, slice: bytes.subarray(end - extent.length, end) };
  });
}

const isTablespace = (path: string) => /^pg_tblspc\/\d+$/.test(path);

/** Parents come first. A tablespace has a directory for each version, and only that of `data` counts. */
async function listData(data: string) {
  const ownVersion = `PG_${majorOf(data)}_`;
  const directories = [""];
  const files: string[] = [];
  for (const directory of directories)
    for (const entry of await readdir(join(data, directory), { withFileTypes: true }))
      if (!isTablespace(directory) || entry.name.startsWith(ownVersion)) {
        const path = join(directory, entry.name);
        if (entry.isFile()) files.push(path);
        else if (entry.isDirectory() || isTablespace(path)) directories.push(path);
      }
  return { directories, files };
}

/** Settles only when no call is running any more. */
async function forEach<T>(
  items: readonly T[],
  atOnce: number,
  signal: AbortSignal,
  act: (item: T) => Promise<void>,
): Promise<void> {
  const queue = items.values();
  const workers = Array.from({ length: atOnce }, async () => {
    for (const item of queue) {
      signal.throwIfAborted();
      await act(item);
    }
  });
  await Promise.allSettled(workers);
  await Promise.all(workers);
}
