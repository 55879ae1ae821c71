/** What the runner can tell from the text of a test file and of the test modules that it imports. */
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

/** What a process has once, what takes time, and what starts or measures something. */
const ownProcess =
  /child_process|worker_threads|node:(net|http|dgram)|\bspawn|\bmock\b|\bprocess\.(?!execPath)|\bperformance\.|globalThis|\b(before|after)(Each)?\(|\blisten\(|createServer|\bfetch\(|setTimeout|\bsleep\b|\bpause\(|HOLDFAST_/;

/** Whether the file only computes. Such files run in one process, which loads what they share once. */
export function onlyComputes(root: string, file: string): boolean {
  // The files of a job are all thorough, or none is.
  return !mentions(root, file, ownProcess, new Set(["test/thorough.ts"]));
}

export function mentions(root: string, file: string, pattern: RegExp, seen = new Set<string>()): boolean {
  if (seen.has(file)) return false;
  seen.add(file);
  const path = join(root, file);
  const text = existsSync(path) ? readFileSync(path, "utf8") : "";
  if (pattern.test(text)) return true;
  return [...text.matchAll(/"(\.{1,2}\/[^"]+\.ts)"/g)]
    .map(([, to = ""]) => join(dirname(file), to))
    .some((to) => to.startsWith("test/") && mentions(root, to, pattern, seen));
}
