/** The Holdfast version, which `--version` prints and each process reports. It must match package.json. */
export const version = "0.10.0";

/** The only earlier release that may run beside this one. */
export const previousRelease = "0.9.0";

/** What a process reports about itself: its version, and the names that `formats.ts` explains. */
export interface VersionInfo {
  readonly version: string;
  readonly reads: readonly string[];
  /** Edges only: changed topology fields that take effect at the next restart. */
  readonly awaits?: readonly string[];
  /** Edges with a gate only: their longest recent stall (SHORT-4). */
  readonly stalledMs?: number | undefined;
  /** Edges only: the expiry time of each client-facing certificate, by file. */
  readonly certificates?: Readonly<Record<string, number>>;
}

/** Assumed for a process, record or journal that states no version. */
export const firstVersion = "0.1.0";

/** Compares major, minor and patch. A prerelease counts as its release. */
export function isOlder(a: string, b: string): boolean {
  if (a === b) return false;
  const [left = [], right = []] = [a, b].map((text) =>
    text.split(".", 3).map((part) => Number.parseInt(part, 10)),
  );
  const at = left.findIndex((part, index) => part !== right[index]);
  return (left[at] ?? 0) < (right[at] ?? 0);
}

export function newest(versions: readonly string[]): string {
  return versions.reduce((best, each) => (isOlder(best, each) ? each : best), firstVersion);
}

/** `versions` must not be empty. */
export function oldest(versions: readonly string[]): string {
  return versions.reduce((best, each) => (isOlder(each, best) ? each : best));
}
