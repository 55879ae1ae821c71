/** Checks a register: values that were never written, lost and stale values, and then the search. */
import { type Checked, type Finding, finding, found } from "./finding.ts";
import { type Linearized, linearize } from "./linearize.ts";
import { registerModel } from "./models.ts";
import { mayWrite, type Operation, resultOf } from "./operation.ts";
import { searchObject } from "./search.ts";

/** `operations`: all operations on one register. */
export function checkRegister(key: string, operations: readonly Operation[], stepsMax: number): Checked {
  const named = namedFindings(key, operations);
  if (named.length > 0) return found(named);
  return searchObject(key, operations, stepsMax, searchRegister, (firm) => {
    const seen = new Set(firm.map(seenBy));
    return operations.filter((operation) => mayWrite(operation) && seen.has(writtenBy(operation)));
  });
}

export function searchRegister(operations: readonly Operation[], stepsMax: number): Linearized {
  return linearize(registerModel, observed(operations), stepsMax);
}

function namedFindings(key: string, operations: readonly Operation[]): readonly Finding[] {
  const writersOf = Map.groupBy(operations.filter(writes), (operation) => writtenBy(operation));
  const acknowledged = operations.filter((operation) => mayWrite(operation) && resultOf(operation) !== null);
  const reads = operations.filter((operation) => seenBy(operation) !== undefined);
  const last = reads.filter(({ ask }) => ask.kind === "read").sort((a, b) => b.sentAt - a.sentAt)[0];

  /** A write that was acknowledged before `look` was sent, and that certainly came after every write that could explain `look`. */
  const missedBy = (read: Operation): Operation | undefined => {
    const value = seenBy(read);
    const writers = value === null ? [] : (writersOf.get(value) ?? []).filter(mayWrite);
    return acknowledged.find(
      (newer) =>
        newer.doneAt < read.sentAt &&
        writers.every(
          (writer) => writer !== newer && resultOf(writer) !== null && writer.doneAt < newer.sentAt,
        ),
    );
  };

  return reads.flatMap((read): Finding[] => {
    const value = seenBy(read);
    const writers = value === null ? [] : (writersOf.get(value) ?? []);
    if (value !== null && !writers.some(mayWrite))
      return writers.length === 0
        ? [finding("never-written", key, `${value} was seen and never written`, [read])]
        : [
            finding("failed-write-read", key, `${value} was seen, and its write had failed`, [
              ...writers,
              read,
            ]),
          ];
    const missed = missedBy(read);
    if (missed === undefined) return [];
    // If even the last read misses the write, the write is lost.
    const isLost = last !== undefined && missedBy(last) !== undefined;
    const witness = [...writers.filter(mayWrite), missed, read];
    return isLost
      ? [finding("lost-write", key, `${writtenBy(missed)} was acknowledged, and is gone`, witness)]
      : [
          finding(
            "stale-read",
            key,
            `${writtenBy(missed)} was acknowledged before the read was sent`,
            witness,
          ),
        ];
  });
}

/** Whether the operation tried to write, with any outcome. A compare-and-set whose condition was false wrote nothing. */
function writes({ ask, outcome }: Operation): boolean {
  if (ask.kind === "swap") return !(outcome.kind === "ok" && outcome.told.done === false);
  return ask.kind === "write";
}

function writtenBy({ ask }: Operation): number | undefined {
  if (ask.kind === "write") return ask.value;
  return ask.kind === "swap" ? ask.to : undefined;
}

/** Returns the value that the operation proves to have existed, if any. */
function seenBy(operation: Operation): number | null | undefined {
  const result = resultOf(operation);
  if (result === null) return undefined;
  if (operation.ask.kind === "read") return result.value;
  return operation.ask.kind === "swap" && result.done === true ? operation.ask.from : undefined;
}

/**
 * Leaves out writes with unknown outcome that no answer can show, because an explanation that uses one also works without it. The
 * exception is a refused compare-and-set, which may need any such write to hide the value that it expected. So the earliest ones
 * stay, one for each refused operation.
 */
function observed(operations: readonly Operation[]): readonly Operation[] {
  const wanted = new Set<number | null | undefined>();
  let refused = 0;
  for (const operation of operations) {
    const { ask, outcome } = operation;
    wanted.add(seenBy(operation));
    if (ask.kind !== "swap") continue;
    wanted.add(ask.from);
    if (outcome.kind === "ok" && outcome.told.done === false) refused++;
  }
  const isNeeded = (operation: Operation) =>
    operation.outcome.kind !== "unknown" || operation.ask.kind !== "write" || wanted.has(operation.ask.value);
  const spare = operations
    .filter((operation) => !isNeeded(operation))
    .sort((a, b) => a.sentAt - b.sentAt)
    .slice(0, refused);
  return operations.filter((operation) => isNeeded(operation) || spare.includes(operation));
}
