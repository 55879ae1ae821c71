/**
 * Compares the expectations of a scenario with the observations, one line each.
 *
 * - Lost and doubled orders and other broken promises are counted over all clients, inside the affected
 *   region and outside.
 * - JUDGED-2. The network may deliver a response after the first response of the next primary, although it
 *   was sent in time. So two facts prove two writers: a request that was *sent* after a later term had
 *   already acknowledged, and a late acknowledgement to a client in the member's own region, which no network
 *   delays. The second does not count if the next primary holds the write: it committed before the promotion.
 * - Every acknowledgement of the old epoch counts against the old primary's deadline, unless an edge logged
 *   it as a recovered commit.
 * - The write gap and the failed requests are those of clients outside, because clients inside an isolated
 *   region can only wait.
 */
import type { MemberName, RegionName } from "../../core/model/id.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { HistoryVerdict } from "../history/history.ts";
import type { LoadHistory, RequestRecord } from "../load/record.ts";
import type { StoredOrders } from "../oracle/evidence.ts";
import { type Findings, judgeRun } from "../oracle/oracle.ts";
import { lostAge } from "../oracle/orders.ts";
import { type CheckedWriters, checkWriters, type WriterTerm } from "../oracle/writers.ts";
import type { Objective } from "../report/report.ts";
import type { Stall, Stalls } from "./machine-watch.ts";
import { nameOf, type SubmittedRequest } from "./operator-request.ts";
import { isRecovered, type RecoveredCommit } from "./recovered-commits.ts";
import type { Scenario } from "./scenario.ts";

export interface ClientGroup {
  /** Region in whose network the clients are, or null if they are outside all regions. */
  readonly inside: RegionName | null;
  readonly history: LoadHistory;
}

export interface InjectedCut {
  readonly endsAt: InstantMs;
  /** The host that was cut off, or both ends of a link. Each has the names that requests record: host, region and edge URL. */
  readonly places: readonly (readonly string[])[];
}

export interface Evidence {
  readonly scenario: Scenario;
  readonly groups: readonly ClientGroup[];
  readonly stored: StoredOrders;
  readonly recoveredCommits: readonly RecoveredCommit[];
  readonly regionOf: Readonly<Record<MemberName, RegionName>>;
  readonly faultAt: InstantMs;
  readonly cuts: readonly InjectedCut[];
  /** When the last fault ended. */
  readonly healedAt: InstantMs;
  /** When all standbys streamed again, or null if they did not. */
  readonly wholeAt: InstantMs | null;
  readonly epoch: { readonly before: number; readonly after: number };
  /** Load average of the machine in the minute before the fault. */
  readonly loadAverage: number;
  /** Stalls of the machine, from before the start of the clients to the end. */
  readonly stalls: Stalls;
  /** The logs of all agents. Omitted if the scenario does not check them. */
  readonly logs?: string;
  /** The status of an agent during the fault, or null if not requested. */
  readonly statusSaid: string | null;
  /** Requests of operators during the run, with their responses. */
  readonly asked: readonly SubmittedRequest[];
  /**
   * The verdict on the registers, lists and banks that clients outside used during the run, or null if there
   * were none.
   */
  readonly history: HistoryVerdict | null;
}

export interface Verdict {
  readonly scenario: string;
  readonly met: boolean;
  readonly checks: readonly Objective[];
  readonly figures: Figures;
  /** Why the run proves nothing. Empty if the run is conclusive. */
  readonly problems: readonly string[];
  readonly violations: readonly string[];
  /** For random faults: why a limit of `availability.ts` did not apply. */
  readonly exemption?: "no-majority" | "may-hold-writes";
}

export interface Figures {
  readonly writeGapMs: SpanMs;
  readonly resumedAfterMs: SpanMs | null;
  /**
   * Last acknowledgement by the primary that the fault hit, counted from the fault, or null if there was none
   * after it.
   */
  readonly oldPrimaryAcksMs: SpanMs | null;
  /** Acknowledgements that `oldPrimaryAcksMs` leaves out, because an edge recovered their commits. */
  readonly recoveredAcks: number;
  /** First acknowledgement by the next primary, counted from the fault, or null if there was none. */
  readonly newPrimaryAcksMs: SpanMs | null;
  readonly acknowledged: { readonly outside: number; readonly inside: number };
  /** Outcomes of the statements in the history that was checked, or null if there was no history. */
  readonly history: HistoryVerdict["outcomes"] | null;
  readonly requests: number;
  readonly safeFailed: number;
  readonly unsafeFailed: number;
  readonly failures: Readonly<Record<string, number>>;
  readonly wholeAfterMs: SpanMs | null;
  /** Requests of operators, each with its response. */
  readonly requested: readonly string[];
  readonly epoch: Evidence["epoch"];
  /** Load average of the machine in the minute before the fault. On a busy machine the figures describe the machine. */
  readonly loadAverage: number;
  /** The machine's longest stalls, from before the start of the clients to the end. `at`: counted from the fault. */
  readonly stalls: Stalls;
}

export function judge(evidence: Evidence): Verdict {
  const { scenario, groups, stored, faultAt, epoch } = evidence;
  const { expect, topology } = scenario;
  const findings = groups.map(({ history }) =>
    judgeRun(history, stored, [{ name: scenario.name, at: faultAt, until: history.stoppedAt }]),
  );
  const outside = findings.filter((_, index) => groups[index]?.inside === null);
  const sum = (count: (one: Findings) => number, of = findings) => of.reduce((n, one) => n + count(one), 0);
  const largest = (ms: (one: Findings) => number) => Math.max(0, ...outside.map(ms));
  const requests = groups.flatMap(({ history }) => history.requests);
  const acknowledged = requests.filter(({ receipt }) => receipt !== null).sort((a, b) => a.doneAt - b.doneAt);
  const writers = checkWriters(acknowledged, stored.orders);
  const [window] = outside.map(({ windows }) => windows[0]);
  const resumedAfterMs = window?.resumedAfterMs ?? null;
  const recovered = new Set(
    acknowledged.filter(
      (request) =>
        (request.receipt?.byEpoch ?? 0) <= epoch.before && isRecovered(request, evidence.recoveredCommits),
    ),
  );
  const oldPrimaryAcksMs = lastOfOldPrimary(evidence, recovered);
  const overlap = proveOverlap(evidence, writers);
  const wholeAfterMs = evidence.wholeAt === null ? null : evidence.wholeAt - evidence.healedAt;
  const changes = epoch.after - epoch.before;
  const { history, asked } = evidence;
  const unexpected = asked.filter(
    ({ wish, answer }) =>
      wish.ends !== "anyhow" &&
      (answer.status !== wish.ends || !new RegExp(wish.because, "i").test(answer.detail)),
  );
  const problems = [
    ...(history?.problems ?? []),
    ...findings.flatMap(({ problems }, index) =>
      // Clients inside a region may be cut off before they reach the service. The proof does not depend on them.
      groups[index]?.inside === null ? problems : [],
    ),
    ...(acknowledged.some(({ doneAt }) => doneAt >= faultAt)
      ? []
      : ["no order was acknowledged after the fault"]),
  ];

  const ms = (id: string, label: string, atMost: number, measured: number | null) =>
    objective(id, label, "ms", atMost, measured);
  const count = (id: string, label: string, atMost: number, measured: number | null) =>
    objective(id, label, "count", atMost, measured);
  const checks = [
    // If writes never resumed, the gap has no end and no length.
    ms(
      "write-gap",
      "Longest time without writes",
      expect.writeGapMax,
      resumedAfterMs === null ? null : largest((one) => one.windows[0]?.writeGapMs ?? 0),
    ),
    count(
      "lost",
      "Acknowledged orders lost",
      expect.lostMax,
      sum(({ orders }) => orders.lost),
    ),
    ...(topology.replication === "synchronous"
      ? []
      : [
          ms(
            "lost-age",
            "Age of the oldest order lost",
            topology.rpo,
            ageOfLoss(evidence, findings, writers),
          ),
        ]),
    count(
      "doubled",
      "Orders doubled",
      0,
      sum(({ orders }) => orders.doubled),
    ),
    count(
      "other",
      "Rows with wrong content",
      0,
      sum(({ violated }) => (violated.altered ?? 0) + (violated.fabricated ?? 0) + (violated.torn ?? 0)),
    ),
    ms("overlap", "Two writers at a time", 0, overlap),
    count(
      "epoch-shared",
      "Epochs with two members",
      0,
      writers.violations.filter(({ kind }) => kind === "epoch-shared").length,
    ),
    count(
      "safe-failed",
      "Idempotent requests failed",
      expect.safeFailedMax,
      sum(({ requests }) => requests.safeFailed, outside),
    ),
    count("leader-changes", "Changes of primary", expect.leaderChangesMax, changes),
    ...(expect.promotion === "required"
      ? [count("no-promotion", "Missing promotions", 0, changes > 0 ? 0 : 1)]
      : []),
    ...(expect.oldPrimaryAcksMax === null
      ? []
      : [
          ms(
            "old-primary",
            "The old primary acknowledged until",
            expect.oldPrimaryAcksMax,
            oldPrimaryAcksMs ?? 0,
          ),
        ]),
    ms("whole", "Every standby streams again after", expect.wholeWithin, wholeAfterMs),
    ...(history === null
      ? []
      : [
          count(
            "history",
            "Findings in the history of clients",
            0,
            Object.values(history.found).reduce((all, n) => all + n, 0),
          ),
        ]),
    ...(expect.statusSays === null
      ? []
      : [
          count(
            "status",
            `Status without "${expect.statusSays}"`,
            0,
            evidence.statusSaid === null
              ? null
              : new RegExp(expect.statusSays, "i").test(evidence.statusSaid)
                ? 0
                : 1,
          ),
        ]),
    ...(expect.logSays === undefined
      ? []
      : [
          count(
            "log",
            `Logs without "${expect.logSays}"`,
            0,
            new RegExp(expect.logSays, "i").test(evidence.logs ?? "") ? 0 : 1,
          ),
        ]),
    ...(asked.length === 0
      ? []
      : [count("requests", "Requests that did not end as expected", 0, unexpected.length)]),
    count("proof", "Problems with the measurement", 0, problems.length),
  ];
  return {
    scenario: scenario.name,
    met: checks.every(({ met }) => met),
    checks,
    figures: {
      writeGapMs: largest((one) => one.windows[0]?.writeGapMs ?? 0),
      resumedAfterMs,
      oldPrimaryAcksMs,
      recoveredAcks: recovered.size,
      newPrimaryAcksMs: firstAfter(writers.writers.terms, epoch.before, faultAt),
      acknowledged: {
        outside: sum(({ orders }) => orders.acknowledged, outside),
        inside: sum(({ orders }) => orders.acknowledged) - sum(({ orders }) => orders.acknowledged, outside),
      },
      history: history?.outcomes ?? null,
      requests: sum(({ requests }) => requests.total),
      safeFailed: sum(({ requests }) => requests.safeFailed, outside),
      unsafeFailed: sum(({ requests }) => requests.unsafeFailed, outside),
      failures: tally(
        groups.filter(({ inside }) => inside === null).flatMap(({ history }) => history.requests),
      ),
      wholeAfterMs,
      requested: asked.map(({ wish, answer }) => `${nameOf(wish)} ${answer.status}: ${answer.detail}`),
      epoch,
      loadAverage: evidence.loadAverage,
      stalls: {
        disk: since(evidence.stalls.disk, faultAt),
        cpu: since(evidence.stalls.cpu, faultAt),
      },
    },
    problems,
    violations: [
      ...findings.flatMap(({ violations }) => violations),
      ...writers.violations,
      ...(history?.findings ?? []),
      ...unexpected.map(({ wish, answer }) => ({
        kind: `${nameOf(wish)} ${answer.status}`,
        because: `${answer.detail}; expected: ${wish.ends}${wish.because && `, saying "${wish.because}"`}`,
      })),
    ]
      .map(({ kind, because }) => `${kind}: ${because}`)
      .slice(0, 40),
  };
}

/** Whether the client, the service and the member share a region, so that no link delayed the acknowledgement. */
function isDirect(
  { receipt, region }: Pick<RequestRecord, "receipt" | "region">,
  inside: string | null,
  regionOf: Evidence["regionOf"],
): boolean {
  return receipt !== null && region === inside && regionOf[receipt.byMember] === inside;
}

/**
 * JUDGED-2: a response that crossed a link counts from when its request was sent, if it arrived only in a later term, or was
 * still awaited when a cut on its path ended.
 */
function ageOfLoss(
  { groups, regionOf, cuts }: Evidence,
  findings: readonly Findings[],
  { writers }: CheckedWriters,
): SpanMs {
  const dated = (requests: readonly RequestRecord[], group: number) =>
    requests.map((request) => {
      const { receipt, doneAt, lastTryAt } = request;
      if (receipt === null || isDirect(request, groups[group]?.inside ?? null, regionOf)) return request;
      const isLate = writers.terms.some(
        ({ epoch, firstAckAt }) => receipt.byEpoch < epoch && firstAckAt <= doneAt,
      );
      const path = [request.edge, request.region, regionOf[receipt.byMember]];
      const wasCut = cuts.some(
        ({ endsAt, places }) =>
          lastTryAt < endsAt &&
          endsAt <= doneAt &&
          places.every((names) => names.some((name) => path.includes(name))),
      );
      return isLate || wasCut ? { ...request, doneAt: lastTryAt } : request;
    });
  return lostAge(
    findings.flatMap(({ lost }, group) => dated(lost, group)),
    groups.flatMap(({ history }, group) => dated(history.requests, group)),
  );
}

/** JUDGED-2: the longest proven overlap of two writers, or 0 if there was none. */
function proveOverlap({ groups, regionOf }: Evidence, { writers, late }: CheckedWriters): SpanMs {
  let longest = writers.overlapProvenMs;
  for (const { inside, history } of groups) {
    if (inside === null) continue;
    for (const { receipt, doneAt, region } of history.requests.filter((one) => !late.has(one))) {
      if (receipt === null || !isDirect({ receipt, region }, inside, regionOf)) continue;
      for (const later of writers.terms)
        if (later.epoch > receipt.byEpoch) longest = Math.max(longest, doneAt - later.firstAckAt);
    }
  }
  return longest;
}

/**
 * JUDGED-2: the old primary's last acknowledgement, by what clients in its region received and by when others
 * sent their requests, or null if there was none after the fault.
 */
function lastOfOldPrimary(
  { groups, regionOf, epoch, faultAt }: Evidence,
  recovered: ReadonlySet<RequestRecord>,
): SpanMs | null {
  let last = faultAt;
  for (const { inside, history } of groups)
    for (const { receipt, doneAt, lastTryAt, region } of history.requests.filter(
      (one) => !recovered.has(one),
    )) {
      if (receipt === null || receipt.byEpoch > epoch.before) continue;
      last = Math.max(last, isDirect({ receipt, region }, inside, regionOf) ? doneAt : lastTryAt);
    }
  return last > faultAt ? last - faultAt : null;
}

function firstAfter(terms: readonly WriterTerm[], epoch: number, faultAt: InstantMs): SpanMs | null {
  const later = terms.filter((term) => term.epoch > epoch).map((term) => term.firstAckAt);
  return later.length === 0 ? null : Math.min(...later) - faultAt;
}

function since(stall: Stall | null, faultAt: InstantMs): Stall | null {
  return stall === null ? null : { ...stall, at: stall.at - faultAt };
}

function tally(requests: readonly RequestRecord[]): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { kind, failure } of requests) {
    if (failure === "") continue;
    const word = `${kind}: ${failure}`;
    counts[word] = (counts[word] ?? 0) + 1;
  }
  return counts;
}

export function objective(
  id: string,
  label: string,
  unit: Objective["unit"],
  atMost: number,
  measured: number | null,
): Objective {
  return { id, label, unit, atMost, measured, met: measured !== null && measured <= atMost, required: true };
}
