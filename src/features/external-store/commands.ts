/** Runs the team's commands for one external data store, and reads the output of `status`. */
import { z } from "zod";
import type { ExternalStore } from "../../core/model/database/external.ts";
import type { RegionName } from "../../core/model/id.ts";
import type { Clock } from "../../ports/clock.ts";
import type { HostCommands } from "../../ports/host-commands.ts";
import type { Observation, WriterRecord } from "./decisions/record.ts";

export type Commands = ReturnType<typeof openCommands>;

const counter = z.int().min(0);
const statusOutput = z.object({
  role: z.enum(["primary", "replica", "fenced"]),
  lagSeconds: z.number().min(0).nullish(),
  position: z.union([z.string(), z.int()]).nullish(),
  // A script from before this field may use its name for something else. Its lag then counts as unverified.
  received: z
    .union([counter, z.record(z.string(), counter)])
    .optional()
    .catch(undefined),
  problem: z.string().catch(""),
});

/** Every host's report holds these texts. A client puts the server's error after its own, so both ends are kept. */
const textEndChars = 250;

function shortened(text: string): string {
  const line = text.trim().replace(/\s+/g, " ");
  return line.length <= 2 * textEndChars
    ? line
    : `${line.slice(0, textEndChars)} ... ${line.slice(-textEndChars)}`;
}

const unobserved = (role: "down" | "unknown", problem: string): Observation => ({
  role,
  lagMs: null,
  hasPosition: false,
  problem,
});

export function parseStatus(output: string): Observation {
  try {
    const { role, lagSeconds, position, received, problem } = statusOutput.parse(JSON.parse(output));
    const lagMs = role !== "replica" || lagSeconds == null ? null : Math.ceil(lagSeconds * 10) * 100;
    // A query that fails prints an empty position on both sides, which must not count as equal.
    const hasPosition = position != null && position !== "";
    return {
      role,
      lagMs,
      hasPosition,
      problem: role === "fenced" ? "" : shortened(problem),
      ...(hasPosition && { position }),
      ...(received !== undefined && { received }),
    };
  } catch {
    const printed = JSON.stringify(shortened(output));
    return unobserved(
      "unknown",
      `the status command printed ${printed} instead of JSON like {"role":"replica","lagSeconds":0,"position":"0-1-42"}`,
    );
  }
}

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
