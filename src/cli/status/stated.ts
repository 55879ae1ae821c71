/** The details of `holdfast status` leave out what its list of tasks has already stated. */
import type { StatusView } from "../../core/model/status.ts";

/** Whether a task has this diagnostic's key, or contains this text. */
export function isAlreadyReported(
  { account }: StatusView,
  problem: { readonly key: string } | string,
): boolean {
  const { now = [], byMorning = [] } = account ?? {};
  return [...now, ...byMorning].some((task) =>
    typeof problem === "string" ? `${task.text}: ${task.advice}`.includes(problem) : task.key === problem.key,
  );
}
