/** The sequential behaviour of a register, a list and a bank, which the search compares with. */
import type { Model } from "./linearize.ts";
import { type BankRules, type Operation, resultOf } from "./operation.ts";

const everything = () => true;
const nothing = () => false;

/** The state is the value; null: never written. */
export const registerModel: Model<number | null> = {
  initial: null,
  nameOf: (value) => String(value),
  step(value, operation) {
    const { ask } = operation;
    const result = resultOf(operation);
    switch (ask.kind) {
      case "read":
        return result === null || result.value === value ? value : undefined;
      case "write":
        return ask.value;
      case "swap": {
        const fits = value === ask.from;
        if (result !== null && result.done !== fits) return undefined;
        return fits ? ask.to : value;
      }
      default:
        return undefined;
    }
  },
  asksFor(value, candidates, unknown) {
    const wanted = new Set<number>();
    for (const { ask, outcome } of candidates) {
      const result = outcome.kind === "ok" ? outcome.told : {};
      if (ask.kind === "read" && result.value != null && result.value !== value) wanted.add(result.value);
      if (ask.kind !== "swap") continue;
      if (result.done && ask.from !== value) wanted.add(ask.from);
      // The operation was refused, so the register may have had any value except the one that it expected.
      if (!result.done && ask.from === value) return everything;
    }
    if (wanted.size === 0) return nothing;
    // The wanted value may come from another compare-and-set, which needs a value in turn.
    const swaps = unknown.flatMap(({ ask }) => (ask.kind === "swap" ? [ask] : []));
    for (let before = -1; before < wanted.size;) {
      before = wanted.size;
      for (const { from, to } of swaps) if (wanted.has(to)) wanted.add(from);
    }
    return ({ ask }) =>
      ask.kind === "swap" ? wanted.has(ask.to) : ask.kind === "write" && wanted.has(ask.value);
  },
};

/**
 * A list whose final order is known from a read. The state is the number of its elements that exist so far. Other elements cannot
 * be appended; the caller has to leave them out.
 */
export function listModel(order: readonly number[]): Model<number> {
  const places = new Map(order.map((value, place) => [value, place]));
  return {
    initial: 0,
    nameOf: (length) => length,
    step(length, operation) {
      const { ask } = operation;
      const result = resultOf(operation);
      switch (ask.kind) {
        case "list":
          return result === null || result.values?.length === length ? length : undefined;
        case "append":
          return places.get(ask.value) === length ? length + 1 : undefined;
        default:
          return undefined;
      }
    },
    // Only one element can be next.
    asksFor: () => everything,
  };
}

/**
 * The same model without SEARCH-4. If overdrafts are forbidden, `bankModel` misses one case: two transfers with unknown outcome,
 * of which one covers the other, before a transfer that would be covered without them.
 */
export function slowBankModel(rules: BankRules): Model<readonly number[]> {
  return { ...bankModel(rules), asksFor: () => everything };
}

/** The state is the balance of each account. A transfer writes all that it reads, so snapshot isolation permits no write skew here. */
export function bankModel(rules: BankRules): Model<readonly number[]> {
  const model: Model<readonly number[]> = {
    initial: rules.opening,
    nameOf: (balances) => balances.join(),
    step(balances, operation) {
      const { ask } = operation;
      const result = resultOf(operation);
      switch (ask.kind) {
        case "balances":
          return result === null || isSame(result.balances, balances) ? balances : undefined;
        case "transfer": {
          const held = balances[ask.from];
          const covered = held !== undefined && (rules.mayOverdraw || ask.amount <= held);
          if (result !== null && result.done !== covered) return undefined;
          return covered ? moved(balances, operation) : balances;
        }
        default:
          return undefined;
      }
    },
    asksFor(balances, candidates) {
      // Covered transfers can swap places with others. Reads of the balances and refused transfers cannot.
      return candidates.some((one) => model.step(balances, one) === undefined) ? everything : nothing;
    },
  };
  return model;
}

function moved(balances: readonly number[], { ask }: Operation): readonly number[] {
  if (ask.kind !== "transfer" || ask.from === ask.to || ask.amount === 0) return balances;
  return balances.map((balance, account) => {
    if (account === ask.from) return balance - ask.amount;
    return account === ask.to ? balance + ask.amount : balance;
  });
}

function isSame(one: readonly number[] | undefined, other: readonly number[]): boolean {
  return one?.length === other.length && other.every((balance, account) => balance === one[account]);
}
