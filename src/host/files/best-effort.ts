/** Reads of files that may vanish or be forbidden at any moment, such as those in /proc. Every error yields an empty result. */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";

function orElse<T>(fallback: T, read: () => T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}

export const textIn = (path: string): string => orElse("", () => readFileSync(path, "utf8"));

/** The caller vouches for its type. */
export const jsonIn = <T>(path: string): T | null => orElse(null, () => JSON.parse(textIn(path)) as T);

export const namesIn = (directory: string): readonly string[] => orElse([], () => readdirSync(directory));

export const linkOf = (path: string): string => orElse("", () => readlinkSync(path));

export const commandLineOf = (pid: number | string): readonly string[] =>
  textIn(`/proc/${pid}/cmdline`).split("\0");
