/**
 * Records the events of an agent line by line, so that the machine can replay any moment of production.
 *
 * A recording is JSON lines:
 *
 *     {"kind":"start","schema":1,"version":"0.3.0","options":{self, boot, ...}}   as given to `initialState`
 *     {"kind":"state","schema":1,"version":"0.3.0","state":{...}}                 a snapshot of a running agent
 *     {"kind":"step","event":{...},"commands":3,"digest":"9f3c..."}               one for each `transition`
 *
 * A recording begins with `start` or `state`. Each further `start` or `state` begins a new part, after a restart or at the head of a
 * rotated file; since the file begins with `state`, older files may be deleted. `digest` is that of the canonical JSON of the commands, so
 * equal digests mean equal commands. Numbers that JSON lacks are written as {"$number":"-Infinity"}.
 *
 * `version` is that of the product; 0.1.0 did not write it. A recording replays only with the version that wrote it.
 *
 * - Entries are in the order of the transitions, without gaps. `state` is the state after the step before it.
 * - Recording does not affect the agent. If it cannot write an entry, it continues later with a new `state`.
 */
import { firstVersion, version } from "../../model/version.ts";
import { canonicalJson } from "../../traffic/canonical.ts";
import type { Command } from "../command.ts";
import type { Hasher } from "../context.ts";
import type { AgentEvent } from "../event.ts";
import { transition } from "../machine.ts";
import { type AgentState, initialState } from "../state.ts";

export type StartOptions = Parameters<typeof initialState>[0];

export type RecordingEntry =
  | {
      readonly kind: "start";
      readonly schema: 1;
      readonly version?: string;
      readonly options: StartOptions;
    }
  | { readonly kind: "state"; readonly schema: 1; readonly version?: string; readonly state: AgentState }
  | {
      readonly kind: "step";
      readonly event: AgentEvent;
      /** The number of commands, for error messages. */
      readonly commands: number;
      readonly digest: string;
    };

export function startEntry(options: StartOptions): RecordingEntry {
  return { kind: "start", schema: 1, version, options };
}

export function stateEntry(state: AgentState): RecordingEntry {
  return { kind: "state", schema: 1, version, state };
}

export function stepEntry(event: AgentEvent, commands: readonly Command[], hasher: Hasher): RecordingEntry {
  return { kind: "step", event, commands: commands.length, digest: commandsDigest(commands, hasher) };
}

/** Encodes an entry as one line, without the newline. */
export function encodeEntry(entry: RecordingEntry): string {
  if (entry.kind === "step" && entry.event.kind === "record-changed") return JSON.stringify(entry);
  if (entry.kind !== "state") return textOf(entry);
  const { state, ...head } = entry;
  const { routing, ...rest } = state;
  const encoded = textOfFields(rest, { routing: textOfFields(routing) });
  return textOfFields(head, { state: encoded });
}

/**
 * Fields that were parsed from JSON, and so contain no infinities. With thousands of services they are most of a state, and
 * searching them would block the agent ten times as long.
 */
const plainFields: ReadonlySet<string> = new Set([
  "topology",
  "signed",
  "levels",
  "drains",
  "healthByTarget",
]);

/** `encoded` holds fields that are already encoded; they come last. */
function textOfFields(fields: object, encoded: Readonly<Record<string, string>> = {}): string {
  const texts = Object.entries(fields).flatMap(([key, value]: [string, unknown]) => {
    if (value === undefined) return [];
    return [[key, plainFields.has(key) ? JSON.stringify(value) : textOf(value)] as const];
  });
  const all = [...texts, ...Object.entries(encoded)];
  return `{${all.map(([key, text]) => `${JSON.stringify(key)}:${text}`).join(",")}}`;
}

function isPlainJson(value: unknown): boolean {
  if (typeof value === "number") return Number.isFinite(value);
  return typeof value !== "object" || value === null || Object.values(value).every(isPlainJson);
}

function textOf(value: unknown): string {
  // A replacer costs more than this search.
  if (isPlainJson(value)) return JSON.stringify(value);
  return JSON.stringify(value, (_key, part: unknown) =>
    typeof part === "number" && !Number.isFinite(part) ? { $number: String(part) } : part,
  );
}

export type Decoded =
  | { readonly kind: "entry"; readonly entry: RecordingEntry }
  | { readonly kind: "malformed"; readonly because: string };

export function decodeEntry(line: string): Decoded {
  let value: unknown;
  try {
    value = JSON.parse(line, (_key, part: unknown) =>
      part !== null && typeof part === "object" && "$number" in part ? Number(part.$number) : part,
    );
  } catch (error) {
    return { kind: "malformed", because: (error as Error).message };
  }
  const entry = value as Partial<RecordingEntry> | null;
  const complete =
    (entry?.kind === "start" && entry.schema === 1 && entry.options !== undefined) ||
    (entry?.kind === "state" && entry.schema === 1 && entry.state !== undefined) ||
    (entry?.kind === "step" && entry.event !== undefined && typeof entry.digest === "string");
  if (!complete)
    return { kind: "malformed", because: "the line is not a start, state or step record of schema 1" };
  return { kind: "entry", entry: entry as RecordingEntry };
}

/** Progress of a replay: the current state, and the number of steps with the same result. */
export interface Replay {
  readonly state: AgentState | null;
  readonly steps: number;
  /** Version that wrote the current part. */
  readonly version: string;
}

export const emptyReplay: Replay = { state: null, steps: 0, version: firstVersion };

export type Replayed =
  | {
      readonly kind: "same";
      readonly replay: Replay;
      readonly event: AgentEvent | null;
      readonly commands: readonly Command[];
    }
  | {
      readonly kind: "differs";
      readonly event: AgentEvent;
      readonly commands: readonly Command[];
      /** Digest and number of the recorded commands. */
      readonly recorded: { readonly commands: number; readonly digest: string };
      readonly because: string;
    }
  | { readonly kind: "malformed"; readonly because: string };

/** Replays the next entry, and compares the commands of the machine with the recorded ones. */
export function replayEntry(replay: Replay, entry: RecordingEntry, hasher: Hasher): Replayed {
  if (entry.kind !== "step") {
    const state = entry.kind === "start" ? initialState(entry.options) : entry.state;
    const { version: writtenBy = firstVersion } = entry;
    return { kind: "same", replay: { ...replay, state, version: writtenBy }, event: null, commands: [] };
  }
  if (replay.state === null)
    return { kind: "malformed", because: "a recording begins with a start or a state, not with a step" };
  const { state, commands } = transition(replay.state, entry.event, hasher);
  const digest = commandsDigest(commands, hasher);
  if (digest !== entry.digest)
    return {
      kind: "differs",
      event: entry.event,
      commands,
      recorded: { commands: entry.commands, digest: entry.digest },
      because: `the replay gives ${commands.length} command(s) with digest ${digest.slice(0, 12)}, but the recording has ${entry.commands} with ${entry.digest.slice(0, 12)}`,
    };
  return {
    kind: "same",
    replay: { ...replay, state, steps: replay.steps + 1 },
    event: entry.event,
    commands,
  };
}

function commandsDigest(commands: readonly Command[], hasher: Hasher): string {
  return commands.length === 0 ? "none" : hasher.digest(canonicalJson(commands));
}
