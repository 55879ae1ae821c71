/** Reads state that its owner can rebuild, so that a damaged file stops nothing. */
import { makeId } from "../random.ts";
import { readFileIfAny } from "./atomic-file.ts";
import { moveSync } from "./durable.ts";
import { jsonIfAny } from "./json.ts";

/**
 * Returns the JSON object in a file, or null if the file is missing or damaged. A damaged one is set aside, together with all of
 * `whole` if the file describes that directory. The caller vouches for the type.
 */
export function readRebuildable<T>(path: string, report: (text: string) => void, whole = path): T | null {
  const text = readFileIfAny(path);
  if (text === null) return null;
  const value = jsonIfAny(text);
  if (typeof value === "object" && value !== null) return value as T;
  const aside = `${whole}.damaged-${makeId()}`;
  moveSync(whole, aside);
  report(`${path} is damaged, so Holdfast rebuilds it; the old state is in ${aside}`);
  return null;
}
