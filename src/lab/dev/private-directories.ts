/**
 * Gives an instance private copies of directories that it locks, such as a development server's `.next`. The
 * code stays shared.
 */
import { type Dirent, mkdirSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { tryTool } from "../net/tool.ts";

const lockFilePattern = /^(\.?lock|.+\.(lock|pid))$/i;
const ignoredNames = /^(node_modules|\.git|vendor|target|venv|\.venv)$/;
const depthMax = 3;
const seenMax = 10_000;

/** Lists the subdirectories that contain a lock file modified after `since`. */
export function lockedDirectories(directory: string, since: number): readonly string[] {
  let seen = 0;
  const hasLock = (path: string, depth: number): boolean => {
    const entries: readonly Dirent[] = tryRead(path);
    return entries.some((entry) => {
      const at = join(path, entry.name);
      if (seenMax < ++seen) return false;
      if (entry.isDirectory())
        return depth < depthMax && !ignoredNames.test(entry.name) && hasLock(at, depth + 1);
      return (
        lockFilePattern.test(entry.name) && since < (statSync(at, { throwIfNoEntry: false })?.mtimeMs ?? 0)
      );
    });
  };
  return tryRead(directory)
    .filter((entry) => entry.isDirectory() && !ignoredNames.test(entry.name))
    .filter((entry) => hasLock(join(directory, entry.name), 1))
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
  directory: string,
  names: readonly string[],
  storageDir: string,
): readonly string[] | null {
  const [uid = 0, gid = 0] = [process.geteuid?.(), process.getegid?.()];
  const isRoot = uid === 0;
  const unshare = ["unshare", "--mount", ...(isRoot ? [] : ["--user", "--map-root-user"])];
  const restoreUser = isRoot ? "" : `unshare --user --map-user=${uid} --map-group=${gid} `;
  const pairs = names.flatMap((name) => {
    const own = join(storageDir, name);
    mkdirSync(own, { recursive: true });
    return [own, join(directory, name)];
  });
  const mount = `while [ "$1" != -- ]; do mount --bind "$1" "$2" || exit 1; shift 2; done; shift; cd "$PWD" && exec ${restoreUser}"$@"`;
  const prefix = [...unshare, "sh", "-c", mount, "sh", ...pairs, "--"];
  const [tool = "", ...args] = prefix;
  return tryTool(tool, [...args, "true"]).kind === "failed" ? null : prefix;
}
