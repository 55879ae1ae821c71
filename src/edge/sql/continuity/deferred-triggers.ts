/**
 * Whether a database has deferrable triggers. They run during the commit, so they would see the edge's COMMIT as `current_query()`.
 *
 * - CONTINUITY-17. In such a database, the edge never wraps an autocommit write in a transaction block.
 */
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { internalStatement, sync } from "./wire.ts";

/** An SQL query with one row, or none if there is no such trigger. Those of foreign keys and unique constraints are internal. */
export const anyDeferredTrigger =
  "select from pg_catalog.pg_trigger where tgdeferrable and not tgisinternal limit 1";
export const triggerCheck = internalStatement(`/* holdfast */ ${anyDeferredTrigger}`).join("") + sync;

/** The check scans `pg_trigger`. A trigger that was created through another process is noticed this late. */
const checkEveryMs: SpanMs = 10_000;

/** Shared by the sessions of one database at one listener. */
export class DeferredTriggers {
  /** The last result, or null if there is none or a statement may have outdated it. */
  exist: boolean | null = null;
  #checkAt: InstantMs = Number.NEGATIVE_INFINITY;

  /** Returns true, once in each interval, if the caller is to repeat the check. */
  takeDueCheck(now: InstantMs): boolean {
    if (now < this.#checkAt) return false;
    this.#checkAt = now + checkEveryMs;
    return true;
  }
}
