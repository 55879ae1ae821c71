/** Detects that a package update has replaced the program of a running server, or a library that it loaded at its start. */
import { readFile, stat } from "node:fs/promises";
import { basename } from "node:path";
import { messageOf } from "../../../../core/model/error-code.ts";
import type { MemberDiagnostic } from "../../../../core/model/member-diagnostic.ts";
import { replacedProgramsKey, type UpdateState } from "../../../../core/model/package-update.ts";
import type { InstantMs, SpanMs } from "../../../../core/model/time.ts";
import { BackgroundTask } from "../../background-task.ts";
import { majorOf } from "../process/binaries.ts";
import type { Server } from "../server.ts";
import { userSettingsOf } from "../settings/settings.ts";
import { missingLibraries } from "../settings/user-settings.ts";

const checkEveryMs: SpanMs = 5000;
/** An update counts as complete after this long without a change, because packages are replaced one at a time. */
const updateCompleteAfterMs: SpanMs = 60_000;

export class ReplacedPrograms {
  readonly #server: Server;
  readonly #now: () => InstantMs;
  readonly #task: BackgroundTask;
  #lastResult: { readonly pid: number; readonly diagnostic: MemberDiagnostic } | null = null;
  #lastChange = { files: "", at: 0 };
  #installationCheck = { problem: "", dueAt: 0 };

  constructor(server: Server, now: () => InstantMs) {
    this.#server = server;
    this.#now = now;
    this.#task = new BackgroundTask(now);
  }

  /** The latest result for this postmaster. The check runs in the background. */
  diagnosticFor(pid: number): MemberDiagnostic | null {
    this.#task.run(checkEveryMs, async () => {
      const diagnostic = await this.#check(pid);
      this.#lastResult = diagnostic && { pid, diagnostic };
    });
    return this.#lastResult?.pid === pid ? this.#lastResult.diagnostic : null;
  }

  async #check(pid: number): Promise<MemberDiagnostic | null> {
    const replaced = await replacedFiles(pid);
    if (replaced.size === 0) return null;
    const [files, now] = [JSON.stringify([...replaced]), this.#now()];
    const isChanged = files !== this.#lastChange.files;
    if (isChanged) this.#lastChange = { files, at: now };
    if (isChanged || this.#installationCheck.dueAt <= now)
      this.#installationCheck = {
        problem: await this.#installationProblem(),
        dueAt: now + updateCompleteAfterMs,
      };
    const names = [...replaced.keys()].map((path) => basename(path));
    const listed = names.slice(0, 3).join(", ") + (names.length > 3 ? ` and ${names.length - 3} more` : "");
    const diagnostic = (code: UpdateState, advice: string): MemberDiagnostic => ({
      key: replacedProgramsKey,
      code,
      urgency: "look",
      text: `PostgreSQL still runs files that were replaced or removed (${listed}), and may fail to load extensions; ${advice}`,
    });
    if (this.#installationCheck.problem !== "")
      return diagnostic("unusable", `it would not start again: ${this.#installationCheck.problem}`);
    const advice = `"holdfast restart ${this.#server.context.conf.store.name}" activates the update`;
    return diagnostic(now < this.#lastChange.at + updateCompleteAfterMs ? "installing" : "installed", advice);
  }

  /**
   * Returns why the installation is unusable, or an empty string if the installed program runs and the preloaded libraries
   * exist.
   */
  async #installationProblem(): Promise<string> {
    const { context, dataDir } = this.#server;
    try {
      const binaries = await context.findPrograms(majorOf(dataDir));
      if (binaries.binDir !== context.binaries.binDir) return `reinstall ${context.binaries.postgres}`;
      // Keeps the version in later messages current.
      context.binaries = binaries;
      const missing = missingLibraries(binaries, userSettingsOf(context.conf).shared_preload_libraries ?? "");
      return missing.length === 0 ? "" : `install ${missing.join(", ")}`;
    } catch (error) {
      return messageOf(error);
    }
  }
}

/**
 * Finds the executable mappings whose files were unlinked (proc_pid_maps(5)). Maps each path to the ctime of
 * its replacement, or to 0 if there is none.
 */
async function replacedFiles(pid: number): Promise<ReadonlyMap<string, number>> {
  const maps = await readFile(`/proc/${pid}/maps`, "utf8");
  const changeTimes = new Map<string, number>();
  for (const [, path = ""] of maps.matchAll(/^\S+ r-xp \S+ \S+ \d+ +(\/.*) \(deleted\)$/gm)) {
    const replacement = await stat(path).catch(() => null);
    // A missing `postgres` or versioned library also counts, since an update may change the version in its path.
    // Any other mapping without a file is code generated at run time, and does not call for a restart.
    if (replacement || /(\/postgres|\.so\.[\d.]+)$/.test(path))
      changeTimes.set(path, replacement?.ctimeMs ?? 0);
  }
  return changeTimes;
}
