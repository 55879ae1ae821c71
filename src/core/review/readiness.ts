/**
 * Whether the installation would survive the failures that its topology names, from changes of primary, drills, and requests that edges
 * have counted.
 *
 * - The lowest finding is the grade of the whole: what is good elsewhere does not make up for it.
 * - What was never measured is not called proven, and a figure that was computed says so.
 */

import { compareSeverity, type Diagnostic, diagnostic, worstOf } from "../model/diagnostic.ts";
import { readinessJson, severityNames } from "../model/diagnostic-json.ts";
import { sharedDomains } from "../model/failure-domain.ts";
import { memberDiagnostics, unfencedRolesKey } from "../model/member-diagnostic.ts";
import { describeNames, describeSpan } from "../model/primitives/describe.ts";
import type { Grade, ReadinessView } from "../model/review/readiness.ts";
import type { SpanMs } from "../model/time.ts";
import { version } from "../model/version.ts";
import { type AssumedFacts, assumptionsOf } from "./assumptions.ts";
import { unknownKit } from "./conditions/kit.ts";
import { conditionsOf } from "./conditions.ts";
import { dailyUsageOf, peakDemand } from "./demand.ts";
import {
  changesOf,
  dependencyLosses,
  type ForecastFacts,
  grayFailures,
  hasPrimary,
  hostAndZoneLossesOf,
  lossOf,
} from "./forecasts.ts";
import { savingsOf } from "./savings.ts";
import { type StandbyFacts, standbysOf } from "./standbys.ts";
import { sharedSuppliers } from "./suppliers.ts";
import { unprotectedIn } from "./unprotected.ts";
import { affectsCustomers } from "./verdict.ts";

export interface ReadinessFacts extends Omit<ForecastFacts & AssumedFacts & StandbyFacts, "extents"> {
  /** With less time left, a certificate should have been renewed. */
  readonly certificateLateMs: SpanMs;
}

export function readinessOf(given: ReadinessFacts): ReadinessView {
  const facts = { ...given, extents: dailyUsageOf(given.demand) };
  const { topology, view, now } = facts;
  const judged = [
    ...topology.regions.map(({ name }) => lossOf(facts, `region/${name}`, name, [name])),
    ...sharedDomains(topology).map(({ kind, name, regions }) =>
      lossOf(facts, `${kind}/${name}`, `${kind} ${name} with ${describeNames(regions)}`, regions),
    ),
    ...view.dataStores
      .filter(hasPrimary)
      .flatMap((store) => [...hostAndZoneLossesOf(facts, store), ...changesOf(facts, store)]),
    ...grayFailures(facts),
    ...dependencyLosses(facts),
  ];
  const assumptions = assumptionsOf(facts);
  const failing = assumptions.filter(({ holds }) => !holds);
  const wrong = currentProblems(facts);
  // Draining one region proves the capacity of the others, and renews most other proofs too.
  const heaviest = Math.max(...judged.map(({ load }) => load ?? 0));
  const pauses = judged.flatMap(({ key, pauseMs }) => (key.startsWith("region/") ? [pauseMs] : []));
  const standbys = standbysOf(facts, pauses.includes(null) ? null : Math.max(0, ...pauses.map(Number)));
  const found = [
    ...judged.flatMap(({ findings, load }) =>
      findings.filter(
        ({ code, severity }) =>
          // A current problem explains a bad forecast, but must not hide a more severe finding.
          (compareSeverity(severity, worstOf(wrong)) < 0 || code !== "outlook") &&
          (load === heaviest || code !== "load"),
      ),
    ),
    ...standbys.flatMap(({ findings }) => findings),
    ...unfencedRoles(facts),
    ...missingSafeguards(facts),
    ...spentBudgets(facts),
    ...failing.map(({ what, says, is, advice }) => {
      const text = `${what}: the topology assumes ${says}, but the measurement is ${is}`;
      return diagnostic("assumption", what, "notice", text, advice);
    }),
  ];
  return {
    at: now,
    grade: lowest([...wrong, ...found]),
    forecasts: judged.map(({ findings, ...forecast }) => ({ ...forecast, grade: lowest(findings) })),
    findings: [...ordered(wrong), ...ordered(found)].map(readinessJson),
    assumptions,
    standbys: standbys.map(({ standby }) => standby),
    unprotected: unprotectedIn(topology),
    sharedSuppliers: sharedSuppliers(topology, view.hostChecks ?? []),
    savings: savingsOf(topology, view),
    basis: {
      version,
      topology: topology.digest,
      peakRps: peakDemand(facts.demand, now),
      bytes: facts.extents.at(-1)?.bytes ?? 0,
    },
  };
}

/** Replication does not undo a mistake, and no failure is repaired unless an operator hears of it. */
function missingSafeguards({
  topology: { dataStores, notifiers = [] },
}: ReadinessFacts): readonly Diagnostic[] {
  const stores = Map.groupBy(dataStores, ({ name, shared }) => shared?.of ?? name);
  const found = [...stores]
    .filter(([, parts]) => !parts.some(({ archive, backups }) => archive || backups))
    .map(([name]) =>
      diagnostic(
        "no-backup",
        name,
        "warning",
        `Holdfast takes no backup of ${name}, so it could not restore deleted or corrupted data`,
        "add an archive to the DataStore (docs/guide/backups.md)",
      ),
    );
  if (notifiers.length > 0) return found;
  return [
    ...found,
    diagnostic(
      "no-pager",
      "",
      "warning",
      "the topology has no Notification, so the agents cannot page an operator",
      "add one for your pager or your Alertmanager (docs/guide/alerting.md)",
    ),
  ];
}

function spentBudgets({ view }: ReadinessFacts): readonly Diagnostic[] {
  return (view.outcomes?.subjects ?? [])
    .filter(({ budgetLeft }) => budgetLeft !== null && budgetLeft <= 0)
    .map(({ name }) =>
      diagnostic(
        "budget-spent",
        name,
        "warning",
        `${name} has no error budget left for the next failure`,
        "holdfast incident review --trends",
      ),
    );
}

/** An asynchronous data store acknowledges every commit before a standby has it. */
function unfencedRoles({ view }: ReadinessFacts): readonly Diagnostic[] {
  return view.dataStores
    .filter(({ durable }) => 0 < (durable?.acknowledgements ?? 0))
    .flatMap(({ name, members }) =>
      members
        .flatMap(memberDiagnostics)
        .filter(({ code }) => code === unfencedRolesKey)
        .map(({ code, text }) =>
          diagnostic(
            code,
            name,
            "warning",
            `${name}: ${text}`,
            "change these roles with ALTER ROLE or GRANT",
          ),
        ),
    );
}

function ordered(findings: readonly Diagnostic[]): readonly Diagnostic[] {
  return [...new Map(findings.map((one) => [one.key, one])).values()].sort(
    (a, b) => compareSeverity(a.severity, b.severity) || effortOf(a) - effortOf(b),
  );
}

function lowest(findings: readonly Diagnostic[]): Grade {
  return severityNames[worstOf(findings)].grade;
}

/**
 * Ordered by effort: a drill or switchover is quick, a host loss needs preparation, and a drain should wait
 * for peak load.
 */
const efforts = ["rehearse", "move", "rehearse/region", "standby", "load"];
const effortOf = ({ key }: Diagnostic) =>
  efforts.findLastIndex((effort) => `${key}/`.startsWith(`${effort}/`));

/** These result from operators' actions, and are not faults. */
const operatorCodes = ["emergency-access", "second-person", "plan-asks", "degraded", "drill"];

/** Returns the current problems, which matter in any failure. */
function currentProblems({ view, certificateLateMs, now }: ReadinessFacts): readonly Diagnostic[] {
  const all = conditionsOf(view);
  const conditions = all.filter(
    ({ code, severity }) => severity !== "notice" && !operatorCodes.includes(code),
  );
  const late = (view.certificates ?? []).filter(
    ({ endsAt, hasEnded }) => !hasEnded && endsAt - now < certificateLateMs,
  );
  return [
    ...conditions.map(
      (one): Diagnostic => ({
        ...one,
        severity: affectsCustomers(one.key) ? "error" : "warning",
        advice: one.advice || "holdfast status",
      }),
    ),
    ...all.filter(({ code, severity }) => code === "host-lacks" && severity === "notice"),
    ...unknownKit(view),
    ...late.map(({ process, endsAt }) => {
      const text = `the certificate of ${process} expires in ${describeSpan(endsAt - now)}, and was not renewed`;
      return diagnostic("certificate-late", process, "warning", text, "holdfast security tls");
    }),
  ];
}
