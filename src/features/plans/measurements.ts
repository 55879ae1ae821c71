/**
 * Measures what the status does not show: synthetic checks, Prometheus queries, SQL queries, and whether
 * clients are actually served.
 */

import { withoutCredentials } from "../../core/model/address.ts";
import { hostOf, listsHosts, regionOfHost } from "../../core/model/hosts.ts";
import type { Condition } from "../../core/model/plan.ts";
import type { RequestCounts } from "../../core/model/review/review.ts";
import type { StatusView } from "../../core/model/status.ts";
import { hostViews } from "../../core/model/status.ts";
import { httpEndpointOf, isReadOnlyCheck, nearestHttpEndpoint } from "../../core/model/synthetic-check.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Service, Topology } from "../../core/model/topology.ts";
import type { PlaneView, RoutersView } from "../../core/model/traffic/data-plane.ts";
import { votersOf } from "../../core/model/voters.ts";
import { countsOf, difference } from "../../core/review/request-counts.ts";
import { jsonIfAny } from "../../host/files/json.ts";
import { describeNetworkError } from "../../host/network/failure.ts";
import { readResponseText } from "../../host/network/response-text.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Database } from "../../ports/database.ts";
import type { Prober } from "../../ports/prober.ts";
import { compareResponses, type ResponseStats } from "./decisions/compare.ts";
import { isDeclared, undeclaredReason } from "./decisions/declared.ts";
import { isDrained, primaryHostsOf, unmetReason } from "./decisions/measure.ts";

export interface Measurements {
  /**
   * Returns an empty string if the condition holds. Returns null if it was not measured in the last
   * `withinMs`, or if another agent measures it.
   */
  whyNot(condition: Condition, withinMs?: SpanMs): string | null;
  /** Whether a check in the last `withinMs` has shown that the condition will not be met. */
  isUnattainable(condition: Condition, withinMs: SpanMs): boolean;
  /** Resolves with an empty string if the query returns a result, expected or not. */
  queryProblem(question: Question): Promise<string>;
}

type Question = Extract<Condition, { kind: "prometheus" | "rows" }>;

interface Options {
  readonly topology: Topology;
  readonly region: string;
  readonly parts: {
    readonly clock: Clock;
    readonly planes: { view(signal: AbortSignal): Promise<RoutersView> };
    readonly prober: Prober;
    readonly members: ReadonlyMap<string, { readonly database: Pick<Database, "queryScalar"> }>;
  };
  readonly view: () => StatusView;
}

const againAfterMs = 1000;
/** Short, so that a bad version affects few users. */
const compareEveryMs = 250;
const oldAfterMs = 15_000;
const queryTimeoutMs = 5000;
/** Long enough for requests that fail at once, short enough to wait for. */
const countForMs = 3000;
/** The share of responses that may miss the latency target of their class. */
const lateShareMax = 0.01;

interface Measured {
  readonly why: string | null;
  /** When the measurement started. */
  readonly at: InstantMs;
}

/** The counts at the start of a comparison, and its result. */
interface Compared {
  readonly here: ResponseStats;
  readonly others: ResponseStats;
  readonly at: InstantMs;
  readonly checkedAt: InstantMs;
  readonly isWorse: boolean;
}

export function createMeasurements({ topology, region, parts, view }: Options): Measurements {
  const { clock, planes, prober, members } = parts;
  const measured = new Map<string, Measured>();
  const measuring = new Set<string>();
  const compared = new Map<string, Compared>();
  const passedAt = new Map<string, InstantMs>();
  /** `before`: what was wrong in the last count. */
  let counting: { readonly counts: RequestCounts; readonly at: InstantMs; readonly before: string } | null =
    null;

  const endpoint = nearestHttpEndpoint(topology, region);

  const passes = async (service: Service, sinceAt: InstantMs, name?: string): Promise<string> => {
    if (endpoint === null) return "";
    for (const syntheticCheck of service.journeys) {
      if (name !== undefined && syntheticCheck.name !== name) continue;
      const key = `${service.name}/${syntheticCheck.name}`;
      // One successful write is enough. Later checks in this step must not create more data (JOURNEY-1).
      if (!isReadOnlyCheck(syntheticCheck) && sinceAt <= (passedAt.get(key) ?? Number.NEGATIVE_INFINITY))
        continue;
      const { ok, problem } = await prober.journey(
        endpoint.url,
        syntheticCheck.steps,
        syntheticCheck.timeoutMs,
      );
      if (!ok)
        return `the synthetic check ${syntheticCheck.name} of ${service.name} fails through ${endpoint.edge.name}: ${problem}`;
      passedAt.set(key, clock.now());
    }
    return "";
  };

  /** Only the edges of the region itself send requests there while it is drained in part, and count both. */
  const compare = async (
    condition: Extract<Condition, { kind: "sound" }>,
    sinceAt: InstantMs,
  ): Promise<string> => {
    const { service, region: where, requests, worseBy, forMs } = condition;
    const key = JSON.stringify(condition);
    const { planes: each } = await planes.view(clock.timeout(queryTimeoutMs));
    const now = responseStatsOf(each, condition, trialOf(view(), service, where));
    const last = compared.get(key);
    const isOld =
      last === undefined ||
      last.at < sinceAt ||
      oldAfterMs < clock.now() - last.checkedAt ||
      now.here.answered < last.here.answered;
    const since = isOld ? { ...now, at: clock.now() } : last;
    const found = compareResponses(
      less(now.here, since.here),
      less(now.others, since.others),
      requests,
      worseBy,
    );
    compared.set(key, { ...since, checkedAt: clock.now(), isWorse: found.kind === "worse" });
    if (found.kind !== "as-good")
      return found.kind === "undecided" ? `undecided: ${found.because}` : found.because;
    return clock.now() - since.at < forMs ? "no difference so far; the comparison continues" : "";
  };

  /** Requests of real clients, at the edges of this region. */
  const countRequests = async (sinceAt: InstantMs): Promise<string> => {
    const counts = countsOf(await planes.view(clock.timeout(2000)));
    // Another agent may have ended the step before in the middle of a count.
    const isOld = counting === null || counting.at < sinceAt || oldAfterMs < clock.now() - counting.at;
    const since = isOld || counting === null ? { counts, at: clock.now(), before: "" } : counting;
    counting = since;
    if (clock.now() - since.at < countForMs) return since.before || "requests are being counted";
    const why = whyNotGood(difference(since.counts, counts));
    counting = why === "" ? null : { counts, at: clock.now(), before: why };
    return why;
  };

  const whyNotGood = ({ answered: all, failed, late = 0 }: RequestCounts): string => {
    const availability = Math.max(0, ...topology.services.map(({ objectives }) => objectives.availability));
    if (failed > 0 && failed > all * (1 - availability))
      return `${failed} of ${all} requests failed at the edges of ${region}`;
    return late > 0 && late > all * lateShareMax
      ? `${late} of ${all} responses exceeded their latency target`
      : "";
  };

  /** Rejects if there is no response. */
  const runQuery = async (question: Question): Promise<string> => {
    if (question.kind === "prometheus") return await queryPrometheus(clock, question);
    const member = topology.dataStores
      .filter(({ name, shared }) => (shared?.of ?? name) === question.dataStore)
      .flatMap((store) => store.members)
      .find(({ name }) => members.has(name));
    const database = member && members.get(member.name)?.database;
    if (!database) throw new Error(`${region} has no member of ${question.dataStore}`);
    return await database.queryScalar(question, queryTimeoutMs);
  };

  const measure = async (condition: Condition, sinceAt: InstantMs): Promise<string> => {
    switch (condition.kind) {
      case "served": {
        for (const service of topology.services) {
          const why = await passes(service, sinceAt);
          if (why !== "") return why;
        }
        return await countRequests(sinceAt);
      }
      case "journey": {
        const service = topology.services.find(({ name }) => name === condition.service);
        return service
          ? await passes(service, sinceAt, condition.name)
          : `there is no service ${condition.service}`;
      }
      case "sound":
        return await compare(condition, sinceAt);
      case "prometheus": {
        const { query, atLeast, atMost } = condition;
        const value = await runQuery(condition);
        const isGood =
          (atLeast ?? Number.NEGATIVE_INFINITY) <= Number(value) &&
          Number(value) <= (atMost ?? Number.POSITIVE_INFINITY);
        return isGood ? "" : `${query} is ${value}`;
      }
      case "rows": {
        const value = await runQuery(condition);
        return value === condition.expect
          ? ""
          : `"${condition.query}" returns ${value || "nothing"}, not ${condition.expect}`;
      }
      default:
        return "";
    }
  };

  return {
    queryProblem: (question) =>
      runQuery(question).then(
        () => "",
        (error: unknown) => describeNetworkError(error, queryTimeoutMs),
      ),
    isUnattainable(condition, withinMs) {
      const last = compared.get(JSON.stringify(condition));
      return last !== undefined && last.isWorse && clock.now() - withinMs <= last.at;
    },
    whyNot(condition, withinMs = Number.POSITIVE_INFINITY) {
      const status = view();
      const known = unmetReason(condition, status);
      if (known !== null && (condition.kind !== "served" || known !== "")) return known;
      if (!isMeasuredIn(region, condition, topology, status)) return null;
      if (!isDeclared(topology, condition)) return undeclaredReason;
      const key = JSON.stringify(condition);
      const last = measured.get(key);
      const now = clock.now();
      const everyMs = condition.kind === "sound" ? compareEveryMs : againAfterMs;
      if (!measuring.has(key) && everyMs <= now - (last?.at ?? Number.NEGATIVE_INFINITY)) {
        measuring.add(key);
        void measure(condition, now - withinMs)
          .catch((error: unknown) => describeNetworkError(error, queryTimeoutMs))
          .then((why) => {
            measuring.delete(key);
            measured.set(key, { why, at: now });
          });
      }
      return last === undefined || Math.min(withinMs, oldAfterMs) < now - last.at ? null : last.why;
    },
  };
}

/** The first agent that finds a condition true ends its step. So an agent that would see too little leaves it to the others. */
export function isMeasuredIn(
  region: string,
  condition: Condition,
  topology: Topology,
  view: StatusView,
): boolean {
  switch (condition.kind) {
    case "sound":
      return (
        condition.region === regionOfHost(topology, region) &&
        (!listsHosts(topology) ||
          topology.edges.some((edge) => hostOf(edge) === region && (edge.http || edge.tls)))
      );
    case "rows":
      // A standby may be behind, or be a former primary.
      return primaryHostsOf(view, condition.dataStore).includes(region);
    case "served": {
      // A region that receives no client traffic sees no failed requests.
      const entered = votersOf(topology).filter(
        (name) =>
          httpEndpointOf(topology, name) !== null &&
          hostViews(view).some((host) => host.name === name && host.agentAlive) &&
          !isDrained({ region: regionOfHost(topology, name) }, view),
      );
      return entered.length === 0 || entered.includes(region);
    }
    default:
      return true;
  }
}

/** The version that gets a part of a region's requests, or undefined if none does. */
function trialOf({ regions }: StatusView, service: string, region: string): string | undefined {
  const drains = regions.find(({ name }) => name === region)?.drains ?? [];
  return drains.find((drain) => drain.service === service && drain.percent < 100)?.version;
}

/**
 * Returns the response counts of two versions that share a region's requests, or of the region and the other
 * regions.
 */
function responseStatsOf(
  planes: readonly PlaneView[],
  { service, region }: Pick<Extract<Condition, { kind: "sound" }>, "service" | "region">,
  version: string | undefined,
): Record<"here" | "others", ResponseStats> {
  const rows = planes.flatMap(
    ({ counts }): readonly (ResponseStats & { service: string; isNew: boolean })[] =>
      version === undefined
        ? (counts?.requests ?? []).map((row) => ({ ...row, isNew: row.region === region }))
        : (counts?.versions ?? []).map((row) => ({ ...row, isNew: row.version === version })),
  );
  const own = rows.filter((row) => row.service === service);
  return { here: sumOf(own.filter(({ isNew }) => isNew)), others: sumOf(own.filter(({ isNew }) => !isNew)) };
}

function sumOf(rows: readonly ResponseStats[]): ResponseStats {
  return rows.reduce((sum, row) => combine(sum, row, 1), { answered: 0, failed: 0, within: [] });
}

function less(now: ResponseStats, before: ResponseStats): ResponseStats {
  return combine(now, before, -1);
}

function combine(one: ResponseStats, other: ResponseStats, sign: 1 | -1): ResponseStats {
  const times = new Map(one.within);
  for (const [seconds, count] of other.within ?? [])
    times.set(seconds, (times.get(seconds) ?? 0) + sign * count);
  return {
    answered: one.answered + sign * other.answered,
    failed: one.failed + sign * other.failed,
    rejected: (one.rejected ?? 0) + sign * (other.rejected ?? 0),
    redirected: (one.redirected ?? 0) + sign * (other.redirected ?? 0),
    within: [...times],
  };
}

/** Seconds, and the value as text. */
type Sample = readonly [number, string];

interface PrometheusResponse {
  readonly error?: string;
  readonly data?:
    | { readonly resultType: "scalar"; readonly result: Sample }
    | { readonly resultType: "vector"; readonly result: readonly { readonly value?: Sample }[] }
    | { readonly resultType: "matrix" | "string" };
}

function describeStatus(status: number): string {
  if (status === 401 || status === 403)
    return `status ${status}; put a valid login into the URL, as https://USER:PASSWORD@HOST`;
  return status === 404 || status < 300
    ? `status ${status} without a Prometheus result; the URL must be the part before /api/v1`
    : `status ${status}`;
}

async function queryPrometheus(
  clock: Clock,
  { url, query }: Extract<Condition, { kind: "prometheus" }>,
): Promise<string> {
  const place = `${url.replace(/\/+$/, "")}/api/v1/query?query=${encodeURIComponent(query)}`;
  const { externalFetch } = await import("../../host/network/external-fetch.ts");
  const response = await externalFetch(place, { signal: clock.timeout(queryTimeoutMs) });
  // Prometheus refuses a login in plain text, and proxies in front of it send HTML.
  const { data, error }: PrometheusResponse = jsonIfAny(await readResponseText(response)) ?? {};
  if (!response.ok || !data)
    throw new Error(
      `${withoutCredentials(url)} refuses ${query}: ${error ?? describeStatus(response.status)}`,
    );
  if (data.resultType !== "scalar" && data.resultType !== "vector")
    throw new Error(
      `${query} returns a ${data.resultType} at ${withoutCredentials(url)}: reduce it to one number, such as with max_over_time()`,
    );
  if (data.resultType === "vector" && data.result.length > 1)
    throw new Error(
      `${query} has ${data.result.length} values at ${withoutCredentials(url)}: aggregate them, such as with min()`,
    );
  const value = data.resultType === "scalar" ? data.result[1] : data.result[0]?.value?.[1];
  if (value === undefined) throw new Error(`${query} has no value at ${withoutCredentials(url)}`);
  return value;
}
