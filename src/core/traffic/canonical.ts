/**
 * Canonical JSON: every value has exactly one text, so that digests and signatures agree everywhere.
 *
 * If the fields of a value are already sorted, this needs only a check and one call of `JSON.stringify`. So the publisher of a table
 * sorts it once, and its many readers get the canonical text without sorting.
 */
import { invariant } from "../model/primitives/invariant.ts";

/**
 * JSON with keys in the order of their UTF-16 code units and no white space, as in RFC 8785.
 * Keys whose value is `undefined` are left out. Only finite numbers: `NaN` would come back as `null`.
 */
export function canonicalJson(value: unknown): string {
  return serialize(value, 0);
}

/** Depth down to which parts are checked separately, since a sorted table may be inside an unsorted command. */
const partsDepth = 4;

function serialize(value: unknown, depth: number): string {
  return depth <= partsDepth && isCanonical(value) ? JSON.stringify(value) : sortedJson(value, depth);
}

/**
 * Sorts the fields of a value at every depth, and removes `undefined` ones. (JavaScript orders names that are whole numbers in its own way;
 * `canonicalJson` handles them correctly too.)
 */
export function inCanonicalOrder<T>(value: T): T {
  if (Array.isArray(value)) return value.map(inCanonicalOrder) as T;
  if (typeof value !== "object" || value === null) return value;
  const entries = Object.entries(value).filter(([, field]) => field !== undefined);
  // An assignment would treat the name `__proto__` specially.
  return Object.fromEntries(
    entries.sort(([a], [b]) => (a < b ? -1 : 1)).map(([key, field]) => [key, inCanonicalOrder(field)]),
  ) as T;
}

/** Whether both have the same canonical JSON, without writing it. */
export function isSameJson(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return false;
  if (Array.isArray(a) || Array.isArray(b))
    return (
      Array.isArray(a) &&
      Array.isArray(b) &&
      a.length === b.length &&
      a.every((item, index) => isSameJson(item, b[index]))
    );
  const left = a as Readonly<Record<string, unknown>>;
  const right = b as Readonly<Record<string, unknown>>;
  const has = (record: typeof left, key: string) => Object.hasOwn(record, key) && record[key] !== undefined;
  return (
    Object.keys(left).every(
      (key) => !has(left, key) || (has(right, key) && isSameJson(left[key], right[key])),
    ) && Object.keys(right).every((key) => !has(right, key) || has(left, key))
  );
}

/** Whether a value is sorted, and has nothing that `JSON.stringify` would write differently. */
function isCanonical(value: unknown): boolean {
  if (value === null || typeof value === "boolean" || typeof value === "string") return true;
  if (typeof value === "number") return Number.isFinite(value);
  if (Array.isArray(value)) return value.every(isCanonical);
  if (typeof value !== "object") return false;
  const record = value as Readonly<Record<string, unknown>>;
  let previousKey = "";
  for (const key of Object.keys(record)) {
    if (key < previousKey) return false;
    previousKey = key;
    const field = record[key];
    if (field !== undefined && !isCanonical(field)) return false;
  }
  return true;
}

function sortedJson(value: unknown, depth: number): string {
  if (value === null || typeof value === "boolean" || typeof value === "string") return JSON.stringify(value);
  if (typeof value === "number") {
    invariant(Number.isFinite(value), `no canonical JSON for the number ${value}`);
    return JSON.stringify(value);
  }
  if (Array.isArray(value)) return `[${value.map((item) => serialize(item, depth + 1)).join(",")}]`;
  invariant(typeof value === "object", `no canonical JSON for a ${typeof value}`);
  const record = value as Readonly<Record<string, unknown>>;
  let text = "";
  for (const key of Object.keys(record).sort()) {
    const field = record[key];
    if (field !== undefined)
      text += `${text === "" ? "" : ","}${JSON.stringify(key)}:${serialize(field, depth + 1)}`;
  }
  return `{${text}}`;
}
