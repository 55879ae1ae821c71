/** Which files each test command runs. A file's folder is its tier: test/integration/, test/full/, or else the fast tier. */
import { globSync, readFileSync, writeFileSync } from "node:fs";

export const tiers = ["fast", "integration", "full"] as const;
export type Tier = (typeof tiers)[number];

export interface Selection {
  readonly files: readonly string[];
  /** Every PostgreSQL version and all seeds of the simulator; otherwise one version and fewer seeds. */
  readonly isThorough: boolean;
}

export function tierOf(file: string): Tier {
  return tiers.find((tier) => file.startsWith(`test/${tier}/`)) ?? "fast";
}

export function testFiles(root: string): readonly string[] {
  return globSync("test/**/*.test.ts", { cwd: root })
    .map((file) => file.replaceAll("\\", "/"))
    .sort();
}

/** The full tier includes the others. `words` keep the paths that contain one of them; without a tier they search all tiers. */
export function select(root: string, tier: Tier | null, words: readonly string[]): Selection {
  const wanted = tier ?? (words.length === 0 ? "fast" : "full");
  const files = testFiles(root)
    .filter((file) => wanted === "full" || tierOf(file) === wanted)
    .filter((file) => words.length === 0 || words.some((word) => file.includes(word)));
  return { files, isThorough: tier === "full" };
}

/**
 * What shards divide: the files of test/full/, and files that do more when they are run thoroughly. Not the kubelet and lifecycle
 * tests, which take longer than a shard and need parts that CI does not install.
 */
export function remainder(root: string): readonly string[] {
  const doesMore = /(\bof \(?|const \w+ = )await installations\(\)|\/thorough\.ts"/;
  return testFiles(root)
    .filter((file) => !/^test\/full\/(kubernetes|lifecycle)\//.test(file))
    .filter((file) => tierOf(file) === "full" || doesMore.test(readFileSync(`${root}/${file}`, "utf8")));
}

/** Splits files into `count` shards of about the same duration: the longest file goes to the shortest shard. */
export function shardsOf(files: readonly string[], count: number): readonly (readonly string[])[] {
  const shards = Array.from({ length: count }, () => ({ seconds: 0, files: [] as string[] }));
  for (const file of files.toSorted((a, b) => secondsOf(b) - secondsOf(a))) {
    const shortest = shards.reduce((best, shard) => (shard.seconds < best.seconds ? shard : best));
    shortest.seconds += secondsOf(file);
    shortest.files.push(file);
  }
  return shards.map((shard) => shard.files.sort());
}

const durationsFile = new URL("durations.json", import.meta.url);
const durations = JSON.parse(readFileSync(durationsFile, "utf8")) as Readonly<Record<string, number>>;

/** For files that were never timed, or are too short to be listed. */
const defaultSeconds: Readonly<Record<Tier, number>> = { fast: 2, integration: 5, full: 15 };

export function isTimed(file: string): boolean {
  return file in durations;
}

export function secondsOf(file: string): number {
  return durations[file] ?? defaultSeconds[tierOf(file)];
}

/** Records measured durations in seconds, and forgets files that no longer exist. */
export function saveDurations(root: string, measured: ReadonlyMap<string, number>): void {
  const kept = testFiles(root).flatMap((file) => {
    const seconds = measured.get(file) ?? durations[file];
    if (seconds === undefined || (seconds < 2 && tierOf(file) === "fast")) return [];
    return [[file, Math.ceil(seconds)] as const];
  });
  writeFileSync(durationsFile, `${JSON.stringify(Object.fromEntries(kept), null, 2)}\n`);
}
