/** The first line of `holdfast status`: which region serves, and what happens if that region fails now. */

import { drainedRegions } from "../../core/machine/drains.ts";
import type { AgentState, DataStoreState, SeenAgent } from "../../core/machine/state.ts";
import type { Timing } from "../../core/machine/timing.ts";
import { writersOf } from "../../core/model/database/active-active.ts";
import type { RegionName } from "../../core/model/id.ts";
import { describeNames, describeSize, describeSpan } from "../../core/model/primitives/describe.ts";
import { compareCandidates, copiesNeeded, hasMuchToReplay, isAvoided } from "../../core/model/promotion.ts";
import { lacksGate, lacksGateText, unloggedKey } from "../../core/model/remark.ts";
import {
  copiesOf,
  type DataStoreView,
  isBlocked,
  type MemberView,
  type TakeoverView,
} from "../../core/model/status.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { regionOf, whyNotPermitted } from "../../core/model/topology.ts";
import { majorityOf, votersOn } from "../../core/model/voters.ts";
import { reportOf } from "./streaming.ts";

export function servedBy(state: AgentState, store: DataStoreView, now: InstantMs): string {
  if (!store.primary || !store.takeover) return unserved(state, store, now);
  const { region, member } = store.primary;
  if (isBlocked(store))
    return `writes to ${store.name} are NOT served by ${region} (${member}, epoch ${store.epoch}): ${store.holding || store.stalled}`;
  const flow = store.stalled ? "may wait in" : store.frozen ? "are held by" : "are served by";
  const why = store.stalled ? `: ${store.stalled}` : "";
  return `writes to ${store.name} ${flow} ${region} (${member}, epoch ${store.epoch})${why}; if it fails now, ${store.takeover.text}`;
}

/** How long this agent has had no sign of a quorum of the control store; null: it has. A member that is cut off goes on answering. */
export function storeLostFor({ storeSeenAt, timing }: AgentState, now: InstantMs): SpanMs | null {
  const unseenMs = now - storeSeenAt;
  return timing.storeLostMs < unseenMs ? unseenMs : null;
}

const askAnother = "ask another agent (holdfast status --agent REGION)";

function unserved(state: AgentState, store: DataStoreView, now: InstantMs): string {
  const { lease, dataStore } = state.dataStores[store.name] as DataStoreState;
  if (dataStore.shared && state.storeLoaded && store.phase !== "none")
    return `${store.members[0]?.region} takes no writes to ${dataStore.shared.of}, and its clients write in another region${store.holding && `: ${store.holding}`}`;
  if (!state.storeLoaded)
    return `this agent does not know whether writes to ${store.name} are served: it has just started and has not read the control store yet; ${askAnother}`;
  // ADOPT-5
  const copies = store.members.flatMap(({ name, region }) => {
    const report = state.agents[region]?.record.members[name];
    return report?.follows ? [{ name, adoptable: report.adoptable, address: report.follows.address }] : [];
  });
  const heir = copies.find(({ adoptable }) => adoptable);
  const [copy] = copies;
  if (heir && store.phase !== "committed")
    return `writes to ${store.name} are being handed over from ${heir.address} to ${heir.name}${store.holding && `: ${store.holding}`}`;
  if (copy && store.phase !== "committed")
    return `writes to ${store.name} are served by ${copy.address}, which Holdfast does not run; "holdfast adopt ${store.name} --finish" hands them over`;
  // ADOPT-2
  const found = store.members.find(
    ({ name, region }) => state.agents[region]?.record.members[name]?.adoptable === true,
  );
  if (found && store.phase !== "committed" && store.phase !== "claimed")
    return `writes to ${store.name} are served by the cluster of ${found.name}, which Holdfast does not run yet${store.holding && `; ${store.holding}`}`;
  if (lease?.record.phase === "released")
    return `writes to ${store.name} are served by the old service, which Holdfast does not run: ${lease.record.because}; "holdfast adopt ${store.name}" protects them again`;
  if (store.phase !== "committed" || lease === null) {
    const why = store.holding || "there is no primary";
    return `writes to ${store.name} are NOT served: ${why}`;
  }
  const unheardMs = storeLostFor(state, now);
  if (unheardMs !== null)
    return `this agent does not know whether writes to ${store.name} are served: it has lost the control store for ${describeSpan(unheardMs)}; ${askAnother}`;
  const leader = state.agents[regionOf(dataStore, lease.record.holder) ?? ""];
  const silent = `${store.holder} (epoch ${store.epoch}) has been silent for ${atLeast(leader)}${describeSpan(now - lease.seenAt)}`;
  return `writes to ${store.name} are NOT served: ${silent}; ${store.holding || "its lease has expired, and another member may take over"}`;
}

/** What happens if the region of the primary fails now. `gone`: regions to count on no longer. */
export function takeoverOf(
  state: AgentState,
  store: DataStoreView,
  now: InstantMs,
  gone: readonly RegionName[],
): TakeoverView {
  const { shared } = state.topology.dataStores.find(({ name }) => name === store.name) ?? {};
  if (!shared) return standbyTakeoverOf(state, store, now, gone);
  const ofStandby = 1 < store.members.length ? standbyTakeoverOf(state, store, now, gone) : null;
  if (ofStandby?.needs === "nothing") return ofStandby;
  const regions = writersOf(shared.members)
    .map(({ region }) => region)
    .filter((region) => region !== store.members[0]?.region && region !== store.primary?.region)
    .filter((region) => wasHeard(state, region) && !gone.includes(region));
  if (regions[0] === undefined) return ofStandby ?? none(`no other region takes writes to ${shared.of}`);
  const text = `${describeNames(regions)} ${regions.length === 1 ? "goes" : "go"} on taking writes to ${shared.of}`;
  return { region: regions[0], needs: "nothing", text: ofStandby ? `${text}; ${ofStandby.text}` : text };
}

const none = (text: string): TakeoverView => ({ region: null, needs: "repair", text });

function standbyTakeoverOf(
  state: AgentState,
  store: DataStoreView,
  now: InstantMs,
  gone: readonly RegionName[],
): TakeoverView {
  const unheardMs = storeLostFor(state, now);
  if (unheardMs !== null)
    return none(
      `no member can take over until the control store answers: ${state.self} has lost it for ${describeSpan(unheardMs)}`,
    );
  const { mode, regions } = state.topology;
  const { dataStore, lease } = state.dataStores[store.name] as DataStoreState;
  const voters = votersOn(lease?.record ?? {}, state.topology);
  const isHeard = (name: RegionName) =>
    name === state.self || (wasHeard(state, name) && !gone.includes(name));
  const votes = voters.filter((name) => name !== store.primary?.region && isHeard(name)).length;
  const quorum = majorityOf(voters);
  const awaited = voters.filter(
    (name) => !isHeard(name) && !gone.includes(name) && isAwaited(state, name, now),
  );
  if (awaited.length > 0)
    return none(
      `it is not known yet who takes over: the agent of ${state.self} has just started, and has not heard ${describeNames(awaited)}`,
    );
  const isAsynchronous = dataStore.replication === "asynchronous";
  const { acknowledgements, standbys } = store.durable;
  const { walCopy } = store;
  const streaming = copiesOf(store).filter(
    (one) =>
      one.name !== store.primary?.member &&
      standbys.includes(one.name) &&
      // While commits wait for them, they miss none that was acknowledged. One that says that it streams, and does not, may be dead.
      (one.streaming ||
        (store.stalled !== undefined &&
          one.state === "standby" &&
          one.epoch === store.epoch &&
          reportOf(state, dataStore, one.name)?.streaming === false)),
  );
  // A copy goes on streaming while its agent is stopped, but is neither sealed nor promoted.
  const tended = streaming.filter(({ region }) => isHeard(region));
  const needed = isAsynchronous ? 1 : copiesNeeded(store.durable);
  const isFull = ({ name, region }: MemberView) => state.agents[region]?.record.members[name]?.full === true;
  const whole = tended.filter((one) => !one.damaged && !isFull(one) && !lacksGate(one));
  // No person can order a failover for which votes are missing, nor one to the copy of the WAL.
  const isAlone =
    walCopy !== undefined &&
    store.members.every(
      ({ name, region, state: its }) =>
        name === store.primary?.member || !isHeard(region) || its === "stopped",
    );
  const nobody =
    votes < quorum || isAlone ? "no member can take over" : "no member can take over without an operator";
  if (standbys.length === 0 && isAsynchronous)
    return none(`${nobody}: no standby of the new primary streams yet`);
  if (acknowledgements === 0 && !isAsynchronous)
    return none(`${nobody}: no standby provably holds every acknowledged write`);
  if (streaming.length < needed)
    return none(
      `${nobody}: ${streaming.length} of ${standbys.length} ${walCopy ? "copies" : "standbys"} that commits may wait for are streaming, and it takes ${needed} to show that no write is lost`,
    );
  if (tended.length < needed) {
    const silent = streaming.filter((one) => !tended.includes(one)).map(({ region }) => region);
    return none(
      `${nobody}: ${describeNames(silent)} ${silent.length === 1 ? "has a copy, but its agent is silent" : "have copies, but their agents are silent"}`,
    );
  }
  const drained = drainedRegions(state);
  const candidate = ({ name, region, replayLagBytes }: MemberView) => ({
    isAvoided: isAvoided({ dataStore, drained }, name, reportOf(state, dataStore, name)),
    replayBytes: replayLagBytes,
    // WAL positions are known only after the failure.
    position: 0,
    storeMs: state.agents[region]?.record.storeMs ?? 0,
  });
  const refused = whole.map(({ name }) => whyNotPermitted(dataStore, regions, name));
  const [heir] = whole
    .filter((_, at) => refused[at] === "")
    .toSorted((a, b) => compareCandidates(candidate(a), candidate(b)));
  const shutOff = tended.find(lacksGate);
  if (!heir && shutOff) return none(`no member can serve clients: ${lacksGateText(shutOff.name)}`);
  const away = store.members.filter(({ name }) => name !== store.primary?.member && !standbys.includes(name));
  if (!heir && away.length > 0 && whole.some(({ name }) => name === walCopy?.name)) {
    const returns = away.map(({ name, region }) =>
      isHeard(region) ? `${name} has caught up` : `${region} is back`,
    );
    return none(
      `no member can take over until ${returns.join(" or ")}; ${walCopy?.name} in ${walCopy?.region} gets each commit before it is acknowledged`,
    );
  }
  if (!heir)
    return none(
      `${nobody}: ${refused[0] ?? "the copies with every acknowledged write are damaged, or their disks are full"}`,
    );
  const { region } = heir;
  if (votes < quorum)
    return none(`no member can take over: only ${votes} of the other regions can vote, ${quorum} are needed`);
  // The decision compares positions, so a published standby competes whether or not it was last reported as streaming.
  const alternatives = store.members
    .filter(({ name, damaged }) => standbys.includes(name) && !damaged)
    .filter(({ name }) => whyNotPermitted(dataStore, regions, name) === "")
    .map((member) => member.region)
    .filter((name) => name !== region && name !== store.primary?.region && isHeard(name));
  const rival = alternatives.length === 1 ? alternatives[0] : "another region";
  const other = alternatives.length === 0 ? "" : `; ${rival} instead, if it is ahead`;
  if (mode !== "auto") {
    const text = `${region} takes over once an operator approves it (mode ${mode}${other}): holdfast approve ${store.name}`;
    return { region, alternatives, needs: "approval", text };
  }
  const { early = [], remarks = [] } =
    state.agents[store.primary?.region ?? ""]?.record.members[store.primary?.member ?? ""] ?? {};
  const since = store.losses?.length ? " since the failover that may have lost some" : "";
  const loss = isAsynchronous
    ? `, and loses at most the writes of the last ${describeSpan(dataStore.rpoMs)}`
    : early.length > 0
      ? `, and loses the latest commits of ${describeNames(early.map(({ who }) => who))}, which wait for no standby`
      : ` (${streaming.map(({ name }) => name).join(" and ")} ${streaming.length === 1 ? "holds" : "together hold"} every acknowledged write${since}${remarks.some(({ key }) => key === unloggedKey) ? " but those to unlogged tables" : ""})`;
  const text = `${region} takes over${loss}${replayText(heir)}${other}`;
  return { region, alternatives, needs: "nothing", text };
}

/** What delays the promotion; empty if that takes only milliseconds. */
function replayText(heir: MemberView): string {
  const left = hasMuchToReplay(heir.replayLagBytes)
    ? ` after it has replayed ${describeSize(heir.replayLagBytes ?? 0)} of WAL`
    : "";
  return heir.replayHeldBy === undefined
    ? left
    : `${left}; only then does Holdfast end what blocks its replay`;
}

/** Heartbeats of a busy machine are late by less. */
const lateMinMs: SpanMs = 1000;

/**
 * When another region's agent was last heard, if it should have been since: a sentence. Empty: what it said is of now. `isFollowed`: copies
 * still hear its primary.
 */
export function lastHeard(
  { agents, self, timing: { beatMs } }: AgentState,
  region: RegionName,
  now: InstantMs,
  isFollowed = true,
): string {
  const unheardMs = region === self ? 0 : now - (agents[region]?.seenAt ?? now);
  if (unheardMs <= (isFollowed ? Math.max(lateMinMs, 2 * beatMs) : 1.5 * beatMs)) return "";
  // Whole seconds: the status is sent again whenever a sentence changes.
  return `last heard ${atLeast(agents[region])}${describeSpan(Math.ceil(unheardMs / 1000) * 1000)} ago`;
}

/** An agent that has just started does not know how old the last word of another one is. */
function atLeast(seen: SeenAgent | undefined): string {
  return seen && !isKnownAlive(seen) ? "at least " : "";
}

/** Whether the region's agent was alive when the control store last answered. */
export function wasHeard({ agents, storeSeenAt, timing }: AgentState, region: RegionName): boolean {
  const seen = agents[region];
  return seen !== undefined && storeSeenAt - seen.seenAt <= silentAfterMs(seen, timing);
}

/** Whether this agent has run too briefly to call that of a region silent. */
function isAwaited({ agents, startedAt, timing }: AgentState, region: RegionName, now: InstantMs): boolean {
  const seen = agents[region];
  return seen !== undefined && !isKnownAlive(seen) && now - startedAt < timing.silentMs;
}

/** Whoever has just started reads the last words of the dead too. Those of the living are followed by others within a beat. */
export function silentAfterMs(seen: SeenAgent, { silentMs, beatMs }: Timing): SpanMs {
  return isKnownAlive(seen) ? silentMs : 2 * beatMs;
}

export function isKnownAlive({ aliveSince, seenAt }: SeenAgent): boolean {
  return aliveSince < seenAt;
}
