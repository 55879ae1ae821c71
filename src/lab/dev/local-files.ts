/** Finds the files that a service writes to its own directory. All regions share it here, but on real hosts each has its own. */
import { type Dirent, fstatSync, readdirSync, statSync } from "node:fs";
import { dirname, join, matchesGlob, relative, resolve } from "node:path";
import type { Visit } from "./traffic.ts";

export interface WrittenFile {
  /** Relative to the service's directory. */
  readonly path: string;
  /** By the wall clock. */
  readonly at: number;
}

/** Logs, caches, dependencies, and what only a running process needs. */
const ignoredNames =
  /^(node_modules|vendor|target|dist|build|out|coverage|__pycache__|log|logs|tmp|cache|venv)$|^\.|\.(log|out|pyc|pid|lock|map|tmp)$/;
const filesMax = 20_000;
const namesMax = 200;
/** A shorter name, such as `index.html`, could be in a row by chance. */
const nameCharsMin = 12;
/** The kernel dates files by a clock that lags by up to a tick. */
const tickMs = 10;

/** `ignored` has the paths and globs of `--ignore-files`. */
export function filesWrittenSince(
  directory: string,
  since: number,
  ignored: readonly string[] = [],
): readonly WrittenFile[] {
  const patterns = ignored.map((pattern) => relative(directory, resolve(directory, pattern)) || "*");
  const ownOutput = [1, 2].map((descriptor) => fstatSync(descriptor));
  const found: WrittenFile[] = [];
  let seen = 0;
  const walk = (parent: string) => {
    let entries: readonly Dirent[] = [];
    try {
      entries = readdirSync(join(directory, parent), { withFileTypes: true });
    } catch {
      // The directory belongs to another user.
    }
    for (const entry of entries) {
      const path = join(parent, entry.name);
      if (ignoredNames.test(entry.name) || patterns.some((pattern) => matchesGlob(path, pattern))) continue;
      if (filesMax < ++seen) return;
      if (entry.isDirectory()) walk(path);
      const stats = entry.isFile() ? statSync(join(directory, path), { throwIfNoEntry: false }) : undefined;
      if (!stats || ownOutput.some(({ dev, ino }) => dev === stats.dev && ino === stats.ino)) continue;
      if (since < stats.mtimeMs) found.push({ path, at: stats.mtimeMs });
    }
  };
  walk("");
  return found;
}

/** A regular expression of PostgreSQL that finds the names of a sample of the files in rows, or null if none has a distinctive name. */
export function namesPattern(files: readonly WrittenFile[]): string | null {
  const groups = [...byDirectory(files)];
  const names = groups
    .flatMap((group) =>
      group.slice(0, Math.ceil(namesMax / groups.length)).flatMap((file) => nameOf(file) ?? []),
    )
    .slice(0, namesMax);
  return names.length === 0
    ? null
    : names.map((name) => name.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&")).join("|");
}

export interface FileObservations {
  readonly written: readonly WrittenFile[];
  /** The names that `namesPattern` has found in rows. */
  readonly referenced: ReadonlySet<string>;
  /** Added to the time of a visit, this gives the wall clock's. */
  readonly clockOffsetMs: number;
}

/**
 * One finding for each directory. Only evidence fails the drill: if rows refer to the files, they are user data. Other files may be a cache,
 * and get a note. `lostRegion` is null if the fault loses none.
 */
export function fileFindings(
  { written, referenced, clockOffsetMs }: FileObservations,
  lostRegion: string | null,
  visitsBeforeFault: readonly Visit[],
): readonly { kind: "good" | "note" | "hurt"; route: null; text: string }[] {
  if (written.length === 0) {
    const text =
      "the service wrote no files in its directory, apart from logs, caches and --ignore-files. Other directories and queues were not checked";
    return [{ kind: "good", route: null, text }];
  }
  const served = visitsBeforeFault.filter(({ region }) => region === lostRegion);
  return [...byDirectory(written)].map((files) => {
    const place = placeOf(files);
    const isReferenced = files.some((file) => referenced.has(nameOf(file) ?? ""));
    const lost = files.filter((file) =>
      served.some(
        ({ at, ms }) => at - tickMs <= file.at - clockOffsetMs && file.at - clockOffsetMs <= at + ms,
      ),
    );
    const what = files.length === 1 ? `the file ${files[0]?.path}` : `${files.length} files in ${place}`;
    const loss =
      lostRegion !== null && 0 < lost.length
        ? `about ${lost.length} would be lost with ${lostRegion}`
        : "a lost region takes its files with it";
    return {
      kind: isReferenced && lostRegion !== null ? "hurt" : "note",
      route: null,
      text: `the service wrote ${what}${isReferenced ? ", which rows of the database refer to" : ""}. On real hosts each region has only its own, so ${loss}. Keep what users need in the database, a bucket or a directory that follows the primary (docs/guide/whole-application.md). If these files are replicated or disposable, add --ignore-files ${files.length === 1 || place === "./" ? "PATH" : place}`,
    };
  });
}

/** Groups by the first directory of the path, because stores spread their files over many below it. */
function byDirectory(files: readonly WrittenFile[]): Iterable<readonly WrittenFile[]> {
  return Map.groupBy(files, ({ path }) => dirname(path).split("/")[0]).values();
}

/** The deepest directory that has all of the files. */
function placeOf(files: readonly WrittenFile[]): string {
  let place = dirname(files[0]?.path ?? "");
  while (place !== "." && !files.every(({ path }) => path.startsWith(`${place}/`))) place = dirname(place);
  return `${place}/`;
}

/** The shortest end of the path that is distinctive: `media/avatars/7.png` becomes `avatars/7.png`. */
function nameOf({ path }: WrittenFile): string | undefined {
  const parts = path.split("/");
  return parts.map((_, at) => parts.slice(at).join("/")).findLast((name) => nameCharsMin <= name.length);
}
