/** Port to the row versions in this region's database that lost an active-active conflict. */
import type { LostVersion } from "../core/model/database/active-active.ts";

export interface LostVersionStore {
  /** Returns at most a few hundred versions, newest first. */
  list(): Promise<readonly LostVersion[]>;
  /**
   * Resolves a conflict on behalf of the user `by`: either overwrites the current row with version `id`, or
   * keeps the current row. Returns "" on success, and otherwise the reason for the failure.
   */
  resolve(id: string, resolution: "bring-back" | "leave", by: string): Promise<string>;
}
