/** The whole agent of the previous release, from the Git history. */
import { lastRelease } from "../../../scripts/release/stages.ts";
import type { startAgent } from "../../../src/agent/agent.ts";
import type { startRollout } from "../../../src/features/rollout/controller.ts";
import type { createRuntime } from "../../../src/runtime/runtime.ts";
import { importRelease } from "../mixed-releases.ts";

export interface AgentCode {
  readonly startAgent: typeof startAgent;
  readonly startRollout: typeof startRollout;
  readonly createRuntime: typeof createRuntime;
}

export async function loadReleasedAgent(): Promise<AgentCode> {
  const files = ["agent/agent.ts", "features/rollout/controller.ts", "runtime/runtime.ts"];
  return (await importRelease(lastRelease, "src", files)) as AgentCode;
}
