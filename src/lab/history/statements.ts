/**
 * Each operation as SQL. The same transaction reads the member and epoch that acknowledge it (`holdfast.epoch`).
 *
 * Registers and lists use one statement at PostgreSQL's default, read committed. It is atomic, the lock of the row puts writers
 * in order, and visible data is replicated (a commit becomes visible after its wait for standbys). Transfers and balances use
 * repeatable read, which is snapshot isolation. A transfer has several statements, so that faults hit open transactions.
 */

import type { AcknowledgedBy, Invocation, OperationResult } from "./operation.ts";
import { accounts, openingBalance } from "./operation-generator.ts";

export interface Statement {
  readonly text: string;
  readonly values: readonly unknown[];
}

export type Row = Readonly<Record<string, unknown>>;

export const schema = `
  CREATE TABLE IF NOT EXISTS history_registers (key text PRIMARY KEY, value bigint NOT NULL);
  CREATE TABLE IF NOT EXISTS history_lists (key text PRIMARY KEY, elements bigint[] NOT NULL);
  CREATE TABLE IF NOT EXISTS history_writes (run text, number integer);
  CREATE TABLE IF NOT EXISTS history_accounts (
    key text, account integer, balance bigint NOT NULL, PRIMARY KEY (key, account))`;

const leader = "leader AS (SELECT epoch, member FROM holdfast.epoch)";

/** The statement of a single-statement transaction. Transfers have their own code. */
export function statementOf(ask: Exclude<Invocation, { kind: "transfer" }>): Statement {
  switch (ask.kind) {
    case "read":
      return {
        text: `WITH ${leader} SELECT epoch, member, (SELECT value FROM history_registers WHERE key = $1) AS value FROM leader`,
        values: [ask.key],
      };
    case "write":
      return {
        text: `WITH ${leader}, written AS (
            INSERT INTO history_registers VALUES ($1, $2)
            ON CONFLICT (key) DO UPDATE SET value = excluded.value RETURNING 1)
          SELECT epoch, member FROM leader, written`,
        values: [ask.key, ask.value],
      };
    case "swap":
      return {
        text: `WITH ${leader}, written AS (
            UPDATE history_registers SET value = $3 WHERE key = $1 AND value = $2 RETURNING 1)
          SELECT epoch, member, EXISTS (SELECT FROM written) AS done FROM leader`,
        values: [ask.key, ask.from, ask.to],
      };
    case "append":
      return {
        text: `WITH ${leader}, written AS (
            INSERT INTO history_lists VALUES ($1, ARRAY[$2::bigint])
            ON CONFLICT (key) DO UPDATE SET elements = history_lists.elements || excluded.elements RETURNING 1)
          SELECT epoch, member FROM leader, written`,
        values: [ask.key, ask.value],
      };
    case "list":
      return {
        text: `WITH ${leader} SELECT epoch, member, (SELECT elements FROM history_lists WHERE key = $1) AS elements FROM leader`,
        values: [ask.key],
      };
    case "balances":
      return {
        text: `WITH ${leader} SELECT epoch, member,
            (SELECT array_agg(balance ORDER BY account) FROM history_accounts WHERE key = $1) AS balances FROM leader`,
        values: [ask.key],
      };
    default:
      return ask satisfies never;
  }
}

/** Identifies an operation in the database. */
export interface Mark {
  readonly run: string;
  readonly number: number;
}

/** Makes a statement that begins with `WITH` also record its operation, since later writes hide its other effects. */
export function marked({ text, values }: Statement, { run, number }: Mark): Statement {
  const insert = `INSERT INTO history_writes VALUES ($${values.length + 1}, $${values.length + 2})`;
  return {
    text: `WITH marked AS (${insert}),${text.slice("WITH".length)}`,
    values: [...values, run, number],
  };
}

export function marksOf(run: string): Statement {
  return { text: "SELECT number FROM history_writes WHERE run = $1 ORDER BY number", values: [run] };
}

export function resultFrom(ask: Invocation, row: Row): OperationResult {
  switch (ask.kind) {
    case "read":
      return { value: row.value === null ? null : Number(row.value) };
    case "swap":
      return { done: row.done === true };
    case "list":
      return { values: numbersFrom(row.elements) };
    case "balances":
      return { balances: numbersFrom(row.balances) };
    default:
      return {};
  }
}

export function acknowledgedBy(row: Row): AcknowledgedBy {
  return { member: String(row.member), epoch: Number(row.epoch) };
}

/** Opens a bank. Every client runs this before its first operation on the bank; only the first one has an effect. */
export function openBank(key: string): Statement {
  return {
    text: `INSERT INTO history_accounts SELECT $1, account, $2 FROM generate_series(0, $3 - 1) account
      ON CONFLICT DO NOTHING`,
    values: [key, openingBalance, accounts],
  };
}

export const currentPrimary: Statement = {
  text: `WITH ${leader} SELECT epoch, member FROM leader`,
  values: [],
};
export const beginSnapshot = "BEGIN ISOLATION LEVEL REPEATABLE READ";

/**
 * Locks both accounts in a fixed order, so that transfers never deadlock. PostgreSQL would not detect that under `clock-wrong`,
 * because libfaketime shows its timers' signal handler the real time.
 */
export function lockAccounts({ key, from, to }: Extract<Invocation, { kind: "transfer" }>): Statement {
  return {
    text: "SELECT FROM history_accounts WHERE key = $1 AND account IN ($2, $3) ORDER BY account FOR UPDATE",
    values: [key, from, to],
  };
}

export function debit(ask: Extract<Invocation, { kind: "transfer" }>): Statement {
  return {
    text: "UPDATE history_accounts SET balance = balance - $3 WHERE key = $1 AND account = $2 AND $3 <= balance RETURNING 1",
    values: [ask.key, ask.from, ask.amount],
  };
}

export function credit(ask: Extract<Invocation, { kind: "transfer" }>): Statement {
  return {
    text: "UPDATE history_accounts SET balance = balance + $3 WHERE key = $1 AND account = $2 RETURNING 1",
    values: [ask.key, ask.to, ask.amount],
  };
}

function numbersFrom(value: unknown): readonly number[] {
  return Array.isArray(value) ? value.map(Number) : [];
}
