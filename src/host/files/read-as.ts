/** Parses and validates JSON that another process wrote. */

/** Returns null if the text is corrupt, or has another version's format. */
export function readAs<T>(schema: { parse(value: unknown): unknown }, text: string): T | null {
  try {
    return schema.parse(JSON.parse(text)) as T;
  } catch {
    return null;
  }
}
