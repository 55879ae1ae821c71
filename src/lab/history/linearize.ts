/**
 * Searches for an order of operations that explains all answers, which shows that an object behaved like a single copy.
 *
 * The algorithm of Wing and Gong 1993 with the cache of Lowe 2017 (a set of operations that led to a state is not tried twice),
 * and five additions that do not change the result:
 *
 * - A read that fits is taken at once, because it would not fit better later. (This does not hold for a write of the
 *   current value, which may be needed after another write.)
 * - SEARCH-2. An operation with unknown outcome may be left out. So of two paths to the same state with the same acknowledged
 *   operations, the one with fewer unknown ones is enough.
 * - SEARCH-3. Paths that explain many operations with few unknown ones come first. Each unknown one costs as much as
 *   `unknownCost` acknowledged ones, so that the search guesses close to the place that needs it, and tries one guess before two.
 * - SEARCH-4. An operation with unknown outcome is tried only if a possible next operation needs it (`asksFor`). Earlier it would
 *   change nothing.
 * - The search ends after `stepsMax` steps with the result `unknown`.
 *
 * An operation precedes another if its answer came before the other was sent. Otherwise the two are concurrent.
 */
import type { InstantMs } from "../../core/model/time.ts";
import { dueBy, mayWrite, type Operation } from "./operation.ts";

/** The sequential behaviour of an object. */
export interface Model<State> {
  readonly initial: State;
  /** States with the same name are equal. */
  nameOf(state: State): string | number;
  /** Returns the state after the operation, or undefined if its result is impossible in this state. */
  step(state: State, operation: Operation): State | undefined;
  /**
   * SEARCH-4: selects the operations in `unknown` that are worth a try now, because alone or together they change the answer to
   * one of `candidates`, the acknowledged operations that may be next.
   */
  asksFor(
    state: State,
    candidates: readonly Operation[],
    unknown: readonly Operation[],
  ): (operation: Operation) => boolean;
}

export type Linearized =
  | { readonly kind: "valid"; readonly steps: number }
  | {
      readonly kind: "invalid";
      readonly steps: number;
      /** Number of acknowledged operations that the best attempt could explain. */
      readonly explained: number;
    }
  | { readonly kind: "unknown"; readonly steps: number; readonly because: string };

/** A point in the search: the operations that have taken effect, and the resulting state. */
interface SearchNode<State> {
  readonly state: State;
  /** The first acknowledged operation, ordered by sending, that has not taken effect. */
  readonly low: number;
  /** The later ones that have, ascending. */
  readonly beyond: readonly number[];
  readonly acknowledged: number;
  /** The operations with unknown outcome that have taken effect, as bits. */
  readonly unknown: bigint;
  readonly guesses: number;
}

/** SEARCH-3. Above 2, so that one guess a few operations earlier is tried before two guesses here. */
const unknownCost = 4;

export function linearize<State>(
  model: Model<State>,
  operations: readonly Operation[],
  stepsMax: number,
): Linearized {
  const acknowledged = bySending(operations.filter(({ outcome }) => outcome.kind === "ok"));
  const unknown = bySending(operations.filter(({ outcome }) => outcome.kind === "unknown"));
  const frontier = new Frontier<State>(acknowledged.length, unknown.length);
  const seen = new VisitedNodes<State>(model);
  frontier.add({ state: model.initial, low: 0, beyond: [], acknowledged: 0, unknown: 0n, guesses: 0 });

  let steps = 0;
  let explained = 0;
  for (let node = frontier.take(); node !== null; node = frontier.take()) {
    const { low, beyond, state } = node;
    explained = Math.max(explained, node.acknowledged);
    if (node.acknowledged === acknowledged.length) return { kind: "valid", steps };
    if (steps > stepsMax)
      return { kind: "unknown", steps, because: `no result within ${stepsMax} steps of the search` };

    const { candidates, before } = candidatesAt(acknowledged, low, beyond);
    const next: SearchNode<State>[] = [];
    let isFree = false;
    for (const index of candidates) {
      steps++;
      const operation = acknowledged[index] as Operation;
      const after = model.step(state, operation);
      if (after === undefined) continue;
      isFree = !mayWrite(operation);
      if (isFree) next.length = 0;
      next.push({
        ...node,
        ...taking(low, beyond, index),
        state: after,
        acknowledged: node.acknowledged + 1,
      });
      if (isFree) break;
    }
    if (!isFree) {
      const open = unknown.flatMap((operation, index) => {
        const bit = 1n << BigInt(index);
        return operation.sentAt <= before && (node.unknown & bit) === 0n ? [{ operation, bit }] : [];
      });
      const isAskedFor = model.asksFor(
        state,
        candidates.map((one) => acknowledged[one] as Operation),
        open.map(({ operation }) => operation),
      );
      for (const { operation, bit } of open) {
        if (!isAskedFor(operation)) continue;
        steps++;
        const after = model.step(state, operation);
        // An operation that changes nothing is not needed.
        if (after === undefined || after === state) continue;
        next.push({ ...node, state: after, unknown: node.unknown | bit, guesses: node.guesses + 1 });
      }
    }
    // Reversed, because the last one added is taken first: the operation with the first answer, then the others, then the
    // guesses.
    for (const one of next.reverse()) if (seen.isNew(one)) frontier.add(one);
  }
  return { kind: "invalid", steps, explained };
}

function bySending(operations: readonly Operation[]): readonly Operation[] {
  return [...operations].sort((a, b) => a.sentAt - b.sentAt || a.number - b.number);
}

/** The possible next operations: those sent before the first answer to any open one. Ordered by answer. */
function candidatesAt(
  acknowledged: readonly Operation[],
  low: number,
  beyond: readonly number[],
): { readonly candidates: readonly number[]; readonly before: InstantMs } {
  let before = Number.POSITIVE_INFINITY;
  const candidates: number[] = [];
  for (let index = low, skip = 0; index < acknowledged.length; index++) {
    const operation = acknowledged[index] as Operation;
    if (before < operation.sentAt) break;
    if (beyond[skip] === index) {
      skip++;
      continue;
    }
    before = Math.min(before, dueBy(operation));
    candidates.push(index);
  }
  const dueAt = (index: number) => (acknowledged[index] as Operation).doneAt;
  return {
    candidates: candidates
      .filter((index) => (acknowledged[index] as Operation).sentAt <= before)
      .sort((a, b) => dueAt(a) - dueAt(b)),
    before,
  };
}

function taking(
  low: number,
  beyond: readonly number[],
  index: number,
): Pick<SearchNode<never>, "low" | "beyond"> {
  if (index !== low) {
    const at = beyond.findIndex((one) => index < one);
    return { low, beyond: at < 0 ? [...beyond, index] : beyond.toSpliced(at, 0, index) };
  }
  let next = low + 1;
  let skip = 0;
  while (beyond[skip] === next) {
    next++;
    skip++;
  }
  return { low: next, beyond: skip === 0 ? beyond : beyond.slice(skip) };
}

/** Points still to be tried, in the order of SEARCH-3. */
class Frontier<State> {
  readonly #buckets: SearchNode<State>[][] = [];
  readonly #floor: number;
  #highest = -1;

  constructor(acknowledged: number, unknown: number) {
    this.#floor = unknown * unknownCost;
    for (let i = 0; i <= this.#floor + acknowledged; i++) this.#buckets.push([]);
  }

  add(node: SearchNode<State>): void {
    const bucket = this.#floor + node.acknowledged - unknownCost * node.guesses;
    this.#buckets[bucket]?.push(node);
    this.#highest = Math.max(this.#highest, bucket);
  }

  take(): SearchNode<State> | null {
    while (0 <= this.#highest) {
      const node = this.#buckets[this.#highest]?.pop();
      if (node) return node;
      this.#highest--;
    }
    return null;
  }
}

/** Most sets to compare with at one point. Further ones are forgotten, which costs steps but does not change the result. */
const setsMax = 64;

/** SEARCH-2. The smallest sets of unknown operations for each state and set of acknowledged ones. */
class VisitedNodes<State> {
  readonly #model: Model<State>;
  readonly #unknown = new Map<string, readonly bigint[]>();

  constructor(model: Model<State>) {
    this.#model = model;
  }

  isNew({ low, beyond, state, unknown }: SearchNode<State>): boolean {
    const name = `${low};${beyond.join()};${this.#model.nameOf(state)}`;
    const known = this.#unknown.get(name);
    if (known?.some((fewer) => (fewer & unknown) === fewer)) return false;
    if ((known?.length ?? 0) < setsMax)
      this.#unknown.set(name, [...(known ?? []).filter((more) => (more & unknown) !== unknown), unknown]);
    return true;
  }
}
