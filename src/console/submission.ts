/** The one way to send an action: it runs once, however often its form is submitted, and its result is the agent's. */
import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import type { OrderResult } from "../core/review/order-result.ts";
import { ApiError } from "./api-client.ts";
import { readable, StatusIcon, type Tone } from "./components.ts";
import { html } from "./html.ts";
import { refreshQueries } from "./use-query.ts";

export type Outcome =
  | { readonly kind: "running"; readonly text: string }
  /** The agent has refused the action or has not responded, so the user may send it again. */
  | { readonly kind: "rejected"; readonly text: string }
  | OrderResult;

/** `key` is the idempotency key. `report` shows the progress. */
export type Work = (key: string, report: (progress: string) => void) => Promise<OrderResult>;

// Pages without HTTPS have no `crypto.randomUUID`.
const newKey = () => crypto.getRandomValues(new Uint32Array(4)).join("-");

/**
 * `submit` resolves with whether the agent has accepted the action. A retry after a rejection has the same key, because the
 * first attempt may have arrived.
 */
export function useSubmission(): readonly [
  outcome: Outcome | null,
  submit: (work: Work) => Promise<boolean>,
] {
  const [outcome, setOutcome] = useState<Outcome | null>(null);
  // Not state: the second event of a double click can arrive before the next render.
  const attempt = useRef({ key: newKey(), isRunning: false }).current;
  const submit = async (work: Work) => {
    if (attempt.isRunning) return false;
    attempt.isRunning = true;
    setOutcome({ kind: "running", text: "Sent; waiting for the agent." });
    try {
      setOutcome(await work(attempt.key, (text) => setOutcome({ kind: "running", text })));
      attempt.key = newKey();
      return true;
    } catch (error) {
      setOutcome({ kind: "rejected", text: describeError(error as Error) });
      return false;
    } finally {
      attempt.isRunning = false;
      refreshQueries();
    }
  };
  return [outcome, submit];
}

function describeError(error: Error): string {
  if (!(error instanceof ApiError)) return error.message;
  const advice =
    error.status === 0 ? "The request may still have arrived: check holdfast status." : error.advice;
  return `${error.message}\n${advice}`.trim();
}

const tones: Readonly<Record<Outcome["kind"], Tone | null>> = {
  running: null,
  ok: "good",
  objectivesNotMet: "warn",
  unknown: "warn",
  rejected: "bad",
  refused: "bad",
  failed: "bad",
};

export function OutcomeText({ outcome }: { readonly outcome: Outcome | null }): VNode | null {
  if (outcome === null) return null;
  const tone = tones[outcome.kind];
  return html`<p class="outcome ${tone}" role=${tone === "good" || tone === null ? "status" : "alert"}>${tone && html`<${StatusIcon} tone=${tone} /> `}${readable(outcome.text)}</p>`;
}

/** The second click of a double click lands on whatever the first one has put there. For `onClickCapture`. */
export function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail < 2 || !(event.target instanceof HTMLButtonElement)) return;
  event.preventDefault();
  event.stopPropagation();
}
