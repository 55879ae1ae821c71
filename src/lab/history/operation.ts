/** The operations of a history, with their answers. */
import type { Epoch, MemberName } from "../../core/model/id.ts";
import type { InstantMs } from "../../core/model/time.ts";

/**
 * An operation on one of three kinds of objects, each named by its key: a register with a whole number or nothing, a list that
 * only grows at its end, and a bank with accounts 0, 1, 2, ...
 */
export type Invocation =
  | { readonly kind: "read"; readonly key: string }
  | { readonly kind: "write"; readonly key: string; readonly value: number }
  /** Compare-and-set. */
  | { readonly kind: "swap"; readonly key: string; readonly from: number; readonly to: number }
  | { readonly kind: "append"; readonly key: string; readonly value: number }
  | { readonly kind: "list"; readonly key: string }
  /** Refused if it would overdraw `from` and the bank forbids that. */
  | {
      readonly kind: "transfer";
      readonly key: string;
      readonly from: number;
      readonly to: number;
      readonly amount: number;
    }
  /** All accounts in one snapshot. */
  | { readonly kind: "balances"; readonly key: string };

export interface OperationResult {
  /** Result of `read`; null: never written. */
  readonly value?: number | null;
  /** Result of `swap` and `transfer`: whether it took effect. */
  readonly done?: boolean;
  /** Result of `list`. */
  readonly values?: readonly number[];
  /** Result of `balances`, by account. */
  readonly balances?: readonly number[];
}

/** The member that acknowledged the operation, read in the same transaction. */
export interface AcknowledgedBy {
  readonly member: MemberName;
  readonly epoch: Epoch;
}

export type Outcome =
  | { readonly kind: "ok"; readonly told: OperationResult; readonly by: AcknowledgedBy | null }
  /** The operation has certainly no effect, now or later. */
  | { readonly kind: "failed"; readonly because: string }
  /** The operation takes effect once, at any time after it was sent, or never. */
  | { readonly kind: "unknown"; readonly because: string };

export interface Operation {
  /** 0, 1, 2, ...: identifies the operation in findings. */
  readonly number: number;
  /** A client has at most one operation in flight. */
  readonly client: number;
  readonly sentAt: InstantMs;
  /** When the client got its answer, or gave up. */
  readonly doneAt: InstantMs;
  readonly ask: Invocation;
  readonly outcome: Outcome;
}

export interface BankRules {
  /** Opening balances, by account. */
  readonly opening: readonly number[];
  readonly mayOverdraw: boolean;
}

export interface History {
  /** Name of the run: prefix of every key. */
  readonly run: string;
  /** Holds for every bank in the history. */
  readonly bank: BankRules;
  /** Ordered by sending. */
  readonly operations: readonly Operation[];
  /** Numbers of the operations whose transactions the final database holds. Absent: that was not read. */
  readonly stored?: readonly number[];
}

export type ObjectKind = "register" | "list" | "bank";

export function objectOf(ask: Invocation): ObjectKind {
  switch (ask.kind) {
    case "read":
    case "write":
    case "swap":
      return "register";
    case "append":
    case "list":
      return "list";
    case "transfer":
    case "balances":
      return "bank";
    default:
      return ask satisfies never;
  }
}

/** Returns the operation's result, or null if it was not acknowledged. */
export function resultOf(operation: Operation): OperationResult | null {
  return operation.outcome.kind === "ok" ? operation.outcome.told : null;
}

/** Whether the operation may have changed its object. False if the answer says that it did nothing. */
export function mayWrite(operation: Operation): boolean {
  const { ask, outcome } = operation;
  if (outcome.kind === "failed") return false;
  if (ask.kind === "read" || ask.kind === "list" || ask.kind === "balances") return false;
  return !(outcome.kind === "ok" && outcome.told.done === false);
}

/** When the operation must have taken effect; infinite unless it was acknowledged. */
export function dueBy(operation: Operation): InstantMs {
  return operation.outcome.kind === "ok" ? operation.doneAt : Number.POSITIVE_INFINITY;
}

/** One operation as a line of text: `#12 client 3: append l0 7 ...`. */
export function describe(operation: Operation): string {
  const { number, client, ask, outcome, sentAt, doneAt } = operation;
  const until = outcome.kind === "ok" ? doneAt.toFixed(3) : "...";
  return `#${number} client ${client}: ${invocationText(ask)}${outcomeText(outcome)} [${sentAt.toFixed(3)}, ${until}]`;
}

function invocationText(ask: Invocation): string {
  switch (ask.kind) {
    case "write":
    case "append":
      return `${ask.kind} ${ask.key} ${ask.value}`;
    case "swap":
      return `swap ${ask.key} ${ask.from} -> ${ask.to}`;
    case "transfer":
      return `transfer ${ask.key} ${ask.amount} from ${ask.from} to ${ask.to}`;
    default:
      return `${ask.kind} ${ask.key}`;
  }
}

function outcomeText(outcome: Outcome): string {
  if (outcome.kind !== "ok") return ` ${outcome.kind} (${outcome.because})`;
  const { told, by } = outcome;
  const result = told.value ?? told.values ?? told.balances ?? told.done;
  const text = result === undefined ? ("value" in told ? " = null" : "") : ` = ${JSON.stringify(result)}`;
  return by === null ? text : `${text} by ${by.member}@${by.epoch}`;
}
