/**
 * Checks the agents' reports against what the lab's clients got. It judges only edges that responded throughout the run, and
 * agents that responded throughout the period in question. A stalled machine therefore leaves less to judge, and fails nothing.
 */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { FailedTry, RequestRecord } from "../load/record.ts";
import { objective, type Verdict } from "./verdict.ts";

type Request = Pick<RequestRecord, "edge" | "lastTryAt" | "doneAt" | "status" | "failure" | "kind">;

export interface ClientEvidence {
  /** `inside` names the clients' region, and is null for clients outside all regions. */
  readonly groups: readonly {
    readonly inside: string | null;
    readonly history: { readonly requests: readonly Request[]; readonly failedTries?: readonly FailedTry[] };
  }[];
  /** Host -> the URL of its edge, for the edges that passed every probe. */
  readonly edges: ReadonlyMap<string, string>;
}

export interface StatusSample {
  readonly agent: string;
  readonly at: InstantMs;
  /** The hosts that the agent is in contact with; empty if it did not respond. */
  readonly reaches: readonly string[];
  /** The status text, if it told the operator that no action is needed. */
  readonly reassurance: string | null;
}

export interface CountedIncident {
  readonly id: string;
  readonly from: InstantMs;
  readonly to: InstantMs;
  readonly failed: number;
}

export interface StatusEvidence extends ClientEvidence {
  readonly samples: readonly StatusSample[];
  readonly incident: CountedIncident | null;
  readonly bounds: { readonly certain: number; readonly possible: number };
}

const windowMs: SpanMs = 10_000;
/** From an edge's counter to the agent of another region. */
const delayMs: SpanMs = 5000;
/** A client that leaves earlier has not been failed (docs/guide/alerting.md#slos-and-error-budgets). */
const abandonedFromMs: SpanMs = 900;
/** A busy edge sees a request or its end this much later than the client. */
const edgeLagMs: SpanMs = 600;
const tolerance = 0.05;

export function withStatusChecks<V extends Pick<Verdict, "met" | "checks" | "violations">>(
  verdict: V,
  evidence: StatusEvidence,
): V {
  const { incident, bounds } = evidence;
  const wrong = falseReassurances(evidence);
  const checks = [objective("status-true", "Reassuring statuses during failures", "count", 0, wrong.length)];
  if (incident) {
    const { certain, possible } = bounds;
    const nearest = Math.min(possible, Math.max(certain, incident.failed));
    const label = `Miscount: ${incident.failed} failed, clients ${certain}-${possible}`;
    checks.push(
      objective(
        "incident-count",
        label,
        "count",
        Math.ceil(tolerance * nearest),
        Math.abs(incident.failed - nearest),
      ),
    );
  }
  return {
    ...verdict,
    met: verdict.met && checks.every(({ met }) => met),
    checks: [...verdict.checks, ...checks],
    violations: [...verdict.violations, ...new Set(wrong)],
  };
}

function falseReassurances(evidence: StatusEvidence): readonly string[] {
  const { samples } = evidence;
  return survivingEdges(evidence).flatMap(({ host, all, failed }) => {
    const isFailing = (until: InstantMs) => {
      const count = (requests: readonly Request[]) =>
        requests.filter(({ doneAt }) => until - windowMs < doneAt && doneAt <= until).length;
      return count(all) / 10 < count(failed);
    };
    return samples.flatMap(({ agent, at, reassurance }) => {
      if (reassurance === null || !isFailing(at) || !isFailing(at - delayMs)) return [];
      const before = samples.filter(
        (one) => one.agent === agent && at - 2 * windowMs < one.at && one.at <= at,
      );
      if (!before.every(({ reaches }) => reaches.includes(host))) return [];
      return `status: over a tenth of the requests failed in ${host}, and the agent of ${agent} said "${reassurance}"`;
    });
  });
}

/**
 * An incident must count the errors of surviving edges, and the tries that clients certainly abandoned there. It may also count
 * those at other edges, and short waits, which only the edge can tell from a user who navigates away.
 */
export function failureBounds(
  clients: ClientEvidence,
  incident: CountedIncident | null,
): StatusEvidence["bounds"] {
  const errorsIn = (requests: readonly Request[]) => requests.filter(({ status }) => 500 <= status);
  const certain = survivingEdges(clients).flatMap(({ url, all }) => [
    ...errorsIn(all),
    ...abandonedAt(url, clients, all),
  ]);
  const possible = clients.groups.flatMap(({ history: { requests, failedTries = [] } }) => [
    ...errorsIn(requests),
    ...failedTries.filter((one) => abandonedFromMs - edgeLagMs <= waitedMs(one)),
  ]);
  return {
    certain: certain.filter(({ doneAt }) => incident && incident.from <= doneAt && doneAt <= incident.to)
      .length,
    possible: possible.length,
  };
}

const waitedMs = ({ sentAt, doneAt }: FailedTry): SpanMs => doneAt - (sentAt ?? doneAt);

/** The tries that waited long, or during which no request like them succeeded. */
function abandonedAt(
  url: string,
  { groups }: ClientEvidence,
  requests: readonly Request[],
): readonly FailedTry[] {
  const slotOf = (at: InstantMs) => Math.floor(at / 100);
  const served = new Set(
    requests
      .filter(({ status }) => 0 < status && status < 500)
      .map(({ kind, doneAt }) => `${kind === "read" || kind === "list"} ${slotOf(doneAt)}`),
  );
  const wasStalled = ({ isRead, sentAt, doneAt }: FailedTry) => {
    for (let slot = slotOf(sentAt ?? doneAt); slot <= slotOf(doneAt + edgeLagMs); slot++)
      if (served.has(`${isRead} ${slot}`)) return false;
    return true;
  };
  return groups.flatMap(({ history: { failedTries = [] } }) => {
    const tries = failedTries.filter(({ edge }) => edge === url);
    // These clients were cut off from the edge at some time, so their tries may not have arrived.
    if (tries.some(({ sentAt }) => sentAt === null)) return [];
    return tries.filter((one) => (wasStalled(one) ? abandonedFromMs + edgeLagMs : delayMs) <= waitedMs(one));
  });
}

/** Only a client inside the region knows that a request without a response has reached the edge. */
function survivingEdges({ groups, edges }: ClientEvidence) {
  return [...edges].flatMap(([host, url]) => {
    const requestsOf = (some: typeof groups) =>
      some.flatMap(({ history }) => history.requests.filter(({ edge }) => edge === url));
    const all = requestsOf(groups);
    const local = requestsOf(groups.filter(({ inside }) => inside !== null));
    // The edge has restarted between two probes.
    if (local.some(({ failure }) => failure === "refused" || failure === "reset")) return [];
    const timedOut = local.filter(
      ({ failure, lastTryAt, doneAt }) => failure === "timeout" && delayMs <= doneAt - lastTryAt,
    );
    return { host, url, all, failed: [...all.filter(({ status }) => 500 <= status), ...timedOut] };
  });
}
