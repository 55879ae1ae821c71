/**
 * Reduces a history to the few operations that contradict one another, for people to read.
 *
 * Two ways to weaken a history never make a valid one invalid: leaving out an operation that did not change the object, and
 * turning the outcome of a write into unknown. The witness is what is still invalid when no single operation can be weakened
 * further. (A write cannot be left out, because a read of its value would then be invalid.)
 */
import type { Linearized } from "./linearize.ts";
import { dueBy, mayWrite, type Operation } from "./operation.ts";

/** Most searches in total. Each one covers less than the one before, and together they cost about two searches of the whole. */
const searchesMax = 300;

type Operations = readonly Operation[];

/** `operations` must be invalid by `search`. The result is invalid too, and minimal unless `searchesMax` was reached. */
export function shrink(operations: Operations, search: (some: Operations) => Linearized): Operations {
  let searches = 0;
  const isBad = (some: Operations) => ++searches <= searchesMax && search(some).kind === "invalid";

  let kept = shortestPrefix(operations, isBad);
  // As in delta debugging: halves first, then smaller parts, until no single operation can be weakened.
  const firm = () => kept.filter(({ outcome }) => outcome.kind === "ok");
  for (let size = Math.ceil(firm().length / 2), isDone = false; !isDone && searches < searchesMax;) {
    let weakened = 0;
    for (let at = 0; at < firm().length && searches < searchesMax;) {
      const chunk = new Set(firm().slice(at, at + size));
      const weaker = weaken(kept, (operation) => chunk.has(operation));
      if (isBad(weaker)) {
        kept = weaker;
        weakened += chunk.size;
      } else at += size;
    }
    isDone = size === 1 && weakened === 0;
    size = Math.max(1, Math.floor(size / 2));
  }
  return kept;
}

/** The history up to the first answer that cannot be explained. */
function shortestPrefix(operations: Operations, isBad: (some: Operations) => boolean): Operations {
  const instants = operations
    .filter(({ outcome }) => outcome.kind === "ok")
    .map(dueBy)
    .sort((a, b) => a - b);
  const until = (index: number) => {
    const end = instants[index] ?? Number.POSITIVE_INFINITY;
    const begun = operations.filter(({ sentAt }) => sentAt <= end);
    return weaken(begun, (operation) => end < dueBy(operation));
  };
  let [low, high] = [0, instants.length - 1];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (isBad(until(middle))) high = middle;
    else low = middle + 1;
  }
  const prefix = until(high);
  return isBad(prefix) ? prefix : operations;
}

function weaken(operations: Operations, which: (operation: Operation) => boolean): Operations {
  return operations.flatMap((operation): Operations => {
    if (operation.outcome.kind === "ok" && !which(operation)) return [operation];
    if (!mayWrite(operation)) return [];
    return [{ ...operation, outcome: { kind: "unknown", because: "not needed" } }];
  });
}
