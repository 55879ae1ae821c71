/** Runs one role-change hook of a member until it has succeeded for the current role. Roles that pass meanwhile are skipped. */
import type { HookRole } from "../../core/machine/singletons/singletons.ts";
import type { MemberDiagnostic } from "../../core/model/member-diagnostic.ts";
import type { Clock } from "../../ports/clock.ts";
import type { HostCommands } from "../../ports/host-commands.ts";
import type { Log } from "../../runtime/log.ts";
import { backoffMs } from "./backoff.ts";

export interface HookOptions {
  readonly name: string;
  readonly commands: HostCommands;
  readonly role: () => HookRole | null;
  readonly variables: Readonly<Record<string, string>>;
  readonly clock: Clock;
  readonly log: Log;
  readonly signal: AbortSignal;
}

export interface Hook {
  /** Runs the command if it is due, and resolves when it has exited. */
  reconcile(): Promise<void>;
  remarks(): readonly MemberDiagnostic[];
}

const hookTimeoutMs = 30_000;

export function createHook(options: HookOptions): Hook {
  const { name, commands, clock, log, signal } = options;
  let last = { key: "", failures: 0, retryAt: 0, problem: "" };
  return {
    async reconcile() {
      const wanted = options.role();
      if (wanted === null) return;
      const { role, epoch, primary } = wanted;
      const key = `${role} ${epoch}`;
      if (key === last.key && clock.now() < last.retryAt) return;
      const variables = {
        ...options.variables,
        role,
        epoch: String(epoch),
        primary_region: primary?.region ?? "",
        primary_host: primary?.address.host ?? "",
      };
      const { kind, because } = await commands.run(name, variables, clock.timeout(hookTimeoutMs, signal));
      if (signal.aborted) return;
      if (kind === "done") {
        last = { key, failures: 0, retryAt: Number.POSITIVE_INFINITY, problem: "" };
        return log("info", `the hook ${name} succeeded for the role ${role}`, { epoch });
      }
      const failures = key === last.key ? last.failures + 1 : 1;
      const problem = `hook ${name} failed for the role ${role}, and is retried: ${because}`;
      last = { key, failures, retryAt: clock.now() + backoffMs(failures), problem };
      log("warning", `the ${problem}`, { epoch });
    },
    remarks: () =>
      last.problem ? [{ key: `hook-${name}`, code: "failing", urgency: "look", text: last.problem }] : [],
  };
}
