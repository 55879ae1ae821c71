/**
 * Checks the acknowledgements: never two members at the same time, and never a lower epoch than before, for one client or between
 * clients.
 *
 * For writes it does all checks of `oracle/writers.ts`, in the order in which clients got their responses. An edge
 * delivers the outcome of an in-doubt commit after the failover, which is no overlap if the final database holds the write. For reads, each client
 * must see epochs only rise, and an operation that is sent after any client has seen an epoch must not be answered in a lower
 * one. A read that the network delivers late is harmless, because its result was true at the time.
 */
import type { RequestRecord } from "../load/record.ts";
import type { Violation } from "../oracle/evidence.ts";
import { checkWriters } from "../oracle/writers.ts";
import { type Checked, type Finding, type FindingKind, finding, found } from "./finding.ts";
import { type AcknowledgedBy, type History, mayWrite, type Operation } from "./operation.ts";

type Acknowledged = Operation & { readonly by: AcknowledgedBy };

export function checkAcknowledgements({ operations, stored }: History): Checked {
  const acknowledged = operations
    .flatMap((operation): Acknowledged[] => {
      const by = operation.outcome.kind === "ok" ? operation.outcome.by : null;
      return by === null ? [] : [{ ...operation, by }];
    })
    .sort((a, b) => a.doneAt - b.doneAt);
  return found([
    ...writerFindings(acknowledged, new Set(stored)),
    ...sharedEpochs(acknowledged),
    ...perClient(acknowledged),
    ...inTotal(acknowledged),
  ]);
}

function writerFindings(
  acknowledged: readonly Acknowledged[],
  stored: ReadonlySet<number>,
): readonly Finding[] {
  const writes = acknowledged.filter(mayWrite);
  const rows = writes.flatMap(({ number, by }) =>
    stored.has(number) ? [{ id: String(number), ...by }] : [],
  );
  const { violations } = checkWriters(writes.map(requestOf), rows);
  return violations.flatMap(({ kind, because }) => {
    const ours = kindOf[kind];
    return ours === undefined ? [] : [{ kind: ours, key: "", because, witness: [] }];
  });
}

const kindOf: Readonly<Partial<Record<Violation["kind"], FindingKind>>> = {
  overlap: "overlap",
  "epoch-went-down": "epoch-went-down",
};

/** An operation as a request for the load's oracle, which uses only its times and its receipt. */
function requestOf({ number, client, sentAt, doneAt, by }: Acknowledged): RequestRecord {
  return {
    number,
    kind: "unsafe-order",
    place: `client ${client}`,
    dueAt: sentAt,
    lastTryAt: sentAt,
    doneAt,
    status: 0,
    failure: "",
    edge: "",
    region: "",
    tries: 1,
    heldMs: 0,
    receipt: { id: String(number), ...by, byMember: by.member, byEpoch: by.epoch, replayed: false },
  };
}

/** Includes reads. */
function sharedEpochs(acknowledged: readonly Acknowledged[]): readonly Finding[] {
  return [...Map.groupBy(acknowledged, ({ by }) => by.epoch)].flatMap(([epoch, some]) => {
    const other = some.find(({ by }) => by.member !== some[0]?.by.member);
    const witness = other && some[0] ? [some[0], other] : [];
    return other ? [finding("epoch-shared", "", `epoch ${epoch} had two members`, witness)] : [];
  });
}

function perClient(acknowledged: readonly Acknowledged[]): readonly Finding[] {
  return [...Map.groupBy(acknowledged, ({ client }) => client)].flatMap(([client, some]) => {
    const findings: Finding[] = [];
    let highest: Acknowledged | null = null;
    for (const one of some) {
      if (highest !== null && one.by.epoch < highest.by.epoch)
        findings.push(
          finding("epoch-went-down", "", `client ${client} went back to an older epoch`, [highest, one]),
        );
      else highest = one;
    }
    return findings;
  });
}

function inTotal(acknowledged: readonly Acknowledged[]): readonly Finding[] {
  const findings: Finding[] = [];
  let highest: Acknowledged | null = null;
  let next = 0;
  for (const one of acknowledged.toSorted((a, b) => a.sentAt - b.sentAt)) {
    for (; next < acknowledged.length && (acknowledged[next] as Acknowledged).doneAt < one.sentAt; next++) {
      const done = acknowledged[next] as Acknowledged;
      if (highest === null || highest.by.epoch < done.by.epoch) highest = done;
    }
    if (highest !== null && one.by.epoch < highest.by.epoch && highest.client !== one.client)
      findings.push(
        finding(
          "epoch-went-down",
          "",
          "the operation was sent after a higher epoch was seen, but acknowledged in a lower one",
          [highest, one],
        ),
      );
  }
  return findings;
}
