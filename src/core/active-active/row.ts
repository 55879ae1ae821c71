/**
 * Merges two regions' states of one row.
 *
 * - Merging is idempotent, commutative and associative.
 * - A losing value is reported, unless the winner's region had seen it and therefore overwrote it
 *   deliberately.
 * - Different values with the same version mean that the triggers were bypassed. One loses, and is reported
 *   too.
 * - A delete is a write. Its tombstone keeps the row's state and keeps merging, so that a later write starts
 *   from the same state in every region.
 */

import type { TableRule } from "../model/database/active-active.ts";
import { isLarger, sumOf } from "./quantity.ts";
import { defaultPart, isWholeRow, partOf } from "./rule.ts";
import { includesVersion, mergeVectors, newestOf, type Version, type VersionVector } from "./version.ts";

/** Column values in PostgreSQL's text format. A set is a sorted JSON array. */
export type Values = Readonly<Record<string, string | null>>;

/** The replicated state of a row. Its field names are part of the stored format. */
export interface Row {
  /** The version vector: each region's newest write that this state includes. */
  readonly seen: VersionVector;
  /** Whether the row is deleted, which makes this state a tombstone. */
  readonly isGone: boolean;
  readonly values: Values;
  /**
   * The version of each part (a merge unit, see `partOf`), by default the row's newest. A `larger` column
   * keeps its maximum value, and its entry is the version of the delete that last reset it, if any.
   */
  readonly at: Readonly<Record<string, Version>>;
  /** Each counter's contributions by region number. Region 0 holds the initial value. */
  readonly shares: Readonly<Record<string, Readonly<Record<string, string>>>>;
  /** For each set column, maps each element to the versions of the writes that added it. */
  readonly members: Readonly<Record<string, Readonly<Record<string, readonly Version[]>>>>;
}

/** A version that lost a conflict. */
export interface LosingVersion {
  /** The column, or `defaultPart` for all columns without their own rule. */
  readonly part: string;
  readonly version: Version;
  /** Null for a delete. */
  readonly values: Values | null;
  readonly winner: Version;
  /** The winning values, or null if a delete won. */
  readonly instead: Values | null;
}

export function mergeRows(
  rule: TableRule,
  mine: Row,
  theirs: Row,
): { readonly row: Row; readonly lost: readonly LosingVersion[] } {
  const [newer, older] = newestVersion(mine) < newestVersion(theirs) ? [theirs, mine] : [mine, theirs];
  const values: Record<string, string | null> = {};
  const unitVersions: Record<string, Version> = {};
  const counterShares: Record<string, Row["shares"][string]> = {};
  const setElements: Record<string, Row["members"][string]> = {};
  const winners = new Map<string, Row>();
  for (const column of Object.keys({ ...older.values, ...newer.values })) {
    const part = partOf(rule, column);
    const kind = part === defaultPart ? undefined : rule.columns[column];
    if (kind === "counter") {
      counterShares[column] = mergeCounter(column, newer, older);
      values[column] = sumOf(Object.values(counterShares[column]));
    } else if (kind === "set") {
      setElements[column] = mergeSet(column, newer, older);
      values[column] = elementsText(Object.keys(setElements[column]));
    } else {
      const winner = winners.get(part) ?? winnerOf(rule, part, column, newer, older);
      winners.set(part, winner);
      const other = winner === newer ? older : newer;
      values[column] = (column in winner.values ? winner : other).values[column] ?? null;
      const winnerVersion = winner.at[part];
      if (winnerVersion !== undefined) unitVersions[part] = winnerVersion;
    }
  }
  const row = {
    seen: mergeVectors(mine.seen, theirs.seen),
    isGone: newer.isGone,
    values,
    at: unitVersions,
    shares: counterShares,
    members: setElements,
  };
  return { row, lost: losingVersions(rule, newer, older, winners) };
}

/** Merges one or more states of a row. */
export function mergeAllRows(
  rule: TableRule,
  [first, ...others]: readonly Row[],
): { readonly row: Row; readonly lost: readonly LosingVersion[] } {
  let row = first as Row;
  const lost: LosingVersion[] = [];
  for (const other of others) {
    const merged = mergeRows(rule, row, other);
    row = merged.row;
    lost.push(...merged.lost);
  }
  return { row, lost };
}

const newestVersion = ({ seen }: Row): Version => seen[0] ?? 0;
const versionOfPart = (row: Row, part: string): Version => row.at[part] ?? newestVersion(row);

/**
 * Picks the winning row for one part. If versions tie but values differ, as after corruption, any
 * deterministic choice will do. Non-null values win, because a column added under another name is empty in
 * one region.
 */
function winnerOf(rule: TableRule, part: string, column: string, newer: Row, older: Row): Row {
  const isMaximum = rule.columns[column] === "larger";
  const [a, b] = isMaximum
    ? [newer.at[part] ?? 0, older.at[part] ?? 0]
    : [versionOfPart(newer, part), versionOfPart(older, part)];
  if (a !== b) return a < b ? older : newer;
  if (isMaximum) return isLarger(older.values[column] ?? null, newer.values[column] ?? null) ? older : newer;
  const sortKey = ({ values }: Row) =>
    JSON.stringify(
      Object.entries(valuesOf(rule, part, values))
        .sort(([one], [two]) => (one < two ? -1 : 1))
        .map(([name, value]) => [name, value === null ? "" : `=${value}`]),
    );
  const columns = part === defaultPart ? Object.keys(newer.values) : [column];
  const isSame = columns.every((one) => newer.values[one] === older.values[one]);
  return !isSame && sortKey(newer) < sortKey(older) ? older : newer;
}

/** A region's share is the one that it had at its newest write. */
function mergeCounter(column: string, a: Row, b: Row): Row["shares"][string] {
  const [one, other] = [a.shares[column] ?? {}, b.shares[column] ?? {}];
  const regions = Object.keys({ ...one, ...other });
  return Object.fromEntries(
    regions.map((region) => {
      const [versionA, versionB] = [newestOf(a.seen, Number(region)), newestOf(b.seen, Number(region))];
      const [mine = "0", theirs = "0"] = [one[region], other[region]];
      if (versionA !== versionB) return [region, versionA < versionB ? theirs : mine];
      return [region, isLarger(theirs, mine) ? theirs : mine];
    }),
  );
}

/** An observed-remove set: an element stays if one side has an insertion that the other has not seen. */
function mergeSet(column: string, a: Row, b: Row): Row["members"][string] {
  const [one, other] = [a.members[column] ?? {}, b.members[column] ?? {}];
  const merged = Object.keys({ ...one, ...other }).map((element) => {
    const [mine = [], theirs = []] = [one[element], other[element]];
    const kept = [
      ...mine.filter((write) => theirs.includes(write) || !includesVersion(b.seen, write)),
      ...theirs.filter((write) => !mine.includes(write) && !includesVersion(a.seen, write)),
    ];
    return [element, kept.sort((x, y) => x - y)] as const;
  });
  return Object.fromEntries(merged.filter(([, writes]) => writes.length > 0));
}

export const elementsText = (elements: readonly string[]): string => JSON.stringify([...elements].sort());

function valuesOf(rule: TableRule, part: string, values: Values): Values {
  return Object.fromEntries(Object.entries(values).filter(([column]) => partOf(rule, column) === part));
}

function losingVersions(
  rule: TableRule,
  newer: Row,
  older: Row,
  winners: ReadonlyMap<string, Row>,
): readonly LosingVersion[] {
  if (newer.isGone && older.isGone) return [];
  const lost: LosingVersion[] = [];
  if (newer.isGone !== older.isGone) {
    const writes = isWholeRow(rule) || older.isGone ? older.seen.slice(0, 1) : older.seen;
    if (writes.some((write) => !includesVersion(newer.seen, write)))
      lost.push({
        part: defaultPart,
        version: newestVersion(older),
        values: older.isGone ? null : older.values,
        winner: newestVersion(newer),
        instead: newer.isGone ? null : newer.values,
      });
  }
  if (newer.isGone) return lost;
  for (const [part, winner] of winners) {
    const loser = winner === newer ? older : newer;
    const version = versionOfPart(loser, part);
    const isTie = version === versionOfPart(winner, part);
    if (loser.isGone || rule.columns[part] === "larger") continue;
    if (isTie ? !differs(rule, part, loser.values, winner.values) : includesVersion(winner.seen, version))
      continue;
    const [values, winningValues] = [valuesOf(rule, part, loser.values), valuesOf(rule, part, winner.values)];
    lost.push({ part, version, values, winner: versionOfPart(winner, part), instead: winningValues });
  }
  return lost;
}

const differs = (rule: TableRule, part: string, a: Values, b: Values) =>
  Object.keys(a).some((column) => a[column] !== b[column] && column in b && partOf(rule, column) === part);
