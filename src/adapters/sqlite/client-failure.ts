/** Failures that the caller's side detects itself, before or without an answer of the store's thread. */
import { StoreError, whyNotStorable } from "../../ports/store.ts";
import type { Failure, Request } from "./protocol.ts";

/** The most calls that may wait at once; an agent has a dozen. */
export const pendingMax = 1000;

/** Returns a failure if the key or value exceeds the store's limits, or null. */
export function limitFailure(request: Request): Failure | null {
  // The empty prefix stands for all keys.
  if (request.kind === "list" && request.prefix === "") return null;
  const key = request.kind === "list" ? request.prefix : request.key;
  const problem = whyNotStorable(key, request.kind === "compare-and-swap" ? request.value : null);
  return problem === null ? null : refused(problem);
}

export function toError(failure: Failure, attempt: string, path: string): StoreError {
  return new StoreError(
    failure.code,
    failure.retryable,
    `cannot ${attempt} in control store ${path}: ${failure.problem}; ${failure.advice}`,
  );
}

export const timedOut: Failure = {
  code: "HOLDFAST_STORE_TIMEOUT",
  retryable: true,
  problem: "no answer before the deadline",
  advice: "check which process locks the file (fuser PATH), and whether its disk is slow",
};

export const closed: Failure = {
  code: "HOLDFAST_STORE_CLOSED",
  retryable: false,
  problem: "it was closed",
  advice: "open it again",
};

export const overloaded: Failure = {
  code: "HOLDFAST_STORE_OVERLOADED",
  retryable: true,
  problem: `${pendingMax} calls are already waiting`,
  advice: "find out why the control store answers slowly",
};

function refused(problem: string): Failure {
  return {
    code: "HOLDFAST_STORE_REFUSED",
    retryable: false,
    problem,
    advice: "this is a bug: report it with the agent's log",
  };
}

export function ended(problem: string): Failure {
  return { code: "HOLDFAST_STORE_FAILED", retryable: true, problem, advice: "it restarts on its own" };
}
