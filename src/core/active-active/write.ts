/**
 * Applies a user's write to a row in the local region. The triggers in `adapters/postgres/active-active` do
 * the same.
 */

import type { TableRule } from "../model/database/active-active.ts";
import { isLarger, negated, sumOf } from "./quantity.ts";
import { elementsText, type Row, type Values } from "./row.ts";
import { defaultPart, partOf } from "./rule.ts";
import { newestOf, type Version, writerOf } from "./version.ts";

/** `before` is null for a new row, and `values` is null for a delete. `version` comes from `versionAfter`. */
export function write(rule: TableRule, before: Row | null, values: Values | null, version: Version): Row {
  const region = writerOf(version);
  const versionVector = [version, ...(before?.seen ?? []).filter((entry) => writerOf(entry) !== region)];
  if (values === null) return { ...(before ?? emptyRow), seen: versionVector, isGone: true };
  const liveRow = before === null || before.isGone ? null : before;
  const nextValues: Record<string, string | null> = { ...liveRow?.values, ...values };
  const unitVersions: Record<string, Version> = {};
  const counterShares: Record<string, Row["shares"][string]> = {};
  const setElements: Record<string, Row["members"][string]> = {};
  const hasPerColumnMerge = Object.keys(nextValues).some((column) => partOf(rule, column) !== defaultPart);
  for (const [column, value] of Object.entries(nextValues)) {
    const mergeUnit = partOf(rule, column);
    switch (mergeUnit === defaultPart ? undefined : rule.columns[column]) {
      case "counter": {
        nextValues[column] = sumOf([value ?? "0"]);
        const otherShares = otherRegionShares(before?.shares[column], region);
        counterShares[column] = { ...otherShares, [region]: remainingShare(nextValues[column], otherShares) };
        break;
      }
      case "set": {
        const elements = JSON.parse(value ?? "[]") as readonly string[];
        const previousElements = liveRow?.members[column] ?? {};
        setElements[column] = Object.fromEntries(
          elements.map((element) => [element, previousElements[element] ?? [version]]),
        );
        nextValues[column] = elementsText(Object.keys(setElements[column]));
        break;
      }
      case "larger": {
        // This rule keeps the maximum, so an update cannot lower the value. Only deleting the row resets it.
        const resetVersion = liveRow ? liveRow.at[column] : before?.seen[0];
        if (resetVersion !== undefined) unitVersions[column] = resetVersion;
        if (liveRow && isLarger(liveRow.values[column] ?? null, value))
          nextValues[column] = liveRow.values[column] ?? null;
        break;
      }
      case undefined: {
        if (!hasPerColumnMerge) break;
        const isChanged = !liveRow || unitVersions[mergeUnit] === version || liveRow.values[column] !== value;
        unitVersions[mergeUnit] = isChanged ? version : (liveRow?.at[mergeUnit] ?? liveRow?.seen[0] ?? 0);
      }
    }
  }
  return {
    seen: versionVector,
    isGone: false,
    values: nextValues,
    at: unitVersions,
    shares: counterShares,
    members: setElements,
  };
}

const emptyRow: Row = { seen: [], isGone: true, values: {}, at: {}, shares: {}, members: {} };

const otherRegionShares = (counterShares: Row["shares"][string] | undefined, region: number) =>
  Object.fromEntries(Object.entries(counterShares ?? {}).filter(([writer]) => Number(writer) !== region));

const remainingShare = (value: string, otherShares: Readonly<Record<string, string>>) =>
  sumOf([value, ...Object.values(otherShares).map(negated)]);

/**
 * Adds the local share of each counter. PostgreSQL stores only other regions' shares, and the remainder is
 * local.
 */
export function withOwnShares(rule: TableRule, row: Row, region: number): Row {
  const counters = Object.keys(row.values).filter((column) => rule.columns[column] === "counter");
  if (counters.length === 0) return row;
  // If this region has not written the row, the remainder is the initial value.
  const remainderRegion = newestOf(row.seen, region) > 0 ? region : 0;
  const counterShares = counters.map((column) => {
    const otherShares = otherRegionShares(row.shares[column], remainderRegion);
    return [
      column,
      { ...otherShares, [remainderRegion]: remainingShare(row.values[column] ?? "0", otherShares) },
    ];
  });
  return { ...row, shares: Object.fromEntries(counterShares) };
}
