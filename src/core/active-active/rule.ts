/** A table's conflict rule: how concurrent writes to one row are merged. */

import type { TableRule } from "../model/database/active-active.ts";

/** The name of the part that has all columns without a rule of their own. */
export const defaultPart = "";

/** Whether the row is merged as a single unit. */
export function isWholeRow({ row, columns }: TableRule): boolean {
  return row !== "last-writer-per-column" && Object.keys(columns).length === 0;
}

/** Returns the unit in which `column` is merged: the column itself, or the rest of the row. */
export function partOf({ row, columns }: TableRule, column: string): string {
  return row === "last-writer-per-column" || Object.hasOwn(columns, column) ? column : defaultPart;
}
