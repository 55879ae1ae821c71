/** Command line of the fencer, which keeps it small. */
import { programFile } from "../../host/program-file.ts";

const main = programFile("src/fencer/main.ts");

/** Arguments for `process.execPath`. */
export function fencerArguments(configFile: string): readonly string[] {
  return [...fencerFlags, main, "--config", configFile];
}

/** A keepalive produces 2 KB of garbage, so the smallest young generation is enough, without threads to collect it. */
const fencerFlags: readonly string[] = [
  "--max-old-space-size=32",
  "--max-semi-space-size=1",
  "--v8-pool-size=1",
];
