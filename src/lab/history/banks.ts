/** Checks a bank: every snapshot keeps the sum, no account is overdrawn, and then the search, which finds lost transfers. */
import { type Checked, type Finding, finding, found } from "./finding.ts";
import { type Linearized, linearize } from "./linearize.ts";
import { bankModel, slowBankModel } from "./models.ts";
import { type BankRules, dueBy, mayWrite, type Operation, resultOf } from "./operation.ts";
import { searchObject } from "./search.ts";

/** `operations`: all operations on one bank. */
export function checkBank(
  key: string,
  operations: readonly Operation[],
  rules: BankRules,
  stepsMax: number,
): Checked {
  const named = operations.flatMap((operation) => snapshotFindings(key, operation, rules));
  if (named.length > 0) return found(named);
  const search = (some: readonly Operation[], max: number) => searchBank(some, rules, max);
  return searchObject(key, operations, stepsMax, search, (firm) => {
    const lastAt = firm.reduce((last, one) => Math.max(last, dueBy(one)), -Infinity);
    return operations.filter((one) => mayWrite(one) && one.sentAt <= lastAt);
  });
}

/**
 * Searches for an order of the operations, because a lost transfer keeps the sum and shows only there. The bank counts as one
 * object: a transfer writes every account that it reads, and balances are read in one snapshot, so that the anomalies of snapshot
 * isolation cannot occur.
 */
export function searchBank(operations: readonly Operation[], rules: BankRules, stepsMax: number): Linearized {
  const result = linearize(bankModel(rules), operations, stepsMax);
  if (result.kind !== "invalid" || rules.mayOverdraw) return result;
  return linearize(slowBankModel(rules), operations, stepsMax);
}

function snapshotFindings(key: string, operation: Operation, rules: BankRules): readonly Finding[] {
  const balances = resultOf(operation)?.balances;
  if (operation.ask.kind !== "balances" || balances === undefined) return [];
  const findings: Finding[] = [];
  const [held, opened] = [sum(balances), sum(rules.opening)];
  if (balances.length !== rules.opening.length)
    findings.push(
      finding("sum-changed", key, `${balances.length} of ${rules.opening.length} accounts exist`, [
        operation,
      ]),
    );
  else if (held !== opened)
    findings.push(finding("sum-changed", key, `the sum is ${held}, and was ${opened}`, [operation]));
  const account = balances.findIndex((balance) => balance < 0);
  if (!rules.mayOverdraw && 0 <= account)
    findings.push(finding("overdrawn", key, `account ${account} holds ${balances[account]}`, [operation]));
  return findings;
}

function sum(balances: readonly number[]): number {
  return balances.reduce((total, balance) => total + balance, 0);
}
