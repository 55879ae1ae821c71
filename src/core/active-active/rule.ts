/** How writes of several regions to one row are joined, as declared for a table. */

import type { TableRule } from "../model/database/active-active.ts";

/** The name of the part that has all columns without a rule of their own. */
export const defaultPart = "";

/** Whether one write decides all of a row. */
export function isWholeRow({ row, columns }: TableRule): boolean {
  return row !== "last-writer-per-column" && Object.keys(columns).length === 0;
}

/** What is decided together with `column`: it alone, or the rest of the row. */
export function partOf({ row, columns }: TableRule, column: string): string {
  return row === "last-writer-per-column" || Object.hasOwn(columns, column) ? column : defaultPart;
}
