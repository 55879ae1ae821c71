/** The fencer's configuration, a JSON file. It is checked by hand: a schema library would double the fencer's memory. */
import { readFileSync } from "node:fs";
import { isAbsolute, join } from "node:path";
import { HoldfastError } from "../core/model/error-code.ts";
import type { MemberName } from "../core/model/id.ts";
import type { SpanMs } from "../core/model/time.ts";

export interface FencerConfig {
  readonly member: MemberName;
  /** The region, topology and data store appear only in the log. They are empty if an older agent wrote the file. */
  readonly region: string;
  readonly topology: string;
  readonly dataStore: string;
  /** Absolute path of the member's data directory. */
  readonly dataDir: string;
  /** Default: `postmaster.pid` in the data directory. */
  readonly pidFile: string;
  /** Unix socket to listen on; at most 103 bytes (limit of macOS; Linux: 107). Only this user can access its directory. */
  readonly socket: string;
  /** Persists the deadline across restarts of the fencer. */
  readonly stateFile: string;
  /**
   * How long the member may run without a keepalive after the fencer started with an unreadable state file. A longer grace gives the
   * agent more time to reconnect; a shorter one kills a primary without a lease sooner. The default and the upper limit are one lease.
   */
  readonly graceMs: SpanMs;
  /** Furthest allowed deadline. Default: 15 s, the lease of the longest profile. */
  readonly aheadMaxMs: SpanMs;
}

export interface FencerFile {
  /** The members to guard. The list is never empty. */
  readonly members: readonly FencerConfig[];
  /** Linux watchdog device, such as `/dev/watchdog`, or null if there is none. */
  readonly watchdog: string | null;
}

/** Reads a file with one member's fields at the top level, or with a list in `members`. */
export function readFencerFile(path: string): FencerFile {
  let fields: Record<string, unknown>;
  try {
    fields = JSON.parse(readFileSync(path, "utf8")) as Record<string, unknown>;
  } catch (error) {
    throw invalid(`cannot read the fencer's configuration ${path}: ${(error as Error).message}`);
  }
  const list = fields.members ?? [fields];
  if (!Array.isArray(list) || list.length === 0 || !list.every(isObject))
    throw invalid(`"members" must be a list of members, but is ${JSON.stringify(fields.members)}`);
  return {
    members: list.map(readMember),
    watchdog:
      fields.watchdog === undefined || fields.watchdog === null ? null : readAbsolutePath(fields, "watchdog"),
  };
}

function readMember(fields: Record<string, unknown>): FencerConfig {
  const dataDir = readAbsolutePath(fields, "dataDir");
  return {
    member: readText(fields, "member"),
    region: readOptionalText(fields, "region"),
    topology: readOptionalText(fields, "topology"),
    dataStore: readOptionalText(fields, "dataStore"),
    dataDir,
    pidFile:
      fields.pidFile === undefined ? join(dataDir, "postmaster.pid") : readAbsolutePath(fields, "pidFile"),
    socket: socketPath(fields),
    stateFile: readAbsolutePath(fields, "stateFile"),
    graceMs: readDuration(fields, "graceMs", 5_000),
    aheadMaxMs: readDuration(fields, "aheadMaxMs", 15_000),
  };
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function readText(fields: Record<string, unknown>, name: string): string {
  const value = fields[name];
  if (typeof value !== "string" || value === "")
    throw invalid(`"${name}" must be a string, but is ${JSON.stringify(value)}`);
  return value;
}

function readOptionalText(fields: Record<string, unknown>, field: string): string {
  return fields[field] === undefined ? "" : readText(fields, field);
}

function readAbsolutePath(fields: Record<string, unknown>, name: string): string {
  const value = readText(fields, name);
  if (!isAbsolute(value)) throw invalid(`"${name}" must be an absolute path, but is ${value}`);
  return value;
}

function socketPath(fields: Record<string, unknown>): string {
  const value = readAbsolutePath(fields, "socket");
  const bytes = Buffer.byteLength(value);
  if (103 < bytes) throw invalid(`"socket" may have at most 103 bytes, but has ${bytes}: ${value}`);
  return value;
}

function readDuration(fields: Record<string, unknown>, name: string, defaultMs: SpanMs): SpanMs {
  const value = fields[name] ?? defaultMs;
  if (typeof value !== "number" || !(0 < value && value <= 600_000))
    throw invalid(`"${name}" must be more than 0 and at most 600000 ms, but is ${JSON.stringify(value)}`);
  return value;
}

function invalid(message: string): HoldfastError {
  return new HoldfastError("HOLDFAST_FENCER_CONFIG_INVALID", message);
}
