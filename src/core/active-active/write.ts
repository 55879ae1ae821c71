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
  const seen = [version, ...(before?.seen ?? []).filter((one) => writerOf(one) !== region)];
  if (values === null) return { ...(before ?? emptyRow), seen, isGone: true };
  const old = before === null || before.isGone ? null : before;
  const nextValues: Record<string, string | null> = { ...old?.values, ...values };
  const at: Record<string, Version> = {};
  const shares: Record<string, Row["shares"][string]> = {};
  const members: Record<string, Row["members"][string]> = {};
  const hasColumnParts = Object.keys(nextValues).some((column) => partOf(rule, column) !== defaultPart);
  for (const [column, value] of Object.entries(nextValues)) {
    const part = partOf(rule, column);
    switch (part === defaultPart ? undefined : rule.columns[column]) {
      case "counter": {
        nextValues[column] = sumOf([value ?? "0"]);
        const others = othersOf(before?.shares[column], region);
        shares[column] = { ...others, [region]: restOf(nextValues[column], others) };
        break;
      }
      case "set": {
        const elements = JSON.parse(value ?? "[]") as readonly string[];
        const had = old?.members[column] ?? {};
        members[column] = Object.fromEntries(elements.map((one) => [one, had[one] ?? [version]]));
        nextValues[column] = elementsText(Object.keys(members[column]));
        break;
      }
      case "larger": {
        const since = old ? old.at[column] : before?.seen[0];
        if (since !== undefined) at[column] = since;
        if (old && isLarger(old.values[column] ?? null, value))
          nextValues[column] = old.values[column] ?? null;
        break;
      }
      case undefined: {
        if (!hasColumnParts) break;
        const isChanged = !old || at[part] === version || old.values[column] !== value;
        at[part] = isChanged ? version : (old?.at[part] ?? old?.seen[0] ?? 0);
      }
    }
  }
  return { seen, isGone: false, values: nextValues, at, shares, members };
}

const emptyRow: Row = { seen: [], isGone: true, values: {}, at: {}, shares: {}, members: {} };

const othersOf = (shares: Row["shares"][string] | undefined, region: number) =>
  Object.fromEntries(Object.entries(shares ?? {}).filter(([one]) => Number(one) !== region));

const restOf = (value: string, others: Readonly<Record<string, string>>) =>
  sumOf([value, ...Object.values(others).map(negated)]);

/**
 * Adds the local share of each counter. PostgreSQL stores only other regions' shares, and the remainder is
 * local.
 */
export function withOwnShares(rule: TableRule, row: Row, region: number): Row {
  const counters = Object.keys(row.values).filter((column) => rule.columns[column] === "counter");
  if (counters.length === 0) return row;
  // If this region has not written the row, the remainder is the initial value.
  const own = newestOf(row.seen, region) > 0 ? region : 0;
  const shares = counters.map((column) => {
    const others = othersOf(row.shares[column], own);
    return [column, { ...others, [own]: restOf(row.values[column] ?? "0", others) }];
  });
  return { ...row, shares: Object.fromEntries(shares) };
}
