/** Reads the output of a team's `status` command. */
import { z } from "zod";
import type { Observation } from "../core/model/database/observation.ts";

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
  setAside: z.string().catch(""),
});

/** Every host's report holds these texts. A client puts the server's error after its own, so both ends are kept. */
const textEndChars = 250;

function shortened(text: string): string {
  const line = text.trim().replace(/\s+/g, " ");
  return line.length <= 2 * textEndChars
    ? line
    : `${line.slice(0, textEndChars)} ... ${line.slice(-textEndChars)}`;
}

export const unobserved = (role: "down" | "unknown", problem: string): Observation => ({
  role,
  lagMs: null,
  hasPosition: false,
  problem,
});

export function parseStatus(output: string): Observation {
  try {
    const { role, lagSeconds, position, received, problem, setAside } = statusOutput.parse(
      JSON.parse(output),
    );
    const lagMs = role !== "replica" || lagSeconds == null ? null : Math.ceil(lagSeconds * 10) * 100;
    // A query that fails prints an empty position on both sides, which must not count as equal.
    const hasPosition = position != null && position !== "";
    return {
      role,
      lagMs,
      hasPosition,
      problem: role === "fenced" ? "" : shortened(problem),
      ...(setAside && { setAside: shortened(setAside) }),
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
