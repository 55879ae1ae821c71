/** Port to the versions of rows that lost against another region's, in the database of this region. */
import type { LostVersion } from "../core/model/database/active-active.ts";

export interface LostVersionStore {
  /** The newest first, some hundred at most. */
  lost(): Promise<readonly LostVersion[]>;
  /**
   * Writes the version `id` over the row as it is now, or leaves the row as it is; both settle it. `by`: who decides. Resolves with why not;
   * empty: it is done.
   */
  settle(id: string, act: "bring-back" | "leave", by: string): Promise<string>;
}
