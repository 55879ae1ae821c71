/** Polls one path of the agent's API while the page is open. */
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { ApiError, cachedGet } from "./api-client.ts";
import { agentNow, Report, readable, useStaleSince } from "./components.ts";
import { type Content, html } from "./html.ts";

const pollEveryMs = 3_000;

interface QueryState<T> {
  readonly answer: T | null;
  readonly problem: string;
  /** When `answer` arrived, if the agent has failed to respond since. */
  readonly staleSince: number | null;
  /** The previous response, and how much earlier it arrived. */
  readonly before: T | null;
  readonly sinceMs: number;
}
const nothing = { answer: null, problem: "", staleSince: null, before: null, sinceMs: 0 };

const polls = new Set<() => void>();

/** An action has changed something, so the page must not wait for its next poll. */
export function refreshQueries(): void {
  for (const poll of polls) poll();
}

/**
 * Keeps the last response while the agent is unresponsive. With `isCounter`, an identical response also
 * counts as an update.
 */
export function useQuery<T>(path: string, isCounter = false): QueryState<T> {
  const [state, setState] = useState<readonly [path: string, QueryState<T>]>([path, nothing]);
  useEffect(() => {
    let latest: QueryState<T> = nothing;
    let [fetchedAt, answeredAt, sent, received] = [0, 0, 0, 0];
    const fetchValue = cachedGet<T>(path);
    const fetchLatest = async () => {
      const number = ++sent;
      const answer = await fetchValue().catch((error: Error) => error);
      // A response that a later one has overtaken is outdated.
      if (number < received || !polls.has(poll)) return;
      received = number;
      const before = latest;
      if (answer instanceof Error) {
        const problem = answer instanceof ApiError ? answer.message : "the connection to the agent was lost";
        latest = { ...latest, problem, staleSince: latest.answer === null ? null : answeredAt };
      } else {
        if (isCounter || answer !== latest.answer || latest.problem !== "")
          latest = { ...nothing, answer, before: latest.answer, sinceMs: performance.now() - fetchedAt };
        [fetchedAt, answeredAt] = [performance.now(), agentNow()];
      }
      if (latest !== before) setState([path, latest]);
    };
    const poll = () => void fetchLatest();
    polls.add(poll);
    poll();
    const timer = setInterval(poll, pollEveryMs);
    return () => {
      polls.delete(poll);
      clearInterval(timer);
    };
  }, [path]);
  return state[0] === path ? state[1] : nothing;
}

/** Shows why a query fails, and marks what is left of its last response as old. */
export function Answer(props: { readonly query: QueryState<unknown>; readonly children?: Content }): VNode {
  const { problem, staleSince } = props.query;
  // The page's banner already says that the agent is gone.
  const isTold = useStaleSince() !== null;
  return html`${problem && !isTold && html`<p class="bad" role="alert">${readable(problem)}</p>`}
    <${Report} since=${staleSince}>${props.children}<//>`;
}
