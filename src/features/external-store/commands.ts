/** Runs the team's commands for one external data store. */

import type { ExternalStore } from "../../core/model/database/external.ts";
import type { Observation } from "../../core/model/database/observation.ts";
import type { RegionName } from "../../core/model/id.ts";
import type { Clock } from "../../ports/clock.ts";
import type { HostCommands } from "../../ports/host-commands.ts";
import { parseStatus, unobserved } from "../../runtime/status-output.ts";
import type { WriterRecord } from "./decisions/record.ts";

export type Commands = ReturnType<typeof openCommands>;

export function memberVariables(store: ExternalStore, region: RegionName | null, prefix: string) {
  const address = store.members.find((member) => member.region === region)?.address;
  return {
    [`${prefix}region`]: region ?? "",
    [`${prefix}host`]: address?.host ?? "",
    [`${prefix}port`]: String(address?.port ?? ""),
  };
}

export function openCommands(
  store: ExternalStore,
  host: HostCommands,
  clock: Clock,
  record: () => WriterRecord,
) {
  const timeoutsMs = {
    status: store.downAfterMs / 2,
    fence: store.commandTimeoutMs,
    promote: store.commandTimeoutMs,
    rejoin: store.rejoinTimeoutMs,
  };
  const run = async (action: keyof typeof timeoutsMs, region: RegionName, signal: AbortSignal) => {
    signal.throwIfAborted();
    const { epoch, writer, change } = record();
    const variables = {
      action,
      change: change?.kind === "failback" ? "switchover" : (change?.kind ?? ""),
      data_store: store.name,
      epoch: String(epoch),
      ...memberVariables(store, region, "member_"),
      ...memberVariables(store, writer, "primary_"),
    };
    const outcome = await host.run(
      store.commands[action] ?? "",
      variables,
      clock.timeout(timeoutsMs[action], signal),
    );
    signal.throwIfAborted();
    return outcome;
  };
  return {
    /** Why this host cannot run all commands, or an empty string. */
    refusal: () => [...new Set(Object.values(store.commands))].map(host.whyNotAllowed).find(Boolean) ?? "",
    async status(region: RegionName, signal: AbortSignal): Promise<Observation> {
      const refusal = host.whyNotAllowed(store.commands.status);
      if (refusal) return unobserved("unknown", refusal);
      const { kind, because, output = "" } = await run("status", region, signal);
      return kind === "done" ? parseStatus(output) : unobserved("down", because);
    },
    /** Resolves with the failure, or an empty string. */
    async change(
      action: "fence" | "promote" | "rejoin",
      region: RegionName,
      signal: AbortSignal,
    ): Promise<string> {
      const { kind, because } = await run(action, region, signal);
      return kind === "done" ? "" : `the ${action} command failed for ${region} (${because})`;
    },
  };
}
