/**
 * Attributes a service's failures to the deepest service that it requires and that fails too, or to that service's data store.
 *
 * BLAME-1. A callee is blamed only if it can explain at least half of its caller's errors. A caller's own fault is not hidden by a
 *     small one below it.
 * BLAME-2. The cause becomes as severe as the worst of its effects, so blame never silences a page.
 */
import { bySeverity, compareSeverity, type Diagnostic, diagnostic, worstOf } from "../../model/diagnostic.ts";
import type { ServiceName } from "../../model/id.ts";
import { describeNames } from "../../model/primitives/describe.ts";
import { errorsIn } from "../../model/review/outcomes.ts";
import type { StatusView } from "../../model/status.ts";
import { type CallGraph, callGraphOf } from "../../model/traffic/call-graph.ts";

const symptomCodes = [
  "service-down",
  "service-failing",
  "service-errors",
  "requests-failing",
  "journey",
  "budget-burn",
];
const storeCodes = ["writes-stopped", "writes-held", "commits-blocked"];

interface Facts {
  readonly view: StatusView;
  readonly graph: CallGraph;
  readonly byKey: ReadonlyMap<string, Diagnostic>;
}

interface Blame {
  readonly callee: ServiceName;
  readonly cause: Diagnostic;
}

/** Replaces the symptoms of each affected service by one `service-affected`, whose `params.callee` names the cause. */
export function withBlame(view: StatusView, conditions: readonly Diagnostic[]): readonly Diagnostic[] {
  const symptoms = conditions.filter(({ code, params }) => symptomCodes.includes(code) && !params.region);
  if (symptoms.length === 0 || !view.services.some(({ calls }) => calls)) return conditions;
  const facts = { view, graph: callGraphOf(view), byKey: new Map(conditions.map((one) => [one.key, one])) };
  const blamed = bySeverity(symptoms).flatMap((symptom) => {
    const blame = blameFor(symptom, facts);
    return blame ? { symptom, ...blame } : [];
  });
  const explained = new Set(blamed.map(({ symptom }) => symptom));
  const byCause = Map.groupBy(blamed, ({ cause }) => cause);
  const raised = new Map(
    [...byCause].map(([cause, all]) => [
      cause,
      withEffects(
        cause,
        all.map(({ symptom }) => symptom),
      ),
    ]),
  );
  const affected = [...Map.groupBy(blamed, ({ symptom }) => serviceOf(symptom))].flatMap(
    ([service, [worst]]) => {
      if (!worst) return [];
      const { callee, cause, symptom } = worst;
      const text = `${service} is affected, because it requires ${callee} (${symptom.text.split(": ")[0]})`;
      const causeKey = raised.get(cause)?.key ?? cause.key;
      return diagnostic("service-affected", service, "warning", text, "", {
        callee,
        causeKey,
        isPassing: symptom.params.isPassing === true,
      });
    },
  );
  return [
    ...conditions.filter((one) => !explained.has(one)).map((one) => raised.get(one) ?? one),
    ...affected,
  ];
}

/** Starts from the most severe cause, so that a few errors further down do not become a second page. */
function blameFor(symptom: Diagnostic, facts: Facts): Blame | undefined {
  const [blame] = facts.graph
    .requiredBy(serviceOf(symptom))
    .flatMap((callee) => {
      const cause = causeAt(callee, symptom, facts);
      return cause ? { callee, cause } : [];
    })
    .sort((a, b) => compareSeverity(a.cause.severity, b.cause.severity));
  if (!blame || storeCodes.includes(blame.cause.code)) return blame;
  return blameFor(blame.cause, facts) ?? blame;
}

function causeAt(
  callee: ServiceName,
  symptom: Diagnostic,
  { view, graph, byKey }: Facts,
): Diagnostic | undefined {
  const [stopped] = storeCodes.flatMap((code) =>
    graph.storesNeededBy(callee).flatMap((store) => byKey.get(`${code}/${store}`) ?? []),
  );
  if (stopped?.code === "writes-stopped") return stopped;
  const down = byKey.get(`service-down/${callee}`);
  if (down && down.params.variant !== "serving") return down;
  if (symptom.code === "service-down" && symptom.params.variant !== "serving") return undefined;
  // BLAME-1
  const own = badRequestsOf(view, serviceOf(symptom));
  // Reads still work, and writes wait at the caller's edge without reaching the callee.
  const waiting = stopped ? own.waiting : 0;
  if (2 * (badRequestsOf(view, callee).all + waiting) < own.all) return undefined;
  if (stopped) return stopped;
  const failing = byKey.get(`service-failing/${callee}`) ?? byKey.get(`service-errors/${callee}`);
  // Any number is half of no errors, which is no reason to make the callee page.
  const isUnrelated = symptom.code === "budget-burn" && own.all === 0 && failing?.severity !== "error";
  if (failing && !isUnrelated) return failing;
  // A burn rate outlasts the errors, and a synthetic check fails without any user.
  if (symptom.code === "budget-burn")
    return byKey.get(`budget-burn/${callee}/${symptom.subject.split("/")[1]}`);
  if (symptom.code !== "journey") return undefined;
  return [...byKey.values()].find((one) => one.code === "journey" && serviceOf(one) === callee);
}

function badRequestsOf({ outcomes }: StatusView, service: ServiceName): { all: number; waiting: number } {
  const { regions = [] } =
    outcomes?.subjects.find(({ kind, name }) => kind === "http" && name === service) ?? {};
  return {
    all: regions.reduce((sum, region) => sum + errorsIn(region) + region.waiting, 0),
    waiting: regions.reduce((sum, region) => sum + region.abandoned + region.waiting, 0),
  };
}

/** BLAME-2. The text of a data store's condition stays, because it may end in a command. */
function withEffects(cause: Diagnostic, effects: readonly Diagnostic[]): Diagnostic {
  const severity = worstOf([cause, ...effects]);
  if (storeCodes.includes(cause.code)) return { ...cause, severity };
  const text = `${cause.text}; this affects ${describeNames([...new Set(effects.map(serviceOf))])}`;
  const lasting = cause.params.isPassing && effects.find(({ params }) => !params.isPassing);
  return lasting
    ? diagnostic("service-failing", cause.subject, severity, text, lasting.advice)
    : { ...cause, severity, text };
}

function serviceOf({ subject }: Diagnostic): ServiceName {
  return subject.split("/")[0] ?? "";
}

/** Each affected service -> the service whose failure affects it. */
export function affectedServices(conditions: readonly Diagnostic[]): ReadonlyMap<ServiceName, ServiceName> {
  const affected = conditions.filter(({ code }) => code === "service-affected");
  return new Map(affected.map(({ subject, params }) => [subject, String(params.callee)]));
}
