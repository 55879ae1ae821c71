/** Keeps the cluster's feature level in the control store (FORMAT-4). Any agent may write it. */
import type { AgentState } from "../../core/machine/state.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { writeUntilKnown } from "../../runtime/writes.ts";
import { nextFeatureLevel } from "./decisions.ts";

const everyMs = 1000;

export function startFeatureLevel(runtime: Runtime, state: () => AgentState): void {
  runtime.every("storing the feature level", everyMs, async () => {
    const { storeLoaded, featureLevel: stored } = state();
    const next = storeLoaded ? nextFeatureLevel(state()) : null;
    if (next === null) return;
    const signal = runtime.clock.timeout(everyMs, runtime.signal);
    const outcome = await writeUntilKnown(
      runtime,
      recordKeys.featureLevel,
      stored?.revision ?? 0,
      JSON.stringify(next),
      signal,
    );
    if (outcome.kind === "succeeded" && next.version !== stored?.record.version)
      runtime.log("info", `the oldest version in the cluster is now ${next.version}`);
  });
}
