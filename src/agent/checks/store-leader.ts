/** Moves etcd's leader: away from slow or lossy links, and to where a failover needs it (LEADER-1). */

import { hasSlowWrites } from "../../core/machine/heartbeat.ts";
import { placeLeaderAfterMs, placeStoreLeader } from "../../core/machine/preparation/successor.ts";
import type { AgentState } from "../../core/machine/state.ts";
import { hostNamed } from "../../core/model/hosts.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Runtime } from "../../runtime/runtime.ts";

/** One slow write is usually an election, in which the agent has more urgent work. */
const slowSecondsMin = 3;
const transferWithinMs = 20_000;

/** `isLossy`: whether this host loses packets. */
export function watchStoreLeader(runtime: Runtime, state: () => AgentState, isLossy: () => boolean): void {
  const { clock, signal, log } = runtime;
  const attractLeader = leaderPlacement(runtime);
  let slowSeconds = 0;
  runtime.every("moving the leader of etcd", 1000, async () => {
    slowSeconds = hasSlowWrites(state(), clock.now()) ? slowSeconds + 1 : 0;
    await attractLeader(state(), slowSeconds === 0 && !isLossy());
    if (slowSeconds < slowSecondsMin) return;
    slowSeconds = 0;
    const successor = await runtime.store.replaceSlowLeader?.(clock.timeout(transferWithinMs, signal));
    if (successor) log("warning", `the leader of etcd had slow links, and has handed over to ${successor}`);
  });
}

const checkEveryMs: SpanMs = 300_000;
const checkEveryMaxMs: SpanMs = 86_400_000;

/**
 * Checks the leader after each change of primary, and then periodically. The pause doubles with each transfer in a row, because
 * an operator, another topology or a slow link may have moved the leader away on purpose.
 */
function leaderPlacement(runtime: Runtime): (state: AgentState, isHealthy: boolean) => Promise<void> {
  const { clock, signal, log } = runtime;
  let epochs = "";
  let pauseMs = checkEveryMs;
  let dueAt = clock.now();
  return async (state, isHealthy) => {
    const now = clock.now();
    const current = Object.values(state.dataStores)
      .map(({ lease }) => lease?.record.epoch)
      .join();
    if (current !== epochs) [epochs, pauseMs, dueAt] = [current, checkEveryMs, now + placeLeaderAfterMs];
    if (now + placeLeaderAfterMs < dueAt) return;
    const placement = isHealthy ? placeStoreLeader(state, now) : null;
    if (placement?.host !== state.self) dueAt = now + placeLeaderAfterMs;
    if (!placement || now < dueAt) return;
    pauseMs = Math.min(2 * pauseMs, checkEveryMaxMs);
    dueAt = now + pauseMs;
    const here = {
      host: hostNamed(state.topology, state.self)?.agent.host ?? "",
      withinMs: placement.toPrimaryMs / 2,
    };
    const leader = await runtime.store.attractLeader?.(here, clock.timeout(transferWithinMs, signal));
    if (leader)
      log(
        "info",
        `${leader} is now the leader of etcd, so that the loss of the primary's region needs no election`,
      );
    else [pauseMs, dueAt] = [checkEveryMs, now + checkEveryMs];
  };
}

/** The pause also limits the transfers if all members of etcd are equally near. */
const resignEveryMs = 10_000;

/**
 * A leader of etcd that loses packets stalls the writes of all regions, which cannot reach it to replace it. A transfer is cheap,
 * and gets harder as the followers fall behind, so the leader's own region starts it at the first sign of loss.
 */
export function leaderResignation(runtime: Runtime): () => Promise<void> {
  const { clock, signal, log } = runtime;
  let dueAt = clock.now();
  return async () => {
    if (clock.now() < dueAt) return;
    dueAt = clock.now() + resignEveryMs;
    try {
      if (await runtime.store.resignNearestLeader?.(clock.timeout(resignEveryMs, signal)))
        log("warning", "the leader of etcd has handed over, because this region loses packets");
    } catch (error) {
      log(
        "warning",
        `this region loses packets, and etcd's leader could not be moved: ${(error as Error).message}`,
      );
    }
  };
}
