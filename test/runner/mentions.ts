/** What the runner can tell from the text of a test file and of the test modules that it imports. */
import { dirname, join } from "node:path";
import { textIn } from "../../src/host/files/best-effort.ts";

/** State that the tests of a process would share: its environment, globals, built-in modules, timers and resource usage. */
const processState =
  /\bprocess\.(env(\.\w+|\[.+\]) = |chdir|umask|exitCode|cpuUsage|memoryUsage)|globalThis|syncBuiltinESMExports|mock\.timers|@own-process/;

export function needsOwnProcess(root: string, file: string): boolean {
  return processState.test(textIn(join(root, file)));
}

export function mentions(root: string, file: string, pattern: RegExp, seen = new Set<string>()): boolean {
  if (seen.has(file)) return false;
  seen.add(file);
  if (pattern.test(textIn(join(root, file)))) return true;
  return relativePathsIn(root, file).some(
    (to) => to.startsWith("test/") && mentions(root, to, pattern, seen),
  );
}

/** The TypeScript files that `file` imports or starts, relative to `root`. */
export function relativePathsIn(root: string, file: string): readonly string[] {
  const paths = textIn(join(root, file)).matchAll(/"(\.{1,2}\/[^"]+\.ts)"/g);
  return [...paths].map(([, to = ""]) => join(dirname(file), to));
}
