/** The on-call summary of the current situation, shared by `status`, the console and notifications. */

import type { Urgency } from "./notification.ts";

export interface SituationView {
  readonly customers: Verdict;
  /** Sentences, without full stops, that name the primary and its successor. */
  readonly writes: readonly string[];
  /** `act`: an operator must act now. `wait`: recovery is in progress. `rest`: no action is needed before morning. */
  readonly you: "act" | "wait" | "rest";
  /** Tasks that need an operator immediately. */
  readonly now: readonly Todo[];
  /** What Holdfast will do automatically, one sentence each. */
  readonly byItself: readonly string[];
  /** Tasks that can wait until the next morning. */
  readonly byMorning: readonly Todo[];
  /** Tasks without a deadline. */
  readonly whenYouLike: readonly Todo[];
  /** What the loss of one more region would mean. The string is empty if that loss would cause at most a pause. */
  readonly until: string;
}

export interface Verdict {
  readonly tone: "good" | "warn" | "bad";
  readonly text: string;
  /** Whether customers are served. */
  readonly served: "yes" | "no" | "unknown";
  /** With `yes`: `requests` if a request or SQL connection has recently succeeded. */
  readonly basis?: "requests" | "health-checks";
}

export interface Todo {
  /** The key of the underlying diagnostic. */
  readonly key: string;
  readonly text: string;
  /** What the operator should do, and where. The string is empty if the text already says so. */
  readonly advice: string;
  readonly urgency: Urgency;
  /** The conditions that this one causes, if any. */
  readonly effects?: readonly {
    readonly key: string;
    readonly text: string;
    /** The service or member that it is about. */
    readonly subject: string;
  }[];
}
