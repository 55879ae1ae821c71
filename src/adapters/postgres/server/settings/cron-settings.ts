/**
 * How pg_cron runs its jobs. By default it logs in at the host and port that were stored with each job, usually without a
 * password. Members do not listen on localhost, and a rule that trusts their own host would admit every client of the gate.
 */
import type { Settings } from "./settings.ts";

export const cronWorkersSetting = "cron.use_background_workers";

/**
 * Background workers need no login. They ignore a job's host, so only clusters that are known to have no jobs for other servers
 * get this default. It has no effect without pg_cron.
 */
export const cronDefaults: Settings = { [cronWorkersSetting]: "on" };

/** Returns a warning if pg_cron is loaded and no setting says how it runs its jobs, or else an empty string. */
export function cronWarning(settings: Settings, store: string): string {
  const isLoaded = /\bpg_cron\b/.test(settings.shared_preload_libraries ?? "");
  if (!isLoaded || cronWorkersSetting in settings || "cron.host" in settings) return "";
  return `jobs of pg_cron cannot connect to localhost: set ${cronWorkersSetting} in DataStore/${store} spec.settings, to "on" unless jobs run on other servers; see docs/guide/dba-tasks.md#extensions`;
}
