/** The headline of the status and the console: whether users are served, as far as this agent knows. */

import { copyPrefix } from "../model/database/following-state.ts";
import { saturatedKey } from "../model/database/saturation.ts";
import type { Diagnostic } from "../model/diagnostic.ts";
import { hostOf } from "../model/hosts.ts";
import { livenessOf } from "../model/liveness.ts";
import { describeNames } from "../model/primitives/describe.ts";
import type { Verdict } from "../model/situation.ts";
import type { DataStoreView, StatusView } from "../model/status.ts";
import { hostViews } from "../model/status.ts";
import { reachesMajority } from "./conditions/condition.ts";

/** The keys of the conditions that users notice. */
const userImpactPattern =
  /^((writes-stopped|writes-held|commits-blocked|journey|region-worse|overloaded|service-failing|sql-failing)\/|service-down\/[^/]+$)/;

/** Takes the key of a condition. */
export function affectsCustomers(key: string): boolean {
  return userImpactPattern.test(key);
}

/** A service that fails only its health check still serves its users. */
export function hasUserImpact({ key, params }: Pick<Diagnostic, "key" | "params">): boolean {
  return affectsCustomers(key) && params.variant !== "serving";
}

export function verdictOf(view: StatusView, conditions: readonly Diagnostic[]): Verdict {
  const verdict = namingSaturation(judge(view, conditions), conditions);
  if (verdict.served !== "yes") return verdict;
  return {
    ...verdict,
    basis: hasServedRequests(view) ? "requests" : "health-checks",
  };
}

function namingSaturation(verdict: Verdict, conditions: readonly Diagnostic[]): Verdict {
  const members = conditions.flatMap(({ code, subject }) => (code === saturatedKey ? subject : []));
  if (members.length === 0) return verdict;
  const saturated = `${describeNames(members)} ${members.length === 1 ? "is" : "are"} saturated`;
  return verdict.tone === "good"
    ? { ...verdict, tone: "warn", text: `${verdict.text}, but ${saturated}` }
    : { ...verdict, text: `${verdict.text}; ${saturated}` };
}

function judge(view: StatusView, conditions: readonly Diagnostic[]): Verdict {
  const { region, dataStores, storeSeenMsAgo } = view;
  const impacting = conditions.filter(hasUserImpact);
  if (impacting.length > 0) {
    const isProbed = ({ key }: Diagnostic) =>
      view.services.some(({ name, isDown }) => isDown && key === `service-down/${name}`);
    const isMeasured = impacting.some(({ code }) =>
      ["overloaded", "service-failing", "sql-failing"].includes(code),
    );
    const isUnsure = !isMeasured && (view.isStoreLost || !reachesMajority(view) || impacting.every(isProbed));
    return { tone: "bad", text: headline(impacting), served: isUnsure ? "unknown" : "no" };
  }
  if (storeSeenMsAgo === null)
    return unsure(`The agent of ${region} does not know yet whether customers are served`);
  const silent = withSilentPrimary(view);
  const slow = dataStores.filter((store) => store.stalled || silent.includes(store));
  if (slow.length > 0) return unsure(`Writes to ${describeNames(slow.map(({ name }) => name))} may wait`);
  const failing = conditions.find(indicatesErrors);
  if (failing) return unsure(headline([failing]));
  if (view.unpublished)
    return unsure("Requests may follow outdated routes: the newest routing table is not published");
  const waiting = dataStores.filter(({ primary }) => primary === null);
  if (waiting.length > 0) {
    const why = waiting.map(({ name, holding }) => holding || `${name} has none yet`);
    return unsure(`Not every data store has a primary: ${why.join("; ")}`);
  }
  if (conditions.some(({ code, severity }) => code === "client-certificate" && severity === "error"))
    return unsure(`Clients of ${region} may get a certificate that has expired`);
  if (view.outcomes?.unmeasured.some(({ reason }) => reason === "starting"))
    return unsure(`The agent of ${region} does not know yet whether customers are served`);
  // Without requests only the health checks are known.
  const prefix =
    view.traffic && !hasServedRequests(view)
      ? "Health checks pass (no recent requests were measured)"
      : "Customers are served";
  const burn = conditions.find(({ code, severity }) => code === "budget-burn" && severity === "error");
  if (burn) return { tone: "warn", text: `${prefix}, but ${headline([burn])}`, served: "yes" };
  const copies = conditions.flatMap(({ code, severity }) =>
    severity === "error" && code.startsWith(copyPrefix) ? code.slice(copyPrefix.length) : [],
  );
  if (copies.length > 0) {
    const text = `${prefix}, but the primary's copy of ${describeNames(copies)} is unhealthy`;
    return { tone: "warn", text, served: "yes" };
  }
  const paused = conditions.flatMap(({ subject, params }) =>
    params.variant === "replay-paused" ? [subject] : [],
  );
  if (paused.length > 0) {
    const text = `${prefix}, but reads from ${describeNames(paused)} are increasingly stale`;
    return { tone: "warn", text, served: "yes" };
  }
  if (conditions.some(({ code, severity }) => severity === "error" && code !== "emergency-access"))
    return { tone: "warn", text: `${prefix}, with less protection than usual`, served: "yes" };
  return { tone: "good", text: prefix, served: "yes" };
}

const errorCodes = [
  "service-errors",
  "sql-errors",
  "requests-failing",
  "requests-differ",
  "outcomes-unknown",
];

/** Whether some users' requests fail, or are not measured. */
export function indicatesErrors({ code, severity }: Diagnostic): boolean {
  return errorCodes.includes(code) && severity !== "notice";
}

function hasServedRequests({ outcomes, traffic }: StatusView): boolean {
  const isServing = outcomes?.subjects.some(({ regions }) => regions.some(({ served }) => 0 < served));
  return isServing === true || (traffic?.succeededMsAgo ?? null) !== null;
}

function unsure(text: string): Verdict {
  return { tone: "warn", text, served: "unknown" };
}

/** Data stores whose primary is in a region that has fallen silent: whether it serves shows only when its lease has ended. */
export function withSilentPrimary({ dataStores, regions }: StatusView): readonly DataStoreView[] {
  const silent = hostViews({ regions }).filter((region) => ["silent", "new"].includes(livenessOf(region)));
  return dataStores.filter(
    ({ primary, external }) => primary && !external && silent.some(({ name }) => name === hostOf(primary)),
  );
}

/** Omits the reasons, which would not fit on a phone. */
function headline(impacting: readonly Diagnostic[]): string {
  const [first = "", ...others] = impacting.map(({ text }) => text.split(": ")[0] ?? text);
  const rest =
    others.length > 1 ? `, and ${others.length} more problems` : others.map((text) => `; ${text}`).join("");
  const startsWithName = first.startsWith(`${impacting[0]?.subject.split("/")[0]} `);
  return (startsWithName ? first : first.slice(0, 1).toUpperCase() + first.slice(1)) + rest;
}
