/** Polls one path of the agent's API while the page is open. */
import { useEffect, useState } from "preact/hooks";
import { cachedGet } from "./api-client.ts";

const pollEveryMs = 3_000;

interface QueryState<T> {
  readonly answer: T | null;
  readonly problem: string;
  /** The previous response, and how much earlier it arrived. */
  readonly before: T | null;
  readonly sinceMs: number;
}
const nothing = { answer: null, problem: "", before: null, sinceMs: 0 };

/**
 * Keeps the last response while the agent is unresponsive. With `isCounter`, an identical response also
 * counts as an update.
 */
export function useQuery<T>(path: string, isCounter = false): QueryState<T> {
  const [state, setState] = useState<QueryState<T>>(nothing);
  useEffect(() => {
    let isOpen = true;
    let latest: QueryState<T> = nothing;
    let fetchedAt = 0;
    const fetchValue = cachedGet<T>(path);
    const poll = async () => {
      try {
        const answer = await fetchValue();
        if (isCounter || answer !== latest.answer || latest.problem !== "")
          latest = { answer, problem: "", before: latest.answer, sinceMs: performance.now() - fetchedAt };
        fetchedAt = performance.now();
      } catch (error) {
        latest = { ...latest, problem: (error as Error).message };
      }
      if (isOpen) setState(latest);
    };
    setState(nothing);
    void poll();
    const timer = setInterval(() => void poll(), pollEveryMs);
    return () => {
      isOpen = false;
      clearInterval(timer);
    };
  }, [path]);
  return state;
}
