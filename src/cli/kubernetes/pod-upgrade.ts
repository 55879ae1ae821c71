/** Replaces an outdated pod only after its host has handed over. Until then it gets no signal, so a refusal leaves it running. */
import { setTimeout as sleep } from "node:timers/promises";
import type { SpanMs } from "../../core/model/time.ts";
import type { SetState, StatefulSet } from "./stateful-set.ts";

/** A host as the agents see it. */
export interface UpgradedHost {
  /** False also if no agent responds. */
  isAlive(): Promise<boolean>;
  /** Resolves with null if the host may stop, or with the reason why not. */
  takeTurn(): Promise<string | null>;
  /** Null once it serves again, or what is missing. */
  missing(): Promise<string | null>;
}

export interface UpgradeOptions {
  /** For each of: the old pod to stop, and the new one to serve. */
  readonly withinMs: SpanMs;
  readonly pollMs: SpanMs;
  readonly log: (text: string) => void;
  readonly signal: AbortSignal;
}

export type PodOutcome =
  | { readonly kind: "unchanged" | "replaced" }
  | { readonly kind: "refused" | "reverted" | "failed"; readonly because: string };

export async function upgradePod(
  set: StatefulSet,
  host: UpgradedHost,
  options: UpgradeOptions,
): Promise<PodOutcome> {
  let state = await set.read();
  const until = (missing: (now: SetState) => Promise<string | null>) =>
    retry(options, async () => {
      state = await set.read();
      return state.revision === null ? "Kubernetes has not processed the StatefulSet" : missing(state);
    });
  const unprocessed = await until(async () => null);
  if (unprocessed !== null) return { kind: "refused", because: unprocessed };
  const isCurrent = ({ pod, revision }: SetState) => pod?.revision === revision;
  if (state.isRolledOut && (state.pod === null || isCurrent(state))) return { kind: "unchanged" };

  // A pod that does not work needs no turn: the upgrade may be its repair.
  const wasServing = state.pod?.isReady === true || (await host.isAlive());
  if (!isCurrent(state)) {
    const refusal = wasServing ? await host.takeTurn() : null;
    if (refusal !== null) return { kind: "refused", because: refusal };
    let unreplaced: string | null;
    try {
      unreplaced =
        (await retry(options, () => set.setHeld(false).then(() => null))) ??
        (await until(async (now) => {
          if (isCurrent(now)) return null;
          if (now.pod === null) return 'Kubernetes has created no pod: see "kubectl describe statefulset"';
          // Some versions of Kubernetes never replace a pod that is not ready.
          if (!now.pod.isStopping) await set.deletePod(now.pod.uid);
          return "the old pod is stopping";
        }));
    } finally {
      await retry({ ...options, signal: new AbortController().signal }, () =>
        set.setHeld(true).then(() => null),
      );
    }
    if (unreplaced !== null) return { kind: "failed", because: unreplaced };
  }

  const because = await until(async (now) => {
    if (now.pod === null || !isCurrent(now)) return "the new pod was deleted";
    return now.pod.isReady ? host.missing() : now.pod.problem;
  });
  if (because === null) return { kind: "replaced" };
  if (state.pod === null || state.pod.hasStarted || state.isRolledOut) return { kind: "failed", because };
  await set.deletePod(state.pod.uid);
  return { kind: "reverted", because };
}

/** Resolves with null as soon as an attempt does, or with the last reason or error when the time is up. */
async function retry(
  { withinMs, pollMs, log, signal }: UpgradeOptions,
  attempt: () => Promise<string | null>,
): Promise<string | null> {
  for (const deadline = performance.now() + withinMs; ; await sleep(pollMs, undefined, { signal })) {
    const isLast = deadline < performance.now();
    const because = await attempt().catch((error: Error) => error.message);
    if (because === null || isLast) return because;
    log(`waiting: ${because}`);
  }
}
