/** Of the product: what `--version` prints, and what each process says of itself. The same as in package.json. */
export const version = "0.5.0";

/** What a process says of itself: its version, and which forms it reads beyond those of 0.1.0 (`formats.ts`). */
export interface Speaks {
  readonly version: string;
  readonly reads: readonly string[];
  /** Of an edge: fields of the topology that have changed since it started, and that it reads only then. Absent: none. */
  readonly awaits?: readonly string[];
  /** Of an edge: file of each certificate for clients -> when it ends, since 1970. Absent: it has none. */
  readonly certificates?: Readonly<Record<string, number>>;
}

/** Of a process, a record or a journal that names none. */
export const firstVersion = "0.1.0";

/** Compares major, minor and patch. A prerelease counts as its release. */
export function isOlder(a: string, b: string): boolean {
  const release = (text: string) => text.replace(/[+-].*/, "");
  return release(a).localeCompare(release(b), "en", { numeric: true }) < 0;
}

export function newest(versions: readonly string[]): string {
  return versions.reduce((best, each) => (isOlder(best, each) ? each : best), firstVersion);
}
