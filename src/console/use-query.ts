/** Polls one path of the agent's API while the page is open. */
import { useEffect, useState } from "preact/hooks";
import { cachedGet } from "./api-client.ts";

const lookEveryMs = 3_000;

interface Heard<T> {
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
export function useQuery<T>(path: string, isCounter = false): Heard<T> {
  const [state, setState] = useState<Heard<T>>(nothing);
  useEffect(() => {
    let isOpen = true;
    let heard: Heard<T> = nothing;
    let heardAt = 0;
    const ask = cachedGet<T>(path);
    const look = async () => {
      try {
        const answer = await ask();
        if (isCounter || answer !== heard.answer || heard.problem !== "")
          heard = { answer, problem: "", before: heard.answer, sinceMs: performance.now() - heardAt };
        heardAt = performance.now();
      } catch (error) {
        heard = { ...heard, problem: (error as Error).message };
      }
      if (isOpen) setState(heard);
    };
    setState(nothing);
    void look();
    const timer = setInterval(() => void look(), lookEveryMs);
    return () => {
      isOpen = false;
      clearInterval(timer);
    };
  }, [path]);
  return state;
}
