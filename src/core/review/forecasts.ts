/**
 * Forecasts each single failure: the write pause, the data loss, the load on the survivors, and when it was
 * last tested.
 */

import type { UsersRecord } from "../model/access/users.ts";
import { describeStateLoss, movedState, stateLossOn } from "../model/database/following-state.ts";
import { type Diagnostic, diagnostic, type Severity } from "../model/diagnostic.ts";
import type { RegionName, StoreName } from "../model/id.ts";
import { hasUnloggedTables } from "../model/member-diagnostic.ts";
import { describeNames, describeSize, describeSpan } from "../model/primitives/describe.ts";
import { percentile } from "../model/primitives/percentile.ts";
import { profileForLease } from "../model/profile.ts";
import { alreadyLostSuffix, type Forecast } from "../model/review/readiness.ts";
import type { RegionOutlook } from "../model/review/recent.ts";
import type { DataStoreView, StatusView } from "../model/status.ts";
import { survivalText } from "../model/survival.ts";
import type { SpanMs } from "../model/time.ts";
import type { Topology } from "../model/topology.ts";
import type { StaticEstimates } from "./assumptions.ts";
import { backlogAfterLoss } from "./backlog-forecast.ts";
import { isCapacityMeasured, peakDemand, peakServed } from "./demand.ts";
import {
  crashesIn,
  type IncidentRecord,
  incidentDurations,
  isSilence,
  plannedMovesIn,
  recoveryWithoutApprovalMs,
  regionLossesIn,
  silencesIn,
} from "./incident.ts";
import { latencyAfterLoss } from "./latency-forecast.ts";
import {
  drillProof,
  failoverProof,
  isOld,
  type Proof,
  type ProofFacts,
  proofText,
  recentMax,
} from "./proofs.ts";
import { cachingAfterLoss } from "./resolvers.ts";

export interface ForecastFacts extends ProofFacts {
  readonly view: StatusView;
  /** What would happen without these regions. */
  readonly outlook: (lost: readonly RegionName[]) => RegionOutlook;
  readonly people: Pick<UsersRecord, "provider" | "accounts">;
  readonly computed: StaticEstimates;
}

export type GradedForecast = Omit<Forecast, "grade"> & { readonly findings: readonly Diagnostic[] };

/** Load up to this multiple of the proven peak is normal variation. */
const loadMax = 1.2;

/** `name` identifies the region, or a failure domain that several regions share. */
export function lossOf(
  facts: ForecastFacts,
  key: string,
  name: string,
  lost: readonly RegionName[],
): GradedForecast {
  const { severity, effects, writesWithinMs, needsApproval } = facts.outlook(lost);
  const copies = { members: facts.topology.dataStores.flatMap((store) => store.members) };
  const silences = regionLossesIn(facts.incidents, facts.topology);
  const isStop = severity === "down" || severity === "gone";
  const affectedStores = facts.view.dataStores.filter(
    (store) => hasPrimary(store) && lost.includes(store.primary?.region ?? ""),
  );
  const pauses = affectedStores.map(
    (store) => pauseOf(silences, store.name, facts.topology) ?? { medianMs: writesWithinMs ?? 0, of: 0 },
  );
  const replayMs = Math.max(0, ...affectedStores.map(({ takeover }) => takeover?.replayMs ?? 0));
  const pauseMs = Math.max(replayMs, ...pauses.map(({ medianMs }) => medianMs));
  const count = affectedStores.length === 0 ? 0 : Math.min(...pauses.map(({ of }) => of));
  const { loadRps, load } = loadWithout(facts, lost);
  const percent = `${Math.round((load ?? 0) * 100)} % of the highest load that they have served`;
  const drilled = drillProof(facts, "region", silences);
  const drill = drilled.drill && { drill: drilled.drill };
  const proofs = [drilled, ...affectedStores.map((store) => failoverProof(facts, store.name, lost))];
  const provenAt = Math.min(...proofs.map(({ at }) => at));
  const wasLost = copies.members.some(
    (member) => lost.includes(member.region) && silences.some(({ from }) => from === member.name),
  );
  const byAny = provenAt > 0 && !wasLost ? " (based on the loss of a different region)" : "";
  const capacityRps = measuredCapacityWithout(facts, lost);
  const isOverloaded = capacityRps !== null && capacityRps < (loadRps ?? 0);
  // The loss of a witness moves no request.
  const hasServed = lost.some((region) => 0 < peakServed(facts.demand, region));
  const isLoadUntested = hasServed && !isOverloaded && load !== null && loadMax < load;
  // Such a line has the grade `unproven` however recent its proof is, so it must not say "proven".
  const prefix = isLoadUntested ? "this load is untested; such a loss was last tested" : "proven";
  const rtoMs = objectiveOf(facts.topology, affectedStores);

  const caching = cachingAfterLoss(facts, lost);
  const found: Diagnostic[] = [...proofs.flatMap(({ lacks }) => lacks), ...caching.findings];
  const addFinding = (code: string, severity: Severity, text: string, advice: string) =>
    found.push(diagnostic(code, key, severity, `without ${name}, ${text}`, advice));
  const needs = affectedStores.map(({ takeover }) => takeover?.needs);
  const fix = needs.includes("approval")
    ? 'once you trust automatic failover, set "mode: auto" in the topology, and run "holdfast config apply"'
    : needs.includes("recovery")
      ? "without a third site, this always needs an operator: rehearse the recovery (docs/guide/choose-a-layout.md)"
      : 'restore what "holdfast status" reports as missing; if nothing is, "holdfast config check" says what the topology lacks';
  // The mode `approve` is a choice: it lengthens an outage, but the standby is ready.
  if (severity === "down" || severity === "worse")
    addFinding("outlook", severity === "down" && !needsApproval ? "error" : "warning", effects[0] ?? "", fix);
  for (const domain of unservedDomains(facts.topology, lost))
    addFinding(
      "names",
      "error",
      `no DNS server answers for ${domain}`,
      "add an edge of another region to its servers",
    );
  if (!isStop && rtoMs < pauseMs)
    addFinding(
      "objective",
      "warning",
      `writes pause for longer than ${describeSpan(rtoMs)}`,
      rtoMs < replayMs ? "let the standby catch up: holdfast status" : "holdfast config check",
    );
  const pausedStores = affectedStores.map((store) => store.name);
  const waiting = isStop ? null : backlogAfterLoss(facts, lost, pausedStores, pauseMs);
  if (waiting?.shortfall) addFinding("hold", "warning", waiting.shortfall.text, waiting.shortfall.advice);
  if (isOverloaded && !isStop)
    addFinding(
      "overloaded",
      "warning",
      `the other regions are overloaded at the peak: they get ${Math.round(loadRps ?? 0)} requests a second, their measured capacity is ${Math.round(capacityRps)}, and edges refuse ${Math.round(100 * (1 - capacityRps / (loadRps ?? 1)))} %`,
      "add capacity there, or declare classes and levels that decide what is refused (docs/guide/overload.md)",
    );
  if (isLoadUntested)
    addFinding(
      "load",
      "notice",
      `the other regions get ${Math.round(loadRps ?? 0)} requests a second, ${percent}; a drain at the busiest hour shows whether they can handle that`,
      lost.map((region) => `holdfast traffic drain ${region} --for 10m --reason rehearsal`).join("; "),
    );
  return {
    key,
    loadRps,
    load,
    ...(waiting && { backlog: waiting.backlog }),
    measured: count,
    pauseMs: isStop ? null : pauseMs,
    provenAt: provenAt || null,
    ...drill,
    text:
      severity === "gone"
        ? `${name} ${alreadyLostSuffix}`
        : `${name} lost now: ${[
            isStop
              ? effects[0]
              : affectedStores.length === 0
                ? "writes continue"
                : pauseText(pauseMs, count, replayMs),
            ...(isStop || affectedStores.length === 0 ? [] : [lossText(facts.topology, affectedStores)]),
            ...(isStop && !needsApproval ? [] : stateLossTexts(facts.topology, affectedStores, lost)),
            ...(isStop ? [] : latencyAfterLoss(facts.topology, facts.view, lost)),
            ...(waiting ? [waiting.text] : []),
            ...caching.texts,
            ...(load === null ? [] : [`load of the other regions at ${percent}`]),
            // An earlier recovery is no evidence if the same loss would stop writes now.
            ...(isStop ? [] : [proofText(facts, { at: provenAt, ...drill }, prefix) + byAny]),
          ].join(", ")}`,
    findings: found,
  };
}

/** Forecasts the loss of a primary's host and zone. The loss of its region has a separate forecast. */
export function hostAndZoneLossesOf(
  facts: ForecastFacts,
  { name, survival = [] }: DataStoreView,
): readonly GradedForecast[] {
  return survival
    .filter(({ scope }) => scope !== "region")
    .map((loss) => {
      const [key, text] = [`${loss.scope}/${name}`, `${name}, ${survivalText(loss)}`];
      const proof = drillProof(facts, "region", silencesIn(facts.incidents, facts.topology));
      const judged = { ...judgedBy(facts, key, proof, text), pauseMs: loss.downtimeMs };
      if (loss.needs !== "repair") return judged;
      return {
        ...judged,
        text,
        findings: [
          diagnostic("outlook", key, "error", text, 'restore what "holdfast status" reports as missing'),
        ],
      };
    });
}

/** Forecasts a crash and a switchover of the primary while its region stays up. */
export function changesOf(
  facts: ForecastFacts,
  { name, primary, external }: DataStoreView,
): readonly GradedForecast[] {
  const crashes = crashesIn(facts.incidents, facts.topology);
  const moves = plannedMovesIn(facts.incidents);
  const toForecast = (key: string, what: string, { medianMs, of }: Pause, proof: Proof) => ({
    ...judgedBy(facts, `${key}/${name}`, proof, `${what}: ${pauseText(medianMs, of)}`),
    pauseMs: medianMs,
    measured: of,
  });
  const crash = pauseOf(crashes, name, facts.topology) ?? { medianMs: facts.computed.crashMs, of: 0 };
  const move = pauseOf(moves, name, facts.topology);
  return [
    // An external database's crash is detected like the loss of its region, and no drill can cause one.
    ...(external
      ? []
      : [
          toForecast(
            "crash",
            `PostgreSQL of ${name} crashes now`,
            crash,
            drillProof(facts, "database", crashes),
          ),
        ]),
    // A switchover's duration can only be measured, not estimated.
    ...(move
      ? [
          toForecast(
            "switchover",
            `${name} moved${primary ? ` away from ${primary.region}` : ""} on purpose`,
            move,
            failoverProof(facts, name, [primary?.region ?? ""]),
          ),
        ]
      : []),
  ];
}

const unmeasured = { pauseMs: 0, measured: 0, loadRps: null, load: null } as const;

function judgedBy(facts: ForecastFacts, key: string, proof: Proof, what: string): GradedForecast {
  const { at, lacks, drill } = proof;
  const text = `${what}, ${proofText(facts, proof)}`;
  return { ...unmeasured, key, provenAt: at || null, text, findings: lacks, ...(drill && { drill }) };
}

/** Shown while a live drill of it is recent. It fails requests of users, so readiness does not demand one. */
export function grayFailures(facts: ForecastFacts): readonly GradedForecast[] {
  const proof = drillProof(facts, "gray", []);
  if (proof.at === 0 || isOld(facts, proof.at)) return [];
  const what = proof.lacks.length === 0 ? "its traffic moves" : "its traffic did not move in time";
  return [judgedBy(facts, "gray-failure", proof, `a region fails or delays requests: ${what}`)];
}

/** Forecasts the loss of shared dependencies that only some functions need. */
export function dependencyLosses(facts: ForecastFacts): readonly GradedForecast[] {
  const writes = facts.view.dataStores.every(({ primary }) => primary !== null)
    ? "writes continue"
    : "writes that have stopped do not resume";
  const store = `if only the control store fails now: ${writes}, and no region takes over until it is back`;
  const domains = describeNames((facts.topology.dnsZones ?? []).map(({ domain }) => domain));
  const names = `if the DNS servers fail now: hosts keep using cached addresses${domains && `, customers find ${domains} only until its TTL expires`}`;
  return [
    judgedBy(facts, "control-store", drillProof(facts, "control-store", []), store),
    ...(usesDns(facts.topology)
      ? [judgedBy(facts, "names", drillProof(facts, "surroundings", [], "names-"), names)]
      : []),
    ...(facts.people.provider === null ? [] : [providerLoss(facts)]),
  ];
}

/** Users with their own token can log in without the identity provider. */
function providerLoss({ people: { accounts }, now }: ForecastFacts): GradedForecast {
  const able = accounts.filter(
    ({ kind, role, tokens }) =>
      kind === "person" && role !== "viewer" && tokens.some(({ until }) => now < until),
  );
  const who =
    able.length === 0 ? "no user has" : `${describeNames(able.map(({ name }) => name))} can act with`;
  const lack = diagnostic(
    "identity-provider",
    "",
    "warning",
    "without the identity provider no user can log in, and only break-glass access is left",
    "holdfast auth users add on-call --role operator",
  );
  return {
    ...unmeasured,
    key: "identity-provider",
    provenAt: null,
    text: `if the identity provider fails now: sessions continue until they expire, and ${who} a token of their own`,
    findings: able.length === 0 ? [lack] : [],
  };
}

/** Whether processes or clients depend on DNS. */
function usesDns({ regions, dnsZones }: Topology): boolean {
  return dnsZones !== undefined || regions.some(({ agent }) => agent && !/^[\d.]+$|:/.test(agent.host));
}

/** Returns the domains whose DNS servers are all in these regions. */
function unservedDomains({ dnsZones = [], edges }: Topology, lost: readonly RegionName[]): readonly string[] {
  const isLost = (edge: string) => edges.some(({ name, region }) => name === edge && lost.includes(region));
  return dnsZones.flatMap(({ domain, servers, secondaries = [] }) =>
    servers.length > 0 && servers.every(({ edge }) => isLost(edge)) && secondaries.every(({ name }) => !name)
      ? [domain]
      : [],
  );
}

export const hasPrimary = ({ primary, partOf }: DataStoreView) => primary !== null && partOf === undefined;

function loadWithout(
  { topology, demand, now }: ForecastFacts,
  lost: readonly RegionName[],
): Pick<Forecast, "loadRps" | "load"> {
  const others = topology.regions.filter(({ name }) => !lost.includes(name));
  const carried = others.reduce((sum, { name }) => sum + peakServed(demand, name), 0);
  const loadRps = peakDemand(demand, now);
  return carried === 0 ? { loadRps: null, load: null } : { loadRps, load: loadRps / carried };
}

/** Returns null unless every other region that has served requests has also been overloaded. */
function measuredCapacityWithout(
  { topology, demand }: ForecastFacts,
  lost: readonly RegionName[],
): number | null {
  const others = topology.regions.filter(({ name }) => !lost.includes(name) && 0 < peakServed(demand, name));
  if (others.length === 0 || !others.every(({ name }) => isCapacityMeasured(demand, name))) return null;
  return others.reduce((sum, { name }) => sum + peakServed(demand, name), 0);
}

/** Returns the strictest objective of the services that use these data stores. */
function objectiveOf({ services }: Topology, affectedStores: readonly DataStoreView[]): SpanMs {
  const writing = services.filter(({ dataStores }) =>
    affectedStores.some(({ name }) => dataStores.includes(name)),
  );
  return Math.min(...writing.map(({ objectives }) => objectives.rtoMs));
}

/** The time that an agent needs to detect a crash, or to stop writes for a switchover. */
const noticeMs: SpanMs = 100;

/**
 * Estimates the write pause. An incident timeline starts at the last observed renewal, but writes continued
 * until the crash or switchover, or on average for half a renewal interval. A timeline that names its request
 * starts at the pause.
 */
function pauseIn(incident: IncidentRecord, topology: Topology): readonly SpanMs[] {
  const [writableMs, { ttdMs }] = [
    recoveryWithoutApprovalMs(incident),
    incidentDurations(incident.chronicle),
  ];
  if (writableMs === null || ttdMs === null || incident.request)
    return writableMs === null ? [] : [writableMs];
  if (!isSilence(incident, topology)) return [writableMs - ttdMs + noticeMs];
  const { renewMs } = topology.profile.name === "fitted" ? profileForLease(ttdMs) : topology.profile;
  return [writableMs - renewMs / 2];
}

interface Pause {
  readonly medianMs: SpanMs;
  /** The number of measurements, or 0 for an estimate. */
  readonly of: number;
}

function pauseOf(
  incidents: readonly IncidentRecord[],
  dataStore: StoreName,
  topology: Topology,
): Pause | null {
  const spans = incidents
    .filter((one) => one.dataStore === dataStore)
    .toSorted((a, b) => b.impactAt - a.impactAt)
    .flatMap((one) => pauseIn(one, topology))
    .slice(0, recentMax)
    .sort((a, b) => a - b);
  const medianMs = percentile(spans, 0.5);
  return medianMs === null ? null : { medianMs, of: spans.length };
}

function pauseText(pauseMs: SpanMs, count: number, replayMs = 0): string {
  const text = `writes back after ${describeSpan(Math.round(pauseMs / 10) * 10)}`;
  if (0 < replayMs && pauseMs <= replayMs) return `${text}, when the standby has replayed its WAL`;
  return count === 0 ? `${text} by computation (never measured here)` : text;
}

/** Describes the writes that the best standby currently lacks. */
function lossText({ dataStores }: Topology, affectedStores: readonly DataStoreView[]): string {
  const rpoMs = Math.max(0, ...affectedStores.map(({ takeover }) => takeover?.lossMaxMs ?? 0));
  if (rpoMs > 0) return `at most the last ${describeSpan(rpoMs)} of writes lost`;
  const lacking = affectedStores.flatMap(({ name, members }) => {
    if (dataStores.find((store) => store.name === name)?.replication === "synchronous") return [];
    const behind = members.flatMap(({ role, lagBytes }) => (role === "standby" ? (lagBytes ?? []) : []));
    return behind.length === 0 ? [] : [Math.min(...behind)];
  });
  const bytes = Math.max(0, ...lacking);
  if (bytes > 0) return `the last ${describeSize(bytes)} of changes lost`;
  const isBypassed = affectedStores.some((store) => store.early !== undefined || hasUnloggedTables(store));
  return isBypassed ? "writes that bypass the standbys lost" : "no database write lost";
}

/** The bound is that of the worst surviving copy, because the database's WAL decides which standby takes over. */
function stateLossTexts(
  { dataStores }: Topology,
  affectedStores: readonly DataStoreView[],
  lost: readonly RegionName[],
): readonly string[] {
  return affectedStores.flatMap(({ name, members }) => {
    const store = dataStores.find((one) => one.name === name);
    const states = movedState(store ?? {});
    const losses = members
      .filter(
        (member) =>
          !lost.includes(member.region) &&
          store?.members.some((one) => one.name === member.name && one.promotable),
      )
      .map((member) => stateLossOn(member, states));
    const worst = states.map((state) => {
      const bounds = losses.map((loss) => loss[state.name] ?? Number.POSITIVE_INFINITY);
      const maxMs = Math.max(...bounds);
      return [state.name, Number.isFinite(maxMs) ? maxMs : null] as const;
    });
    return states.length === 0 ? [] : [`${describeStateLoss(Object.fromEntries(worst))} lost`];
  });
}
