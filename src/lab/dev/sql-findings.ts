/** Findings from the SQL that a service has sent: jobs that run in every region, and transactions that a failover would break. */
import type { SpanMs } from "../../core/model/time.ts";
import type { Outlook, TransactionKind } from "./sql-transactions.ts";
import type { Finding } from "./verdict.ts";

/** Region -> its transactions so far. */
export type SqlSnapshot = ReadonlyMap<string, readonly TransactionKind[]>;

/** The kinds that ran between two snapshots, once for each region. A region that was killed has counted again from 0. */
function between(before: SqlSnapshot, after: SqlSnapshot): readonly TransactionKind[] {
  return [...after].flatMap(([region, kinds]) =>
    kinds.filter(
      ({ text, outlook, count }) =>
        count !== before.get(region)?.find((one) => one.text === text && one.outlook === outlook)?.count,
    ),
  );
}

function listed(kinds: readonly TransactionKind[]): string {
  const texts = [...new Set(kinds.map(({ text }) => `"${text}"`))];
  return `${texts.slice(0, 3).join(", ")}${3 < texts.length ? `, and ${texts.length - 3} more` : ""}`;
}

/** The snapshots are from the start and the end of `idleMs` without requests. */
export function jobFindings(before: SqlSnapshot, after: SqlSnapshot, idleMs: SpanMs): readonly Finding[] {
  const writes = between(before, after).filter((kind) => kind.writes);
  const duplicated = [...Map.groupBy(writes, ({ text }) => text).values()].filter(
    (kinds) => 1 < kinds.length,
  );
  const fix = "list it under singletons in holdfast.yaml";
  const text =
    duplicated.length > 0
      ? `unprotected: a job runs in several regions at once. Without any request, each of them sent ${listed(duplicated.flat())}. Unless the job takes a lock, it does its work once per region: ${fix}`
      : `not checked: scheduled jobs. None wrote in several regions during ${idleMs / 1000} s without requests, but a less frequent job would run once per region. If you have one, ${fix}`;
  return [{ kind: "note", route: null, text }];
}

const outlookTexts: Readonly<Record<Outlook, string>> = {
  continues: "would continue after a failover, unless the rows that they have read change meanwhile",
  "generated-values":
    "would get error 40001 in a failover if a generated value that the client has seen, such as an ID or now(), comes out differently; retry them",
  "not-replayed":
    "would get error 40001 in a failover, because they use COPY or an advisory lock; retry them",
  locks:
    "would get error 40001 in a failover, because they lock a table or an existing row, unless replayAfterLocks is set; retry them",
  function:
    "would continue after a failover if the functions that they call only read; otherwise their connection closes, so call those inside BEGIN and COMMIT",
  closes: "would lose their connection in a failover, possibly with an unknown outcome",
  listens: "lose their connection in every failover and switchover; reconnect and LISTEN again",
};

/** `isContinuityOn`: the data store is synchronous, and has session continuity. */
export function transactionFindings(
  before: SqlSnapshot,
  after: SqlSnapshot,
  isContinuityOn: boolean,
): readonly Finding[] {
  // A client listens from its start, long before a drill.
  const listening = [...after.values()].flat().filter(({ outlook }) => outlook === "listens");
  const kinds = [...between(before, after), ...listening];
  if (kinds.length === 0 || isContinuityOn) return outlookFindings(kinds);
  const text =
    "no open transaction would survive a failover: retry them, or turn on sessionContinuity, which needs synchronous replication";
  return [{ kind: "note", route: null, text }, ...outlookFindings(listening)];
}

function outlookFindings(kinds: readonly TransactionKind[]): readonly Finding[] {
  return [...Map.groupBy(kinds, ({ outlook }) => outlook)].map(([outlook, group]) => ({
    kind: outlook === "continues" ? "good" : "note",
    route: null,
    text: `judging by their SQL, these transactions ${outlookTexts[outlook]}: ${listed(group)}`,
  }));
}
