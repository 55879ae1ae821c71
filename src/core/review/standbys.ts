/** Each region's readiness as a standby: how soon it can serve, when that was tested, and what it costs. */
import { type Diagnostic, diagnostic } from "../model/diagnostic.ts";
import { describeSpan } from "../model/primitives/describe.ts";
import { percentile } from "../model/primitives/percentile.ts";
import type { StandbyView } from "../model/review/readiness.ts";
import type { Run } from "../model/run.ts";
import type { StatusView } from "../model/status.ts";
import type { SpanMs, WallMs } from "../model/time.ts";
import { type Region, regionOf } from "../model/topology.ts";
import { isOld, type ProofFacts, provenText, recentMax } from "./proofs.ts";

export interface StandbyFacts extends ProofFacts {
  readonly view: Pick<StatusView, "archives" | "dataStores">;
  readonly runs: readonly Pick<Run, "plan" | "at" | "ended">[];
  /** The names that `holdfast plan run` accepts. */
  readonly planNames: readonly string[];
}

export interface GradedStandby {
  readonly standby: StandbyView;
  readonly findings: readonly Diagnostic[];
}

/** A step that must finish before a region can serve. */
interface Part {
  readonly name: string;
  /** Null if it was never measured. */
  readonly tookMs: SpanMs | null;
  /** 0 if it was never tested. */
  readonly provenAt: WallMs;
  /** How to test it. */
  readonly advice: string;
}

/** `pauseMs` is the write pause after the loss of a primary's region, or null if recovery needs an operator. */
export function standbysOf(facts: StandbyFacts, pauseMs: SpanMs | null): readonly GradedStandby[] {
  const all = facts.topology.regions.map((region) => {
    const mode = modeOf(facts, region);
    const parts = [
      ...(mode === "witness" ? [] : [mode === "archive" ? restore(facts) : takeover(facts, region, pauseMs)]),
      ...(region.standby?.plan === undefined ? [] : [start(facts, region.standby.plan)]),
    ];
    // Without a plan, the time to start the services is unknown.
    const isTimed = mode !== "witness" && (mode !== "pilot-light" || parts.length > 1);
    const spans = parts.flatMap(({ tookMs }) => tookMs ?? []);
    const servesAfterMs = isTimed && spans.length === parts.length ? spans.reduce((a, b) => a + b, 0) : null;
    return { region, mode, parts, servesAfterMs };
  });
  const coldest = all.find(({ mode }) => mode === "archive");
  const coldMs = coldest?.servesAfterMs ?? restore(facts).tookMs;
  return all.map(({ region, mode, parts, servesAfterMs }) => {
    const { name, standby, pricePerMonth = null } = region;
    const provenAt = parts.length === 0 ? 0 : Math.min(...parts.map((part) => part.provenAt));
    const sum = parts.map(({ name, tookMs }) => `${name} ${tookMs === null ? "not measured" : span(tookMs)}`);
    const avoidsMs =
      mode === "archive" || coldMs === null || servesAfterMs === null ? 0 : coldMs - servesAfterMs;
    const extra = (pricePerMonth ?? 0) - (coldest?.region.pricePerMonth ?? 0);
    const perMinute = Number((extra / (avoidsMs / 60_000)).toPrecision(3));
    const text = [
      `${servesAfterMs === null ? "serves after an unknown time" : `serves after ${span(servesAfterMs)}`} (${sum.join(" + ")}${mode === "pilot-light" && !standby ? " + no plan that starts its services" : ""})`,
      provenText(facts, provenAt),
      ...(0 < avoidsMs ? [`${span(avoidsMs)} sooner than from the archive`] : []),
      ...(0 < avoidsMs && 0 < extra
        ? [`costs ${perMinute} a month for each minute of an outage that it avoids`]
        : []),
    ].join(", ");
    return {
      standby: {
        region: name,
        mode,
        pricePerMonth,
        servesAfterMs,
        provenAt: provenAt || null,
        text: mode === "witness" ? "votes, so that others can take over" : text,
      },
      findings: standby ? findingsOf(facts, name, standby, parts, servesAfterMs) : [],
    };
  });
}

const span = (ms: SpanMs) => describeSpan(Math.round(ms / 10) * 10);

/** Reports the proofs that a declared standby mode still needs. */
function findingsOf(
  facts: ProofFacts,
  region: string,
  { mode, withinMs }: NonNullable<Region["standby"]>,
  parts: readonly Part[],
  servesAfterMs: SpanMs | null,
): readonly Diagnostic[] {
  const found = parts
    .filter(({ provenAt }) => isOld(facts, provenAt))
    .map(({ name, provenAt, advice }) => {
      const text = `${region}, ${mode}: ${name}: ${provenText(facts, provenAt)}`;
      return diagnostic("standby", `${region}/${name}`, "notice", text, advice);
    });
  if (withinMs === undefined || servesAfterMs === null || servesAfterMs <= withinMs) return found;
  const text = `${region}, ${mode}: serves after ${span(servesAfterMs)}, but its objective is ${span(withinMs)}`;
  const advice = "shorten its plan, or choose a warmer standby.mode";
  return [diagnostic("standby-late", region, "warning", text, advice), ...found];
}

function modeOf({ topology }: ProofFacts, { name, role, standby }: Region): StandbyView["mode"] {
  if (standby) return standby.mode;
  if (role === "witness") return role;
  if (!topology.services.some(({ endpoints }) => endpoints.some(({ region }) => region === name)))
    return "pilot-light";
  return role === "active" ? role : "hot";
}

/** A takeover is proven once the region has been primary for each data store that it can take over. */
function takeover(
  { topology, view, incidents, now }: StandbyFacts,
  region: Region,
  tookMs: SpanMs | null,
): Part {
  const eligibleStores = topology.dataStores
    .filter(({ members }) => members.some((one) => one.region === region.name && one.promotable))
    .map((store) => {
      const isHere = (member: string | null) => member !== null && regionOf(store, member) === region.name;
      const turns = incidents.filter(
        (one) => one.dataStore === store.name && (isHere(one.to) || isHere(one.from)),
      );
      const isPrimary = view.dataStores.some(
        (one) => one.name === store.name && isHere(one.primary?.member ?? null),
      );
      return {
        store: store.name,
        at: isPrimary ? now : Math.max(0, ...turns.map(({ impactAt }) => impactAt)),
      };
    });
  const { store = "", at = now } = eligibleStores.toSorted((a, b) => a.at - b.at)[0] ?? {};
  const advice = `holdfast switchover ${store} --to ${region.name} --reason rehearsal; holdfast failback ${store} --reason rehearsal`;
  return { name: "takeover", tookMs, provenAt: at, advice };
}

/** Assumes that all data stores are restored in parallel, each from its fastest archive destination. */
function restore({ view: { archives = [] } }: StandbyFacts): Part {
  const stores = [...new Set(archives.map(({ dataStore }) => dataStore))].map((name) => {
    const places = archives.filter(({ dataStore }) => dataStore === name);
    return {
      tookMs: Math.min(...places.map(({ restoreMs }) => restoreMs ?? Number.POSITIVE_INFINITY)),
      at: Math.max(...places.map(({ proof }) => (proof?.problem === "" ? proof.at : 0))),
    };
  });
  const tookMs = Math.max(...stores.map((one) => one.tookMs));
  return {
    name: "restore",
    tookMs: Number.isFinite(tookMs) ? tookMs : null,
    advice: 'the agents run trial restores automatically (proveEvery); "holdfast status" shows the result',
    provenAt: stores.length === 0 ? 0 : Math.min(...stores.map(({ at }) => at)),
  };
}

/** A run in which an operator skipped a step is no proof. */
function start({ planNames, runs }: StandbyFacts, plan: string): Part {
  const matchesPlan = (name: string) => name.split(" ")[0] === plan;
  const done = runs
    .flatMap(({ plan: name, at, ended }) =>
      matchesPlan(name) && ended?.how === "done" ? [{ at, ms: ended.at - at }] : [],
    )
    .sort((a, b) => b.at - a.at)
    .slice(0, recentMax);
  return {
    name: `plan ${plan}`,
    tookMs: percentile(
      done.map(({ ms }) => ms).sort((a, b) => a - b),
      0.5,
    ),
    provenAt: done[0]?.at ?? 0,
    advice: `holdfast plan run ${planNames.find(matchesPlan) ?? plan} --reason rehearsal`,
  };
}
