/** Compares limits such as `max_connections`, which must be at least as high on a hot standby as on its primary, and reads pg_control. */
import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { hotStandbySettingNames } from "../../../core/model/database/postgres.ts";

export type HotStandbyLimits = Readonly<Record<(typeof hotStandbySettingNames)[number], number>>;

/** PostgreSQL's defaults. */
const defaultsOf = (major: number): HotStandbyLimits => ({
  max_connections: 100,
  max_worker_processes: 8,
  max_wal_senders: 10,
  max_prepared_transactions: 0,
  max_locks_per_transaction: major < 19 ? 64 : 128,
});

/**
 * The values that the primary last wrote to the WAL, as far as this data has replayed it, or null if they cannot be read.
 * In `pg_control` of PostgreSQL 13 to 19 the five values stand in this order, before the constant that identifies the
 * floating-point format. Version 19 has moved them all by 8 bytes.
 */
export async function readPrimaryLimits(dataDir: string): Promise<HotStandbyLimits | null> {
  const bytes = await controlBytes(dataDir);
  const shift = [0, 8].find((by) => 216 + by <= bytes.length && bytes.readDoubleLE(208 + by) === 1_234_567);
  if (shift === undefined) return null;
  const at = (offset: number) => bytes.readInt32LE(offset + shift);
  return {
    max_connections: at(180),
    max_worker_processes: at(184),
    max_wal_senders: at(188),
    max_prepared_transactions: at(192),
    max_locks_per_transaction: at(196),
  };
}

/** The higher of both, for each setting. `minimums` may lack some. */
export function maxLimits(
  base: HotStandbyLimits | null,
  minimums: Readonly<Record<string, number>> = {},
): HotStandbyLimits {
  const values = hotStandbySettingNames.map((name) => [
    name,
    Math.max(base?.[name] ?? 0, minimums[name] ?? 0),
  ]);
  return Object.fromEntries(values) as HotStandbyLimits;
}

export interface LowSetting {
  readonly name: string;
  readonly current: number;
  readonly needed: number;
}

export function findLowSettings(
  current: HotStandbyLimits,
  needed: HotStandbyLimits | null,
): readonly LowSetting[] {
  if (needed === null) return [];
  return hotStandbySettingNames
    .filter((name) => current[name] < needed[name])
    .map((name) => ({ name, current: current[name], needed: needed[name] }));
}

/** The values that a server would start with: those of its configuration, or the defaults. */
export function limitsFromSettings(
  settings: Readonly<Record<string, string>>,
  major: number,
): HotStandbyLimits {
  const defaults = defaultsOf(major);
  const values = hotStandbySettingNames.map((name) => {
    const configured = Number(settings[name] ?? "");
    return [
      name,
      settings[name] === undefined || !Number.isInteger(configured) ? defaults[name] : configured,
    ];
  });
  return Object.fromEntries(values) as HotStandbyLimits;
}

/** The few fields of global/pg_control that have the same offset in PostgreSQL 11 to 19. */
export interface ControlFile {
  readonly systemId: string;
  /** How the server stopped. Only the first two values are clean shutdowns (`DBState` in pg_control.h). */
  readonly state: "shut down" | "shut down in recovery" | "other";
  /** Where the latest checkpoint record begins. Everything before it is on disk. */
  readonly position: Lsn;
  /** Where recovery begins. */
  readonly redo: Lsn;
  readonly timeline: number;
}

/** Returns null if the file is missing or truncated. */
export function readControlFile(dataDir: string): ControlFile | null {
  try {
    return parseControlFile(readFileSync(controlPath(dataDir)));
  } catch {
    return null;
  }
}

/** Like `readControlFile`, for work that repeats while a member runs: a slow volume must not block the agent. */
export async function loadControlFile(dataDir: string): Promise<ControlFile | null> {
  return parseControlFile(await controlBytes(dataDir));
}

const controlPath = (dataDir: string) => join(dataDir, "global", "pg_control");
const controlBytes = (dataDir: string) => readFile(controlPath(dataDir)).catch(() => Buffer.alloc(0));

function parseControlFile(bytes: Buffer): ControlFile | null {
  // x86-64 and arm64 write little endian: system_identifier 0, pg_control_version 8, state 16, checkPoint 32,
  // checkPointCopy 40 (redo, then ThisTimeLineID at 48).
  if (bytes.length < 296) return null;
  const state = bytes.readUInt32LE(16);
  return {
    systemId: String(bytes.readBigUInt64LE(0)),
    state: shutdownStates[state] ?? "other",
    position: Number(bytes.readBigUInt64LE(32)),
    redo: Number(bytes.readBigUInt64LE(40)),
    timeline: bytes.readUInt32LE(48),
  };
}

/** Values of `DBState` in pg_control.h. */
const shutdownStates: Readonly<Record<number, ControlFile["state"]>> = {
  1: "shut down",
  2: "shut down in recovery",
};
