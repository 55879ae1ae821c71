/**
 * When `holdfast install --apply` rolls out its topology file, which every host does at about the same time (ADR 0075).
 *
 * INSTALL-5. A host applies a file only if it differs from the one with which that host joined or last converged. So a revert in git
 *   is applied, and an old file on a recreated host is not. A host that has taken part in a rollout without converging applies any file.
 * INSTALL-6. A rollout of the same file that was open or began during the run is this run's result, whichever host began it.
 * INSTALL-7. A file that a user has replaced with `holdfast config apply` is refused on a host that has missed it.
 */
import type { RolloutEnd, RolloutView } from "../../core/model/rollout.ts";

export interface ApplyFacts {
  /** Whether this host's agent runs the file. */
  readonly isRunning: boolean;
  /** The last rollout. `isSame`: it is that of the file. */
  readonly rollout: {
    readonly number: number;
    readonly isSame: boolean;
    readonly ended: RolloutEnd | null;
  } | null;
  /** The number of the last rollout that had ended at this run's first look, or 0. */
  readonly endedBefore: number;
  /** The number of a rollout of the file that this run has seen open, or 0. */
  readonly followed: number;
}

export type ApplyDecision =
  { readonly kind: "converged" | "apply" } | { readonly kind: "wait" | "fail"; readonly because: string };

/** For a file that has changed (INSTALL-5). */
export function decideApply({ isRunning, rollout, endedBefore, followed }: ApplyFacts): ApplyDecision {
  if (rollout !== null) {
    const { number, isSame, ended } = rollout;
    if (0 < followed && followed < number && !isSame)
      return {
        kind: "fail",
        because: `another user has applied topology ${number} since this file's rollout`,
      };
    if (ended === null) return { kind: "wait", because: `topology ${number} is being rolled out` };
    // INSTALL-6
    if (isSame && ended.how !== "kept" && endedBefore < number)
      return { kind: "fail", because: `topology ${number} was rolled back: ${ended.because}` };
    if (isSame && ended.how === "kept" && !isRunning)
      return { kind: "wait", because: `this host's agent does not run topology ${number} yet` };
  }
  return { kind: isRunning ? "converged" : "apply" };
}

/** Begins the name under which `holdfast install` applies a file. */
export const installerPrefix = "install on ";

/**
 * Checks INSTALL-7. `file` and `converged` identify the file and the one with which this host last converged, or "".
 *
 * Say the topologies were A, B and then C, which a user applied by hand. For a host that has converged on A and missed B's run, B
 * looks like a changed file, but it is outdated. For a host that has converged on B, the file A is a revert in git.
 */
export function isOutdated(
  last: Pick<RolloutView, "by" | "replaced">,
  file: string,
  converged: string,
): boolean {
  const { by, replaced = [] } = last;
  return !by.startsWith(installerPrefix) && replaced.lastIndexOf(converged) < replaced.lastIndexOf(file);
}
