/** Evaluates a drill from responses and rows alone, and reports which routes the fault affected. */
import { percentile } from "../../core/model/primitives/percentile.ts";
import type { GrayFault } from "../gray-faults.ts";
import { type FileObservations, fileFindings } from "./local-files.ts";
import { isWrite } from "./request-template.ts";
import { isGood, type Route } from "./routes.ts";
import type { Visit } from "./traffic.ts";

export interface DrillObservations {
  readonly fault: "region-kill" | "region-freeze" | "link-slow" | "disk-hang" | "switchover" | GrayFault;
  /** For a gray fault, the time until traffic left the region, or null if it never did. */
  readonly evacuatedAfterMs?: number | null;
  /** The region of the fault. */
  readonly region: string;
  /** By CLOCK_MONOTONIC, as in `Visit`. */
  readonly faultAt: number;
  /** The new primary's region and the time until its promotion. Null if the primary did not change. */
  readonly change: { readonly leader: string; readonly afterMs: number } | null;
  /** For `link-slow`, the added round-trip time. */
  readonly roundTripMs?: number;
  /** How long edges hold a request. */
  readonly holdMaxMs: number;
  readonly visits: readonly Visit[];
  readonly routes: readonly Route[];
  /** The number of rows that contain each marker after the drill. */
  readonly rows: ReadonlyMap<string, number>;
  /** Whether the service has ever used the database that it was given. */
  readonly keepsData: boolean;
  /** Region -> the first error that the service printed there after the fault. */
  readonly troubles: ReadonlyMap<string, string>;
  /** What a failover would do to the transactions that the service has sent, if known. */
  readonly transactions?: readonly Finding[];
  /** Omitted if the caller reports the files itself. */
  readonly files?: FileObservations;
  /** Instances that exited in a region without a fault. */
  readonly ended: readonly { readonly region: string; readonly how: string; readonly lastWords: string }[];
}

export interface Finding {
  /** `hurt` fails the drill. `note` is informational, or reports an effect that no service could avoid. */
  readonly kind: "good" | "note" | "hurt";
  readonly route: string | null;
  readonly text: string;
}

export interface Verdict {
  readonly survived: boolean;
  readonly headline: string;
  readonly findings: readonly Finding[];
}

export function judge(raw: DrillObservations): Verdict {
  const observations = { ...raw, visits: withoutBaselineErrors(raw) };
  const { faultAt, visits, fault, region } = observations;
  const during = visits.filter(({ at, ms }) => faultAt <= at + ms);
  // These errors are the injected fault itself.
  const isInjected = (visit: Visit) =>
    fault === "region-errors" && visit.region === region && visit.status === 500;
  const others = { ...observations, visits: visits.filter((visit) => !isInjected(visit)) };
  const judged = during.filter((visit) => !isInjected(visit));
  const { files } = observations;
  const lostRegion = fault === "region-kill" || fault === "region-freeze" ? region : null;
  const findings = [
    ...(files
      ? fileFindings(
          files,
          lostRegion,
          visits.filter(({ at }) => at < faultAt),
        )
      : []),
    ...[
      ...new Set([...observations.routes, ...visits].map((one) => ("route" in one ? one.route : one.name))),
    ].flatMap((route) => judgeRoute(route, judged, others)),
    ...evacuation(observations),
    ...[...Map.groupBy(observations.ended, ({ region }) => region).values()].flatMap(([first]) =>
      first ? [exitFinding(first)] : [],
    ),
    ...(observations.keepsData ? [] : [unusedDatabaseFinding]),
    ...rowFindings(during, observations),
    ...summary(during, observations),
    ...(observations.transactions ?? []),
  ];
  const survived = during.length > 0 && findings.every(({ kind }) => kind !== "hurt");
  const what = {
    "region-kill": "the loss of",
    "region-freeze": "the freeze of",
    "link-slow": "a slow link to",
    "disk-hang": "a hung disk in",
    switchover: "a switchover from",
    "region-errors": "errors in",
    "region-slow": "slow responses in",
  }[fault];
  const caveat =
    survived && lostRegion !== null && files?.written.length ? ", but its local files would not" : "";
  const headline =
    during.length === 0
      ? `${what} ${region} is inconclusive: no request was sent meanwhile`
      : `your service ${survived ? "survived" : "DID NOT SURVIVE"} ${what} ${region}${caveat}`;
  const order = ["hurt", "note", "good"];
  return {
    survived,
    headline,
    findings: findings.sort((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind)),
  };
}

function evacuation({ evacuatedAfterMs: afterMs, region }: DrillObservations): readonly Finding[] {
  if (afterMs === undefined) return [];
  if (afterMs !== null)
    return [{ kind: "good", route: null, text: `traffic left ${region} after ${seconds(afterMs)}` }];
  const text = `traffic stayed in ${region}: there were too few requests to compare (--rate), or a safety limit prevented the move ("holdfast status" names it)`;
  return [{ kind: "hurt", route: null, text }];
}

/** Ignores error text that a page also shows without a fault. */
function withoutBaselineErrors({ visits, routes, faultAt }: DrillObservations): readonly Visit[] {
  const usual = new Set([
    ...routes.map(({ name, complaint }) => `${name} ${complaint}`),
    ...visits.filter(({ at, ms }) => at + ms < faultAt).map((visit) => `${visit.route} ${visit.complaint}`),
  ]);
  return visits.map((visit) =>
    usual.has(`${visit.route} ${visit.complaint}`) ? { ...visit, complaint: null } : visit,
  );
}

function isSuccessful(visit: Visit): boolean {
  return isGood(visit) && visit.complaint === null;
}

function judgeRoute(
  name: string,
  during: readonly Visit[],
  observations: DrillObservations,
): readonly Finding[] {
  const routeVisits = during.filter((visit) => visit.route === name);
  const before = observations.visits.filter((visit) => visit.route === name && !during.includes(visit));
  const usual = new Set(before.map(({ status }) => status));
  const known = observations.routes.find((route) => route.name === name)?.status;
  if (known !== undefined) usual.add(known);
  const failed = routeVisits.filter(
    (visit) =>
      visit.failure !== "" ||
      visit.complaint !== null ||
      !(usual.has(visit.status) || (usual.size === 0 && isGood(visit))),
  );
  const groups = Map.groupBy(failed, (visit) => reasonOf(visit, observations));
  return [
    ...[...groups].map(([reason, group]) => explain(reason, group, routeVisits, observations)),
    ...(observations.fault === "link-slow" ? distanceFindings(name, routeVisits, before, observations) : []),
  ];
}

const unusedDatabaseFinding: Finding = {
  kind: "note",
  route: null,
  text: "the service has never queried the database of DATABASE_URL: what it stores elsewhere is lost with its region",
};

type Reason =
  "unknown" | "busy" | "silence" | "held" | "late" | "error" | "complaint" | "session" | "refused";

function reasonOf(
  { route, code, status, failure, complaint, ms }: Visit,
  { holdMaxMs }: DrillObservations,
): Reason {
  if (code === "HOLDFAST_OUTCOME_UNKNOWN") return "unknown";
  if (code !== null) return "held";
  if (failure !== "" || status === 0) return "silence";
  if (status === 503 && holdMaxMs <= ms) return "late";
  if (status === 503 && isWrite({ method: route.split(" ")[0] ?? "" })) return "busy";
  if (complaint !== null) return "complaint";
  if (status >= 500) return "error";
  return [301, 302, 303, 307, 401, 403].includes(status) ? "session" : "refused";
}

function explain(
  reason: Reason,
  group: readonly Visit[],
  routeVisits: readonly Visit[],
  observations: DrillObservations,
): Finding {
  const route = group[0]?.route ?? "";
  const share = `${group.length} of ${routeVisits.length} requests`;
  const statuses = [...new Set(group.map(({ status }) => status))].join(" and ");
  const regions = [...new Set(group.map(({ region }) => region).filter(Boolean))].join(" and ");
  const lastedMs = Math.max(...group.map(({ at, ms }) => at + ms)) - observations.faultAt;
  const where = regions && ` in ${regions}`;
  const done = group.filter(({ word }) => word !== null && (observations.rows.get(word) ?? 0) > 0).length;
  const known = group.some(({ word }) => word !== null) ? ` (${done} of them were done)` : "";
  const until = `until ${seconds(lastedMs)} after the fault`;
  const loggedError = group.flatMap(({ region }) => observations.troubles.get(region) ?? [])[0];
  const logged = loggedError === undefined ? "" : `. Its log says "${loggedError}"`;
  const instead = `Answer 503 with "x-holdfast-retry: nothing-done" while the database is unavailable, and edges hold the request instead`;
  switch (reason) {
    case "unknown":
      return {
        kind: "note",
        route,
        text: `${route}: ${share} got no answer, since they were in progress during the fault${known}. Edges retry such a request only if it has an Idempotency-Key, which the service stores with the row`,
      };
    case "busy":
      return {
        kind: "note",
        route,
        text: `${route} answered 503 to ${share}${where}, ${until}${known}. Edges hold such a request if it has an Idempotency-Key, or if the service says "x-holdfast-retry: nothing-done"`,
      };
    case "held":
      return {
        kind: "hurt",
        route,
        text: `${route}: ${share} timed out at the edge, ${until}: no region could serve them (${group[0]?.code})`,
      };
    case "late":
      return {
        kind: "hurt",
        route,
        text: `${route} answered 503 to ${share}${where}, ${until}${known}. They had waited longer than edges hold a request (${seconds(observations.holdMaxMs)}, rules.holdMax)`,
      };
    case "silence":
      return {
        kind: "hurt",
        route,
        text: `${route}: ${share} got no answer (${group[0]?.failure}), ${until}`,
      };
    case "error":
      return {
        kind: "hurt",
        route,
        text: `${route} answered ${statuses} to ${share}${where}, ${until}${known}${logged}${observations.keepsData ? `. ${instead}` : ""}`,
      };
    case "complaint":
      return {
        kind: "hurt",
        route,
        text: `${route} answered ${statuses} to ${share}${where}, ${until}, and said "${group[0]?.complaint}"${known}: an edge cannot see an error behind this status${logged}. ${instead}`,
      };
    case "session":
      return {
        kind: "hurt",
        route,
        text: `${route} answered ${statuses} to ${share}${where}, ${until}, which it never did before the fault${logged}. If it keeps sessions in one region, move them to the database or a signed cookie. If it could not read the session, it should answer 503`,
      };
    case "refused":
      return {
        kind: "hurt",
        route,
        text: `${route} answered ${statuses} to ${share}${where}, which it never did before the fault. A request that an edge retries should get the original response`,
      };
    default:
      return reason satisfies never;
  }
}

/** Estimates a route's database round trips from its slowdown in remote regions. */
function distanceFindings(
  route: string,
  routeVisits: readonly Visit[],
  before: readonly Visit[],
  observations: DrillObservations,
): readonly Finding[] {
  const { roundTripMs = 0, region } = observations;
  const remoteMedianMs = (visits: readonly Visit[]) => {
    const successful = visits.filter((visit) => visit.region !== region && isSuccessful(visit));
    return percentile(
      successful.map(({ ms }) => ms).sort((a, b) => a - b),
      0.5,
    );
  };
  const [near, far] = [remoteMedianMs(before), remoteMedianMs(routeVisits)];
  if (near === null || far === null || roundTripMs === 0) return [];
  const waits = Math.round((far - near) / roundTripMs);
  if (waits < 1) return [];
  const text = `${route} takes ${seconds(far)} instead of ${seconds(near)} where the database is ${roundTripMs} ms away: it waits for the database ${times(waits)}`;
  return [
    waits < 4 && far < 1000
      ? { kind: "good", route, text }
      : {
          kind: "note",
          route,
          text: `${text}, one after the other. Batch the queries, or read from a nearby standby (DATABASE_URL points to the primary)`,
        },
  ];
}

function exitFinding({ region, how, lastWords }: DrillObservations["ended"][number]): Finding {
  return {
    kind: "note",
    route: null,
    text: `the service in ${region} exited (${how}) although its region was up, and was started again${lastWords && `: ${lastWords}`}. A connection that breaks must not crash the process: handle the errors of the pool`,
  };
}

function rowFindings(
  during: readonly Visit[],
  { rows, routes, visits }: DrillObservations,
): readonly Finding[] {
  const usual = new Map(routes.map(({ name, rows: each }) => [name, each]));
  const written = visits.filter((visit) => visit.word !== null && isSuccessful(visit));
  const countOf = ({ word }: Visit) => rows.get(word ?? "") ?? 0;
  const lost = written.filter((visit) => countOf(visit) === 0);
  const doubled = visits.filter(
    (visit) => countOf(visit) > (usual.get(visit.route) ?? Number.POSITIVE_INFINITY),
  );
  const totalOf = (route: string) => visits.filter((visit) => visit.route === route).length;
  const by = (group: readonly Visit[]) => [...Map.groupBy(group, ({ route }) => route)];
  const found = [
    ...by(lost).map(
      ([route, group]): Finding => ({
        kind: "hurt",
        route,
        text: `${route}: the writes of ${group.length} of ${totalOf(route)} requests are lost, although they were acknowledged`,
      }),
    ),
    ...by(doubled).map(
      ([route, group]): Finding => ({
        kind: "hurt",
        route,
        text: `${route}: ${group.length} of ${totalOf(route)} requests were done twice. Store the Idempotency-Key in the transaction that writes the row`,
      }),
    ),
  ];
  if (written.length > 0 && found.length === 0)
    found.push({
      kind: "good",
      route: null,
      text: `no database write was lost or done twice (${written.length} acknowledged)`,
    });
  if (during.length > 0 && !during.some(({ route }) => isWrite({ method: route.split(" ")[0] ?? "" })))
    found.push({
      kind: "note",
      route: null,
      text: `no write was sent, so this result covers reads only. Name a request that writes: --request 'POST /todos {"title":"tea"}'`,
    });
  const untraceable = routes.filter(
    ({ template, rows: each }) => each === null && template.method === "POST",
  );
  if (during.length > 0 && untraceable.length > 0)
    found.push({
      kind: "note",
      route: null,
      text: `it is unknown whether writes of ${untraceable.map(({ name }) => name).join(", ")} were lost: no row contains the data that was sent`,
    });
  return found;
}

function summary(
  during: readonly Visit[],
  { change, visits, routes, faultAt }: DrillObservations,
): readonly Finding[] {
  if (during.length === 0) return [];
  const before = visits.filter(({ at, ms }) => at + ms < faultAt);
  const slowest = Math.max(
    500,
    ...before.map(({ ms }) => 3 * ms),
    ...routes.map(({ firstMs }) => 3 * firstMs),
  );
  const waited = during.filter(({ heldMs, ms }) => heldMs > 0 || slowest < ms);
  const longest = Math.max(0, ...waited.map(({ ms }) => ms));
  const successful = during.filter(isSuccessful).length;
  const waitSummary =
    waited.length === 0 ? "no request had to wait" : `${waited.length} waited, ${seconds(longest)} at most`;
  const promotionFinding = change && [
    {
      kind: "good" as const,
      route: null,
      text: `the database had a new primary after ${seconds(change.afterMs)}, in ${change.leader}`,
    },
  ];
  return [
    {
      kind: "good",
      route: null,
      text: `successful requests: ${successful} of ${during.length}; ${waitSummary}`,
    },
    ...(promotionFinding ?? []),
  ];
}

function seconds(ms: number): string {
  return ms < 1000 ? `${Math.round(ms)} ms` : `${(ms / 1000).toFixed(1)} s`;
}

function times(count: number): string {
  return count === 1 ? "once" : count === 2 ? "twice" : `${count} times`;
}
