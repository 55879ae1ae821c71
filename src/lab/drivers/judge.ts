/**
 * Compares what the clients of `workload.ts` received with the database. For the history checker the ledger, in the order of
 * its IDs, is one list, to which each transaction appends.
 */
import type { Client } from "pg";
import { monotonicNow } from "../../host/monotonic.ts";
import { checkHistory, type HistoryVerdict } from "../history/history.ts";
import type { Operation, Outcome } from "../history/operation.ts";

export interface Attempt extends Pick<Operation, "client" | "sentAt" | "doneAt"> {
  readonly tag: string;
  /** See `OnOutcome`. */
  readonly outcome: string;
  readonly id: string;
}

const key = "ledger";

export async function judge(
  reader: Client,
  attempts: readonly Attempt[],
): Promise<{ readonly history: HistoryVerdict; readonly wrong: Readonly<Record<string, number>> }> {
  const sentAt = monotonicNow();
  const { rows } = await reader.query<{ tag: string; id: string }>("select tag, id from ledger order by id");
  const sorted = attempts.toSorted((a, b) => a.sentAt - b.sentAt);
  const numbers = new Map(sorted.map(({ tag }, number) => [tag, number]));
  const operations = sorted.map(
    ({ client, sentAt, doneAt, outcome }, number): Operation => ({
      number,
      client,
      sentAt,
      doneAt,
      ask: { kind: "append", key, value: number },
      outcome: outcomeOf(outcome),
    }),
  );
  operations.push({
    number: operations.length,
    client: 0,
    sentAt,
    doneAt: monotonicNow(),
    ask: { kind: "list", key },
    outcome: { kind: "ok", told: { values: rows.map(({ tag }) => numbers.get(tag) ?? -1) }, by: null },
  });
  const ids = new Map(rows.map(({ tag, id }) => [tag, id]));
  const balances = await reader.query(`select from accounts
    left join (select low as id, count(*) as paid from ledger group by 1) l using (id)
    left join (select high as id, count(*) as received from ledger group by 1) h using (id)
    where balance <> coalesce(received, 0) - coalesce(paid, 0)`);
  const lines = await reader.query(`select from lines full join
    (select id as ledger_id, tag from ledger where split_part(tag, '-', -1)::int % 4 = 3) l using (ledger_id, tag)
    group by ledger_id, tag having count(lines.id) <> 1 or count(l.tag) <> 1`);
  return {
    history: checkHistory({ run: key, bank: { opening: [], mayOverdraw: true }, operations }),
    wrong: {
      ids: attempts.filter(({ tag, id }) => id !== "" && ids.get(tag) !== id).length,
      balances: balances.rows.length,
      lines: lines.rows.length,
    },
  };
}

/** Every SQLSTATE is a promise that the transaction did not commit. */
function outcomeOf(because: string): Outcome {
  if (because === "ok") return { kind: "ok", told: {}, by: null };
  return { kind: because === "closed" ? "unknown" : "failed", because };
}
