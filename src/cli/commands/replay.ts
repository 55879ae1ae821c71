/** `holdfast replay`: run the events that an agent recorded through the state machine again, and compare the commands. */
import { createHash } from "node:crypto";
import { createReadStream } from "node:fs";
import { createInterface } from "node:readline";
import { createGunzip } from "node:zlib";
import type { Command } from "commander";
import {
  decodeEntry,
  emptyReplay,
  type RecordingEntry,
  type Replay,
  type Replayed,
  replayEntry,
} from "../../core/machine/observers/recording.ts";
import { version } from "../../core/model/version.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { print } from "../output/print.ts";

interface Options {
  readonly story?: boolean;
}

const hasher = { digest: (text: string) => createHash("sha256").update(text).digest("hex") };

export function register(program: Command): void {
  program
    .command("replay")
    .description("replay an agent's recording and check that its decisions are reproduced")
    .argument("<file>", "recording of an agent: journal.jsonl in its state directory")
    .option("--story", "print each event that led to commands, with the commands")
    .action(replayFile);
}

async function replayFile(file: string, options: Options): Promise<void> {
  let replay: Replay = emptyReplay;
  let number = 0;
  let torn = "";
  /** Steps before the first state: a rotated file begins in the middle. */
  let headless = 0;
  /** Steps of another version that are skipped because an earlier step had a different result. */
  let skipped = 0;
  let skipping = false;
  const others = new Set<string>();
  try {
    for await (const line of createInterface({ input: linesOf(file) })) {
      number++;
      if (torn !== "") return invalid(torn);
      if (line === "") continue;
      // Lines are missing here: the replay restarts at the next state.
      if (line.startsWith('{"kind":"journal-gap"')) {
        replay = { ...replay, state: null };
        continue;
      }
      const decoded = decodeEntry(line);
      if (decoded.kind === "malformed") {
        // The last line may be half written: the agent was killed in the middle of it.
        torn = `${file}:${number}: ${decoded.because}`;
        continue;
      }
      if (replay.state === null && decoded.entry.kind === "step") {
        headless++;
        continue;
      }
      if (decoded.entry.kind !== "step") skipping = false;
      if (skipping) {
        skipped++;
        continue;
      }
      const result = runEntry(replay, decoded.entry);
      if (result.kind === "malformed") return invalid(`${file}:${number}: ${result.because}`);
      if (result.kind === "foreign") {
        others.add(replay.version);
        skipped++;
        skipping = true;
        continue;
      }
      if (result.kind === "differs") {
        exitWith(exit.failed);
        print(`${file}:${number}: step ${replay.steps + 1} differs: ${result.because}`);
        print(`  event     ${JSON.stringify(result.event)}`);
        for (const command of result.commands) print(`  now       ${JSON.stringify(command)}`);
        return;
      }
      if (options.story && result.event && result.commands.length > 0) {
        print(`${(result.event.at / 1000).toFixed(3).padStart(12)}  ${JSON.stringify(result.event)}`);
        for (const command of result.commands) print(`${"".padStart(14)}-> ${JSON.stringify(command)}`);
      }
      replay = result.replay;
    }
  } catch (error) {
    return invalid(`cannot read ${file}: ${(error as Error).message}`);
  }
  if (replay.state === null)
    return invalid(
      headless === 0
        ? `${file} is empty: check that it is a recording`
        : `${file} contains no state to start from: replay the file before it, or a later one`,
    );
  if (headless > 0) print(`skipped ${headless} steps before the first recorded state`);
  print(
    `${replay.steps} steps gave the same commands${torn === "" ? "" : `; the last line is incomplete (${torn})`}`,
  );
  if (skipped === 0) return;
  exitWith(exit.unknown);
  const by = [...others].join(" and ");
  print(
    `skipped ${skipped} steps that version ${by} recorded: this version (${version}) decides differently, which is not a bug; replay them with ${by}`,
  );
}

/** `foreign`: another version recorded it, and decided otherwise, or knows events and states that this one does not. */
function runEntry(replay: Replay, entry: RecordingEntry): Replayed | { readonly kind: "foreign" } {
  const isForeign = replay.version !== version && entry.kind === "step" && replay.state !== null;
  try {
    const result = replayEntry(replay, entry, hasher);
    return isForeign && result.kind === "differs" ? { kind: "foreign" } : result;
  } catch (error) {
    if (isForeign) return { kind: "foreign" };
    throw error;
  }
}

/** Rotated journals are compressed. */
function linesOf(file: string): NodeJS.ReadableStream {
  const bytes = createReadStream(file);
  if (!file.endsWith(".gz")) return bytes;
  const text = createGunzip();
  bytes.on("error", (error) => text.destroy(error));
  return bytes.pipe(text);
}

const invalid = (message: string) => reportError(message, exit.invalid);
