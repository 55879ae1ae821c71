/** Tells a missing file from one that cannot be read, for code that deletes, overwrites or omits what is absent. */

/** A rejection handler that returns `fallback` if the file does not exist, and throws any other error. */
export function ifMissing<T>(fallback: T): (error: unknown) => T {
  return (error) => {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return fallback;
    throw error;
  };
}
