/**
 * The on-call summary: whether users are served, what an operator must do now, what happens automatically, what can wait until
 * morning, and what one more failure would cost.
 *
 * - It never says that the operator can rest while users are not served, or while that is unknown.
 * - A problem that gets no worse until morning can wait, even if it has paged.
 * - A recovery is not called automatic once it has failed, has taken too long, or lacks a majority of agents.
 */

import { alertJson } from "../model/diagnostic-json.ts";
import { hostOf } from "../model/hosts.ts";
import type { Epoch, HostName, RegionName } from "../model/id.ts";
import { livenessOf, liveRegions, reportingRegions } from "../model/liveness.ts";
import { gateKey, hasError } from "../model/member-diagnostic.ts";
import { coldStartAdvice, describeColdStart, forcedFailoverCommand } from "../model/pending-decision.ts";
import { describeNames } from "../model/primitives/describe.ts";
import type { OutlookView, RegionOutlook } from "../model/review/recent.ts";
import type { SituationView, Todo } from "../model/situation.ts";
import {
  type DataStoreView,
  failbackWaitText,
  hostViews,
  lacksPrimary,
  type MemberView,
  memberAndWalCopyViews,
  type StatusView,
} from "../model/status.ts";
import type { SpanMs } from "../model/time.ts";
import { type Cause, causesOf } from "./causes.ts";
import { reachesMajority } from "./conditions/condition.ts";
import { isHealthyMember } from "./conditions/data.ts";
import { conditionsOf } from "./conditions.ts";
import { servedText } from "./served.ts";
import { hasUserImpact, indicatesErrors, verdictOf, withSilentPrimary } from "./verdict.ts";

export const operatorActionTexts: Readonly<Record<SituationView["you"], string>> = {
  act: "An operator must act now",
  wait: "No action is needed yet: check again in a minute",
  rest: "No action is needed before morning",
};

/** Says whether an operator must act. A region without a majority may itself be the one that is cut off. */
export function operatorActionText(view: StatusView, you: SituationView["you"]): string {
  if (you === "wait" && conditionsOf(view).some((one) => indicatesErrors(one) || one.code === "writes-held"))
    return "Users may be affected: keep watching, and act if this lasts";
  return you === "act" && !reachesMajority(view)
    ? `${operatorActionTexts.act}, as far as ${view.region} can tell`
    : operatorActionTexts[you];
}

/** These page, but get no worse until morning. */
const canWait = ["region-silent", "unprotected", "emergency-access"];
/** These can wait if they concern a standby, because the other members continue without it. */
const canWaitOnStandby = ["disk", "damaged", "gate"];
/** What an agent that has lost the control store cannot know. */
const unknowable = ["writes-stopped", "service-down", "region-hurt", "link"];
const stopped = "writes-stopped/";
const silence = "region-silent/";
/** From an evening until an operator is awake. */
const nightMs: SpanMs = 12 * 3_600_000;
/** Longer than any failover. The status tells operators to check again after this time. */
const takeoverMaxMs: SpanMs = 60_000;
/** A control store that has lost its leader has another one by then. */
const electionMaxMs: SpanMs = 10_000;

/** `outlook` is called only if there is a problem. */
export function summarizeSituation(view: StatusView, outlook: () => OutlookView): SituationView {
  const conditions = conditionsOf(view);
  const customers = verdictOf(view, conditions);
  const missed = missedRegions(view).map((region) => silence + region);
  const isBlind = view.isStoreLost === true;
  const isLongBlind = isBlind && electionMaxMs < (view.storeSeenMsAgo ?? Number.POSITIVE_INFINITY);
  const unknown = isLongBlind ? unknowable : [...unknowable, "control-store-silent"];
  const all = causesOf(conditions).filter(
    ({ code, params }) => !params.isPassing && !(isBlind && unknown.includes(code)),
  );
  const isWorth = ({ key, severity }: Cause) => severity !== "notice" || missed.includes(key);
  const causes = all.filter(isWorth);
  const copies = view.dataStores.flatMap(({ primary, members }) =>
    members.filter(({ name }) => primary !== null && name !== primary.member).map(({ name }) => name),
  );
  const leaving = handingOver(view);
  const waiting = [...copies, ...leaving.map(({ primary }) => primary?.member)];
  const recovering = view.dataStores.flatMap((store) => recoveringKeys(store, view));
  const isNow = ({ key, code, subject, severity, params }: Cause) =>
    hasUserImpact({ key, params }) ||
    (severity === "error" &&
      !canWait.includes(code) &&
      !(canWaitOnStandby.includes(code) && waiting.includes(subject))) ||
    (params.hurtsInMs ?? nightMs) < nightMs ||
    (params.variant === "commits-alone" && !recovering.includes(key)) ||
    missed.includes(key) ||
    isLongBlind;
  const now = causes.filter(isNow).flatMap((cause): Todo[] => {
    if (cause.code === "writes-held" && cause.advice === "") return [];
    const store = view.dataStores.find(({ name }) => cause.key === stopped + name);
    if (store === undefined) return [todoOf(cause)];
    if (store.external) return cause.advice === "" ? [] : [todoOf(cause)];
    if (store.asks) return [decision(store, store.asks, view)];
    return isRecoveryExpected(store, view) ? [] : [todoOf({ ...cause, advice: adviceOnStuck(view) })];
  });
  // The lost primary's lease has not expired yet, and afterwards the failover would wait for this approval.
  const expectedFailovers = withSilentPrimary(view).filter(
    ({ asks, takeover }) => !asks && takeover?.needs === "approval",
  );
  for (const { name, primary } of expectedFailovers)
    now.push({
      key: stopped + name,
      urgency: "page",
      advice: `holdfast approve ${name}`,
      text: `unless ${primary?.region} responds again, writes to ${name} will wait for your approval`,
    });
  // The cost of one more failure depends on whether the primary still holds its lease.
  const isUnsure = isBlind || (customers.served === "unknown" && now.length === 0);
  const until = causes.length === 0 || isUnsure ? "" : describeNextRegionLoss(view, outlook().regions);
  // Within a minute a stalled archive either recovers or raises an alert.
  const retried = (view.archives ?? []).filter(({ problem }) => problem !== "");
  const isOpen = customers.served !== "yes" || retried.length > 0;
  return {
    customers,
    writes: servedText(view, until !== ""),
    you: now.length > 0 ? "act" : isOpen ? "wait" : "rest",
    now,
    byItself: byItself(view),
    byMorning: causes.filter((cause) => !isNow(cause) && !recovering.includes(cause.key)).map(todoOf),
    whenYouLike: all.filter((cause) => !isWorth(cause)).map(todoOf),
    until,
  };
}

/** Data stores whose primary gives its role away because its disk is full, or its gate gone (HOLDER-7). */
function handingOver({ dataStores }: StatusView): readonly DataStoreView[] {
  return dataStores.filter(
    ({ primary, takeover, durable, members }) =>
      members
        .find(({ name }) => name === primary?.member)
        ?.remarks?.some(({ key, code }) => key === gateKey || code === "disk-full") &&
      takeover?.needs === "nothing" &&
      durable.acknowledgements > 0 &&
      members
        .filter(({ name }) => durable.standbys.includes(name))
        .every((copy) => copy.streaming && !hasError(copy)),
  );
}

/** Whether writes can be expected to resume without an operator. */
function isRecoveryExpected({ unledMs = 0, members }: DataStoreView, view: StatusView): boolean {
  const reporting = liveRegions(hostViews(view));
  const hasCopy = members.length === 0 || members.some((member) => reporting.includes(hostOf(member)));
  // The time without a majority says nothing about how long a takeover takes.
  const hasStarted = !reachesMajority({
    ...view,
    regions: view.regions.map((one) => ({ ...one, agentAlive: one.agentAlive && !one.isJustBack })),
  });
  return reachesMajority(view) && hasCopy && (unledMs < takeoverMaxMs || hasStarted);
}

/** Regions whose silence stops a data store's writes, or lets them resume only with a loss. */
function missedRegions(view: StatusView): readonly RegionName[] {
  const withoutPrimary = view.dataStores.filter(lacksPrimary);
  const stuck = view.dataStores.filter(({ stalled, isStrict }) => stalled && isStrict);
  // Once the lease has expired, no standby can prove that it has every write.
  const lone = withSilentPrimary(view).filter(
    ({ durable, takeover }) => takeover?.needs === "repair" && durable.acknowledgements === 0,
  );
  const awaited = (store: DataStoreView) =>
    memberAndWalCopyViews(store).flatMap(({ name, region }) =>
      store.durable.standbys.includes(name) ? [region] : [],
    );
  return view.regions
    .map(({ name }) => name)
    .filter(
      (name) =>
        withoutPrimary.some((store) =>
          store.asks ? store.asks.awaits.includes(name) : !isRecoveryExpected(store, view),
        ) ||
        stuck.some((store) => awaited(store).includes(name)) ||
        lone.some(({ primary }) => primary?.region === name),
    );
}

function adviceOnStuck(view: StatusView): string {
  return reachesMajority(view)
    ? "check why the agents of the other regions do not take over (holdfast status --agent REGION)"
    : "ask the other regions first, since this one may be cut off (holdfast status --agent REGION); if none answers, no region can take over until more agents run: start them";
}

function todoOf({ effects, ...cause }: Cause): Todo {
  const summaries = effects.map(({ key, text, subject }) => ({
    key,
    text,
    subject: subject.split("/")[0] ?? "",
  }));
  return { ...alertJson(cause), ...(summaries.length > 0 && { effects: summaries }) };
}

function decision(
  { name, epoch }: DataStoreView,
  { kind, awaits }: NonNullable<DataStoreView["asks"]>,
  view: StatusView,
): Todo {
  const about = { key: stopped + name, urgency: "page" } as const;
  if (kind === "approval" && awaits.length > 0)
    return {
      ...about,
      text: `writes to ${name} wait: ${describeColdStart(awaits)}`,
      advice: coldStartAdvice(name),
    };
  if (kind === "approval")
    return { ...about, text: `writes to ${name} wait for your approval`, advice: `holdfast approve ${name}` };
  const order = forcedFailoverCommand(name, epoch);
  const excluded = hostViews(view).flatMap((host) => (host.isExcluded ? host.name : []));
  if (awaits.length > 0 && awaits.every((host) => excluded.includes(host)))
    return {
      ...about,
      text: `writes to ${name} wait for the recovery without ${describeNames(awaits)}`,
      advice: `let "holdfast server store recover" finish; only if it has finished without a primary: ${order}`,
    };
  return awaits.length === 0
    ? { ...about, text: `writes to ${name} resume only if you accept that some are lost`, advice: order }
    : {
        ...about,
        text: `writes to ${name} wait for ${describeNames(awaits)}, which may have the latest commits`,
        advice: `bring back ${missingOf(awaits, view)}, and nothing is lost; if that is impossible: ${order}`,
      };
}

/** Names what to bring back. If a region's agent is alive, only its standby is missing. */
function missingOf(awaits: readonly HostName[], { regions }: StatusView): string {
  const reporting = liveRegions(hostViews({ regions }));
  if (!awaits.some((name) => reporting.includes(name)))
    return awaits.length === 1 ? "its host" : "one of their hosts";
  return awaits
    .map((name) => (reporting.includes(name) ? `the standby in ${name}` : `the host of ${name}`))
    .join(" or ");
}

function byItself(view: StatusView): readonly string[] {
  const { dataStores, regions, isStoreLost, region: self } = view;
  if (isStoreLost) return [`${self} will have more information once it reaches the control store`];
  const silent = withSilentPrimary(view);
  const leaving = handingOver(view);
  return [
    ...dataStores.flatMap((store) => {
      const { name, primary, holding, asks, phase, survival } = store;
      const isRegionLost = regions.some(
        (one) => one.name === primary?.region && livenessOf(one) === "silent",
      );
      const takeover = (!isRegionLost && survival?.[0]) || store.takeover;
      if (store.external?.problems.some(({ code, advice }) => code === "writes-stopped" && advice)) return [];
      if (asks || phase === "none" || phase === "released") return [];
      if (silent.includes(store))
        return takeover?.needs === "nothing"
          ? [
              `${takeover.member ?? takeover.region} takes over writes to ${name} if ${primary && hostOf(primary)} stays silent`,
            ]
          : [];
      if (leaving.includes(store))
        return [`${takeover?.member ?? takeover?.region} takes over writes to ${name}: ${store.stalled}`];
      // With a primary it is what a planned return waits for.
      if (primary !== null) return holding.includes(failbackWaitText) ? [holding] : [];
      const isFirst = phase === "claimed" && store.epoch === 1;
      if (isFirst || !isRecoveryExpected(store, view)) return [];
      const approvalClause = view.mode === "auto" ? "" : " and an operator approves";
      return [
        `another ${store.members.some(({ hostName }) => hostName) ? "member" : "region"} takes over writes to ${name} if it can${approvalClause}${holding && `: ${holding}`}`,
      ];
    }),
    ...regions
      .filter((region) => livenessOf(region) === "silent" && !region.isExcluded)
      .map(({ name }) => `${name} rejoins once its agent runs and is reachable`),
    ...dataStores.flatMap((store) => {
      const isOpen = store.takeover?.needs === "repair" && recoveringKeys(store, view).length > 0;
      const meanwhile = isOpen ? `; meanwhile ${store.name} is not protected` : "";
      return returningOf(store, view).map(
        ({ name }) => `${name} becomes a standby again, as long as its agent runs${meanwhile}`,
      );
    }),
    ...(view.archives ?? [])
      .filter(({ problem }) => problem !== "")
      .map(({ place }) => `the agents keep retrying the stalled archive ${place}`),
  ];
}

/** Members that are rejoining, and have no problem that needs an operator. */
function returningOf({ members, primary, epoch }: DataStoreView, view: StatusView): readonly MemberView[] {
  // An agent that is late may have been removed.
  const reporting = reportingRegions(hostViews(view));
  return members.filter(
    (member) =>
      primary !== null &&
      (member.state === "rejoining" || isLeftBehind(member, epoch, view)) &&
      reporting.includes(hostOf(member)) &&
      !member.isFailing &&
      !hasError(member),
  );
}

/** Conditions that need no operator because all missing standbys are rejoining, as after a switchover. */
function recoveringKeys(store: DataStoreView, view: StatusView): readonly string[] {
  const returning = returningOf(store, view);
  const reporting = liveRegions(hostViews(view));
  const isAll = memberAndWalCopyViews(store).every(
    (copy) => reporting.includes(hostOf(copy)) && (isHealthyMember(copy, store) || returning.includes(copy)),
  );
  return returning.length > 0 && isAll ? [`unprotected/${store.name}`] : [];
}

/** Whether this is a former primary that its agent is about to restart. */
function isLeftBehind(member: MemberView, epoch: Epoch, { mode }: StatusView): boolean {
  return mode !== "observe" && member.state === "stopped" && member.epoch === epoch - 1 && !member.because;
}

/** The worst that the loss of one more region would bring. */
function describeNextRegionLoss({ regions }: StatusView, outlooks: readonly RegionOutlook[]): string {
  const living = liveRegions(regions);
  const left = outlooks.filter(({ region }) => living.includes(region));
  const worst =
    left.find(({ severity }) => severity === "down") ?? left.find(({ severity }) => severity === "worse");
  const too = regions.some((one) => livenessOf(one) === "silent") ? " too" : "";
  const [effect = "service would be degraded"] = worst?.effects ?? [];
  return worst === undefined ? "" : `if ${worst.region} failed${too}, ${effect}`;
}
