/**
 * Gives an instance private copies of directories that it locks, such as a development server's `.next`. The
 * code stays shared.
 */
import { type Dirent, mkdirSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { tryTool } from "../net/tool.ts";

const isLock = /^(\.?lock|.+\.(lock|pid))$/i;
const leftOut = /^(node_modules|\.git|vendor|target|venv|\.venv)$/;
const depthMax = 3;
const seenMax = 10_000;

/** Lists the subdirectories that contain a lock file modified after `since`. */
export function lockedDirectories(folder: string, since: number): readonly string[] {
  let seen = 0;
  const hasLock = (path: string, depth: number): boolean => {
    const entries: readonly Dirent[] = tryRead(path);
    return entries.some((entry) => {
      const at = join(path, entry.name);
      if (seenMax < ++seen) return false;
      if (entry.isDirectory()) return depth < depthMax && !leftOut.test(entry.name) && hasLock(at, depth + 1);
      return isLock.test(entry.name) && since < (statSync(at, { throwIfNoEntry: false })?.mtimeMs ?? 0);
    });
  };
  return tryRead(folder)
    .filter((entry) => entry.isDirectory() && !leftOut.test(entry.name))
    .filter((entry) => hasLock(join(folder, entry.name), 1))
    .map(({ name }) => name);
}

function tryRead(path: string): readonly Dirent[] {
  try {
    return readdirSync(path, { withFileTypes: true });
  } catch {
    // The directory was removed, or belongs to another user.
    return [];
  }
}

/**
 * Returns a command prefix that mounts empty directories from `storageDir` over `names`. Returns null if
 * mount namespaces are unavailable.
 */
export function privateDirectories(
  folder: string,
  names: readonly string[],
  place: string,
): readonly string[] | null {
  const [uid = 0, gid = 0] = [process.geteuid?.(), process.getegid?.()];
  const isRoot = uid === 0;
  const apart = ["unshare", "--mount", ...(isRoot ? [] : ["--user", "--map-root-user"])];
  const again = isRoot ? "" : `unshare --user --map-user=${uid} --map-group=${gid} `;
  const pairs = names.flatMap((name) => {
    const own = join(place, name);
    mkdirSync(own, { recursive: true });
    return [own, join(folder, name)];
  });
  const mount = `while [ "$1" != -- ]; do mount --bind "$1" "$2" || exit 1; shift 2; done; shift; cd "$PWD" && exec ${again}"$@"`;
  const prefix = [...apart, "sh", "-c", mount, "sh", ...pairs, "--"];
  const [tool = "", ...args] = prefix;
  return tryTool(tool, [...args, "true"]).kind === "failed" ? null : prefix;
}
