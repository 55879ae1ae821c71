/** Starts and follows the plans of `holdfast maintenance`, and waits until hosts may be switched off, or are back. */

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { HoldfastError } from "../core/model/error-code.ts";
import type { StepAction } from "../core/model/plan.ts";
import { lostBySwitchover } from "../core/model/planned-change.ts";
import type { RunView } from "../core/model/run.ts";
import { isHostScope, type Scope } from "../core/model/scope.ts";
import type { ShutdownBlocker } from "../core/model/shutdown-blockers.ts";
import {
  isAlive,
  maintenanceOf,
  notReadyReason,
  primariesIn,
  quorumStandbysIn,
  servicesIn,
  shutdownBlockers,
} from "../core/model/shutdown-blockers.ts";
import type { Problem, RequestBody, StatusView } from "../core/model/status.ts";
import { describeHolds, holdsOf, repeatedWithinMs } from "../core/model/traffic/drain.ts";
import { describeLagging } from "../core/review/order-result.ts";
import {
  type MaintenanceRequest,
  type MaintenanceStep,
  maintenanceNames,
  maintenanceSteps,
  whyNoMaintenance,
} from "../features/plans/decisions/maintenance.ts";
import { recoveryNeeds, unprotectedIn } from "../features/plans/decisions/protection.ts";
import { trackStandbys } from "../features/plans/decisions/standby-progress.ts";
import { userName } from "../host/accounts.ts";
import { type Connection, nullWhilePending } from "./connect.ts";
import { order, untilRouted } from "./drains.ts";
import { exit, fail } from "./exit.ts";
import { onInterrupt } from "./operations.ts";
import { print, progress } from "./output/print.ts";
import { follow } from "./request.ts";

const everyMs = 200;

export interface Maintenance {
  readonly connection: Connection;
  readonly region: Scope;
  readonly why: string;
  /** Whether primaries in other regions may continue without a standby. */
  readonly alone: boolean;
  readonly timeoutMs: number;
  /** Whether `timeoutMs` counts from the last progress of a standby (TIMELIMIT-1). */
  readonly followsProgress?: boolean;
  /** The grace period for in-flight requests and connections. */
  readonly graceMs: number;
  /** Returns why the control store needs the region's hosts, or null if it does not. */
  readonly checkQuorum: () => Promise<string | null>;
}

export async function beginMaintenance(options: Maintenance): Promise<void> {
  const { region, alone } = options;
  const request = { direction: "leave", region, alone } as const;
  const view = await afterEarlierRun(options);
  const refusal = whyNoMaintenance(view, request);
  if (refusal !== "") fail(refusal, exit.refused);
  const holds = maintenanceOf(view, region)?.holds ?? [];
  if (holds.length > 0)
    print(`note: ${region} is already in maintenance, until its last hold ends: ${describeHolds(holds)}`);
  for (const store of primariesIn(view, region))
    for (const text of lostBySwitchover(store)) print(`note: ${text}`);
  if (alone)
    print(
      `note: until ${region} is back, new writes may exist only in the primary's region, and would be lost with it`,
    );
  const finish = await startPlan(options, request);
  using _ = onInterrupt(
    `the agents continue, and ${region} stays in maintenance, but do not switch its hosts off yet. Run the same command to continue, or "holdfast maintenance ${region} --end" to return it to service`,
  );
  const servesNoRequests = movesNoRequests(view, region);
  let drainedAt = 0;
  for (const step of maintenanceSteps(view, request)) {
    if (step.act.kind === "switchover") {
      print(`handing over ${step.act.dataStore}`);
      const failure = await finish(step);
      const because = `${failure}; ${region} stays drained: fix the cause, and run the same command again`;
      if (failure !== "") fail(because, exit.refused);
    } else {
      const late = await finish(step);
      const because = `the drain of ${region} was requested, but ${late}; then run the same command again`;
      if (late !== "") fail(because, exit.unknown);
      drainedAt = performance.now();
      if (!servesNoRequests) print(`${region} gets no new requests`);
    }
  }
  await requireUnneeded(options);
  const restMs = drainedAt + options.graceMs - performance.now();
  if (isAlive(view, region) && !servesNoRequests && restMs > 0) {
    print(`waiting ${Math.ceil(restMs / 1000)} s for requests and connections that are in progress`);
    await sleep(restMs);
    // A failover may have made one of its members primary meanwhile.
    await requireUnneeded(options);
  }
  if (isHostScope(region)) print(`the host ${region} may be switched off: nothing needs it`);
  else print(`the hosts of ${region} may be switched off: nothing needs them`);
}

/** Waits until nothing needs the region's hosts, and otherwise stops the command. */
async function requireUnneeded(options: Maintenance): Promise<void> {
  const { connection, region } = options;
  const needs = () => waitForBlockers(options, (now) => remainingNeeds(now, options));
  const first = await needs();
  const store = await options.checkQuorum();
  // That check may have taken seconds.
  const left = first.length === 0 && store === null ? await needs() : first;
  const because = [...left.map((need) => need.because), ...(store === null ? [] : [store])];
  if (because.length === 0) return;
  const view = await nullWhilePending(connection.ask((client) => client.status()));
  if (view && !maintenanceOf(view, region))
    fail(`another user has ended the maintenance of ${region}: do not switch its hosts off`, exit.failed);
  const helpsAlone = store === null && left.every(({ isWaivable }) => isWaivable);
  fail(
    `${region} is in maintenance, but without its hosts ${because.join("; ")}${helpsAlone ? "; to allow that, run the same command with --alone before you switch them off: writes then do not pause, and no member can take over until the region is back" : ""}`,
    exit.objectivesNotMet,
  );
}

/** With `keepPrimaries`, primaries that were moved away do not fail back. */
export async function endMaintenance(options: Maintenance, keepPrimaries: boolean): Promise<void> {
  const { connection, region } = options;
  const request = { direction: "return", region, keepPrimaries } as const;
  const before = await afterEarlierRun(options);
  const drain = maintenanceOf(before, region);
  if (!drain) return await requireJustEnded(options);
  if (1 < (drain.holds?.length ?? 0)) {
    const record = await order(connection, region, { percent: 0, maintenance: true });
    const holds = holdsOf(record.order);
    if (holds.length > 0)
      fail(
        `your maintenance has ended, but ${region} stays ${record.order.maintenance ? "in maintenance" : "drained"}, and no primary returns to it: ${describeHolds(holds)}`,
        exit.objectivesNotMet,
      );
    // The other holder has ended theirs meanwhile, and was told that this hold remains. No run will return the primaries.
    for (const { act } of maintenanceSteps(before, request)) {
      if (act.kind !== "failback") continue;
      print(`handing ${act.dataStore} back`);
      const failure = await move(connection, act, drain.why);
      if (failure !== "") failHandBack(act, failure);
    }
    return;
  }
  const { view, finish } = await startReturn({ ...options, why: drain.why }, request);
  print(`${region} is back`);
  using _ = onInterrupt(
    `the agents continue to return ${region} to service. Run the same command to wait for that; "holdfast operations" lists it, and can cancel it`,
  );
  for (const step of maintenanceSteps(view, request)) {
    if (step.act.kind === "failback") {
      const { dataStore } = step.act;
      const stores = view.dataStores.filter(({ name }) => name === dataStore);
      for (const text of stores.flatMap(lostBySwitchover)) print(`note: ${text}`);
      print(`handing ${dataStore} back`);
      const failure = await finish(step);
      if (failure !== "") failHandBack(step.act, failure);
    } else {
      const failure = await finish(step);
      if (failure !== "") fail(`${failure}; run the same command again`, exit.unknown);
      const undrained = { region, service: null, order: { number: 0, percent: 0 } };
      const late = describeLagging(await untilRouted(connection, undrained));
      if (!movesNoRequests(view, region)) print(`${region} gets requests again${late && `, but ${late}`}`);
    }
  }
}

function failHandBack(
  { dataStore, toRegion, toMember }: Extract<StepAction, { kind: "failback" }>,
  failure: string,
): never {
  fail(
    `${failure}; try again with: holdfast failback ${dataStore} --to ${toMember ?? toRegion}`,
    exit.failed,
  );
}

/** Together they cover the restart of an agent. */
const [returnTriesMax, returnAgainMs] = [10, 1000];

/** Waits until the region is ready. The agent checks that again, and may find that it no longer is. */
async function startReturn(options: Maintenance, request: MaintenanceRequest) {
  const { connection, region } = options;
  for (let tries = 1; ; tries++) {
    const [missing] = await waitForBlockers(options, (now) =>
      [notReadyReason(now, region)].filter(Boolean).map(transientBlocker),
    );
    if (missing) fail(`${missing.because}; ${region} stays in maintenance`, exit.refused);
    const view = await connection.ask((client) => client.status());
    try {
      return { view, finish: await startPlan(options, request) };
    } catch (error) {
      const { code, cause } = error as HoldfastError;
      const isBlocked = (cause as Partial<Problem> | undefined)?.blockedBy !== undefined;
      if (code !== "HOLDFAST_REQUEST_CONFLICT" || isBlocked || tries === returnTriesMax) throw error;
      await sleep(returnAgainMs);
    }
  }
}

/** Lets a repeated `--end` report the outcome of the first, whose run the agents have finished. */
async function requireJustEnded({ connection, region }: Maintenance): Promise<void> {
  const names = maintenanceNames(region);
  const runs = (await nullWhilePending(connection.ask((client) => client.runs()))) ?? [];
  const { plan, ended } = runs.find((run) => Object.values(names).includes(run.plan)) ?? {};
  if (plan !== names.return || !ended || ended.at + repeatedWithinMs < Date.now())
    fail(`${region} is not in maintenance`, exit.refused);
  if (ended.how !== "done") fail(`the maintenance of ${region} has ended, but ${ended.because}`, exit.failed);
}

/** For a takeover that waits only for the next publication of the lease. */
const publishedWithinMs = 10_000;

/** After `endMaintenance`: waits until edges route to the region and a standby can take over, so that the next maintenance is safe. */
export async function awaitProtection(options: Maintenance): Promise<void> {
  const { region } = options;
  const left = await waitForBlockers(options, (view) => recoveryNeeds(view, region).map(transientBlocker));
  if (left.length > 0)
    fail(
      `the maintenance of ${region} has ended, but ${left.map(({ because }) => because).join("; ")}: check "holdfast status" before you take another host out of service`,
      exit.objectivesNotMet,
    );
  // What remains has another cause, such as a second maintenance or too few regions.
  const briefly = {
    ...options,
    followsProgress: false,
    timeoutMs: Math.min(options.timeoutMs, publishedWithinMs),
  };
  const lasting = await waitForBlockers(briefly, (view) =>
    unprotectedIn(view, region).map(({ because }) => transientBlocker(because)),
  );
  for (const { because } of lasting) process.stderr.write(`warning: ${because}\n`);
  print(`the maintenance of ${region} has ended`);
}

/** The status, once the run of an interrupted command has finished. */
async function afterEarlierRun(options: Maintenance): Promise<StatusView> {
  const names = Object.values(maintenanceNames(options.region));
  const running = ({ runs = [] }: StatusView) =>
    runs.flatMap(({ plan }) =>
      names.includes(plan) ? [transientBlocker(`the plan "${plan}" is running`)] : [],
    );
  const view = await options.connection.ask((client) => client.status());
  if (running(view).length === 0) return view;
  await waitForBlockers(options, running);
  return await options.connection.ask((client) => client.status());
}

/** Twice the time after which agents fail a step that makes no progress. */
const idleRunMaxMs = 1_200_000;

/** Returns a function that waits for a step, and resolves with an error message or "". */
async function startPlan(
  options: Maintenance,
  request: MaintenanceRequest,
): Promise<(step: MaintenanceStep) => Promise<string>> {
  const { connection, why } = options;
  const { direction, region, ...maintenance } = request;
  const body = { plan: `${direction} ${region}`, maintenance, by: userName(), why };
  const key = randomUUID();
  let run: RunView;
  try {
    run = await connection.ask((client) => client.startRun(body, key));
  } catch (error) {
    const isForbidden = (error as HoldfastError).code === "HOLDFAST_REQUEST_FORBIDDEN";
    if (!isForbidden || direction === "leave" || request.keepPrimaries) throw error;
    // GUARD-2: a forbidden failback does not keep the region in maintenance.
    const finish = await startPlan(options, { ...request, keepPrimaries: true });
    return (step) => (step.act.kind === "failback" ? Promise.reject(error) : finish(step));
  }
  return async ({ id, act }: MaintenanceStep) => {
    const report = progress();
    for (let until = performance.now() + idleRunMaxMs; performance.now() < until; await sleep(everyMs)) {
      run = (await nullWhilePending(connection.ask((client) => client.run(run.id)))) ?? run;
      // The run has no step for a primary that has moved meanwhile.
      if ((run.steps.find((step) => step.id === id)?.state ?? "done") === "done") return "";
      if (run.ended)
        return `${run.ended.because}${act.kind === "drain" ? ': see "holdfast traffic routers"' : ""}`;
      const { requests = [] } = (await nullWhilePending(connection.ask((client) => client.status()))) ?? {};
      const moving = requests.filter(({ kind }) => kind === act.kind);
      if (moving.some(({ status }) => status === "pending" || status === "running"))
        until = performance.now() + idleRunMaxMs;
      report(moving.find(({ status }) => status === "pending")?.detail);
    }
    return `the maintenance plan is still running: see "holdfast plan runs ${run.id}"`;
  };
}

function movesNoRequests({ regions }: StatusView, region: string): boolean {
  return isHostScope(region) || regions.some((one) => one.name === region && one.isWitness === true);
}

type Move = Pick<RequestBody, "kind" | "dataStore" | "toRegion" | "toMember" | "sessions">;

/** Requests a move of the primary, and waits for it. Returns an error message, or "" on success. */
export async function move(connection: Connection, target: Move, why: string): Promise<string> {
  const { kind, dataStore, toRegion, toMember, sessions } = target;
  const body = {
    kind,
    dataStore,
    toRegion,
    ...(toMember && { toMember }),
    ...(sessions && { sessions }),
    ifEpoch: 0,
    by: userName(),
    why,
  };
  const key = randomUUID();
  const submitted = await connection.ask((client) => client.submit(body, key));
  const { status, detail } = await follow(connection, submitted);
  return status === "succeeded" ? "" : `the ${kind} of ${dataStore} is ${status}: ${detail}`;
}

function remainingNeeds(view: StatusView, { region, alone }: Maintenance): readonly ShutdownBlocker[] {
  if (view.isStoreLost)
    return [transientBlocker("nothing is known, because the control store does not respond")];
  if (!maintenanceOf(view, region))
    return [{ because: "requests and primaries may return to it", isPermanent: true }];
  const lacking = shutdownBlockers(view, region).filter(({ isWaivable }) => !(alone && isWaivable));
  return [
    ...(lacking.length === 0 ? quorumStandbysIn(view, region) : lacking),
    ...servicesIn(view, region).map((service) => transientBlocker(`no other region can serve ${service}`)),
  ];
}

const transientBlocker = (because: string): ShutdownBlocker => ({ because, isPermanent: false });

/**
 * Polls the status until only permanent blockers remain, or until the timeout. Returns the remaining
 * blockers.
 */
async function waitForBlockers(
  options: Maintenance,
  needsIn: (view: StatusView) => readonly ShutdownBlocker[],
) {
  const report = progress(print);
  const progressAt = trackStandbys(performance.now());
  for (let until = performance.now() + options.timeoutMs; ; await sleep(everyMs)) {
    const view = await nullWhilePending(options.connection.ask((client) => client.status()));
    if (view && options.followsProgress) until = progressAt(view, performance.now()) + options.timeoutMs;
    const needs = view === null ? [transientBlocker("no agent answers")] : needsIn(view);
    if (until < performance.now() || needs.every(({ isPermanent }) => isPermanent)) return needs;
    report(`waiting: ${needs.map(({ because }) => because).join("; ")}`);
  }
}
