/**
 * Checks the agents' reports against what the lab's clients got. It judges only edges that responded throughout the run, and
 * agents that responded throughout the period in question. A stalled machine therefore leaves less to judge, and fails nothing.
 */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { RequestRecord } from "../load/record.ts";
import { objective, type Verdict } from "./verdict.ts";

type Request = Pick<RequestRecord, "edge" | "lastTryAt" | "doneAt" | "status" | "failure" | "tries">;

export interface ClientEvidence {
  /** `inside` names the clients' region, and is null for clients outside all regions. */
  readonly groups: readonly {
    readonly inside: string | null;
    readonly history: { readonly requests: readonly Request[] };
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
 * An incident must count the failures that certainly reached a surviving edge. It may also count the tries that a client
 * abandoned and then repeated, and the failures at other edges: the client cannot know whether these arrived.
 */
export function failureBounds(
  clients: ClientEvidence,
  incident: CountedIncident | null,
): StatusEvidence["bounds"] {
  const failed = survivingEdges(clients).flatMap((edge) => edge.failed);
  const requests = clients.groups.flatMap(({ history }) => history.requests);
  return {
    certain: failed.filter(({ doneAt }) => incident && incident.from <= doneAt && doneAt <= incident.to)
      .length,
    possible: requests.reduce((sum, { tries, failure }) => sum + tries - Number(failure === ""), 0),
  };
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
    return { host, all, failed: [...all.filter(({ status }) => 500 <= status), ...timedOut] };
  });
}
