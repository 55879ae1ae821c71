/** Runs one phase or repair. An exit code alone proves no role, so `status` checks each command's result. */
import type { ExternalStore } from "../../core/model/database/external.ts";
import { hasAllOf, type Observation } from "../../core/model/database/observation.ts";
import type { RegionName } from "../../core/model/id.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { IncidentRecord } from "../../core/review/incident.ts";
import type { Ports } from "../../runtime/runtime.ts";
import { sleep } from "../../runtime/waiting.ts";
import { storeTimeoutMs, writeUntilKnown } from "../../runtime/writes.ts";
import type { Commands } from "./commands.ts";
import type { Result } from "./decisions/change.ts";
import type { Effect } from "./decisions/next.ts";
import { type Change, type Repair, responds } from "./decisions/record.ts";

interface Run {
  readonly ports: Ports;
  readonly store: ExternalStore;
  readonly commands: Commands;
  readonly signal: AbortSignal;
}

/** For HTTP writes that have passed an edge already. */
const drainMs = 1000;
const pollMs = 200;
const catchUpMinMs = 5000;
const repairPauseMs = 10_000;

const done = (because = ""): Result => ({ kind: "done", because });
const failed = (because: string): Result => ({ kind: "failed", because });
const describe = (region: RegionName, { role, problem }: Observation) =>
  responds({ role })
    ? `${region} reports the role ${role}`
    : `the status of ${region} is unknown (${problem})`;

export async function perform(run: Run, effect: Effect): Promise<Result> {
  if (effect.kind === "file") return fileIncident(run, effect.incident);
  if (effect.kind === "repair") return repair(run, effect.region, effect.repair);
  if (effect.kind === "unfence") return unfence(run, effect.region, effect.isRetry);
  const result = await runPhase(run, effect.change);
  const { kind, phase } = effect.change;
  if (kind !== "failover" || phase !== "catch-up" || (result.kind !== "unproven" && result.kind !== "failed"))
    return result;
  // A replica may have received more until the fence took effect.
  const read = async (region: RegionName) => [region, await run.commands.status(region, run.signal)] as const;
  return { ...result, survivors: Object.fromEntries(await Promise.all(effect.survivors.map(read))) };
}

async function runPhase(run: Run, change: Change): Promise<Result> {
  const { ports, store, commands, signal } = run;
  const { from, to, phase, kind, isConfirmedOff } = change;
  const isPrimary = async (region: RegionName) => (await commands.status(region, signal)).role === "primary";
  const returned = { kind: "returned", because: `the primary in ${from} responds again` } as const;
  if (change.problem) await sleep(ports.clock, store.checkEveryMs, signal);
  switch (phase) {
    case "drain":
      await sleep(ports.clock, drainMs, signal);
      return done();
    case "fence": {
      const isBack = (isConfirmedOff || (kind === "failover" && change.problem)) && (await isPrimary(from));
      if (isBack && !change.isRedirected && !(await isPrimary(to))) return returned;
      return isConfirmedOff && !isBack
        ? done(`an operator confirmed that the database in ${from} is off`)
        : fence(run, from);
    }
    case "catch-up":
      if (isConfirmedOff && !change.problem) return { kind: "unproven", because: `${from} is off` };
      // It was never fenced, and may have started while the failover waited for an operator.
      return isConfirmedOff && (await isPrimary(from)) && !(await isPrimary(to))
        ? returned
        : catchUp(run, change);
    case "promote": {
      // EXTERNAL-10
      if (from === to && (await isPrimary(to))) return done();
      for (const { region } of from === to ? store.members : [])
        if (region !== to && (await isPrimary(region)))
          return failed(`${region} reports that it is a primary`);
      const problem = await commands.change("promote", to, signal);
      if (problem) return (await isPrimary(to)) && change.problem ? done(problem) : failed(problem);
      const status = await awaitStatus(run, to, store.commandTimeoutMs, ({ role }) => role === "primary");
      return status.role === "primary"
        ? done()
        : failed(`after the promote command, ${describe(to, status)}`);
    }
    default:
      return phase satisfies never;
  }
}

async function fence({ commands, signal }: Run, region: RegionName): Promise<Result> {
  const problem = await commands.change("fence", region, signal);
  if (problem) return failed(problem);
  const status = await commands.status(region, signal);
  return status.role === "primary" || status.role === "unknown"
    ? failed(`after the fence command, ${describe(region, status)}`)
    : done();
}

/** EXTERNAL-10. A member that is no primary any more is left to a failover or an operator, who may have fenced it. */
async function unfence(run: Run, region: RegionName, isRetry: boolean): Promise<Result> {
  const { ports, commands, signal } = run;
  if (isRetry) await sleep(ports.clock, repairPauseMs, signal);
  const status = await commands.status(region, signal);
  if (status.role !== "primary") return failed(describe(region, status));
  const problem = await commands.change("promote", region, signal);
  return problem ? failed(problem) : done();
}

async function catchUp(run: Run, { from, to }: Change): Promise<Result> {
  const { store, commands, signal } = run;
  const [old, first] = await Promise.all([commands.status(from, signal), commands.status(to, signal)]);
  // The positions of two primaries cannot be compared.
  const adopted = { kind: "adopted", because: `${to} was promoted outside Holdfast` } as const;
  if (first.role === "primary") return adopted;
  if (!old.hasPosition) return { kind: "unproven", because: `${from} reports no position after its fence` };
  const hasAll = ({ role, position }: Observation) =>
    role === "primary" ||
    (typeof position === "number" && typeof old.position === "number"
      ? old.position <= position
      : position === old.position);
  const withinMs = Math.min(store.commandTimeoutMs, Math.max(catchUpMinMs, 2 * store.rpoMs));
  const status = hasAll(first) ? first : await awaitStatus(run, to, withinMs, hasAll);
  if (status.role === "primary") return adopted;
  return hasAll(status)
    ? done(`${to} has reached position ${old.position}`)
    : failed(
        `${to} did not reach position ${old.position} within ${describeSpan(withinMs)} (${status.problem || `it is at ${status.position}`})`,
      );
}

async function repair(run: Run, region: RegionName, { needs, problem }: Repair): Promise<Result> {
  const { ports, store, commands, signal } = run;
  if (needs === "fence") {
    // The observation that asked for this fence may be older than the last one.
    const isReplica = (await commands.status(region, signal)).role === "replica";
    const result = isReplica ? done() : await fence(run, region);
    await sleep(ports.clock, store.checkEveryMs, signal);
    return result;
  }
  const follows = ({ role, lagMs }: Observation) => role === "replica" && lagMs !== null;
  // An operator may have repaired the member meanwhile.
  if (problem && follows(await awaitStatus(run, region, repairPauseMs, follows, store.checkEveryMs))) {
    // A replica of a fenced member has no lag either, but never has more than that member has afterwards.
    const own = await commands.status(region, signal);
    const all = await Promise.all(store.members.map((member) => commands.status(member.region, signal)));
    if (all.every((other) => other.role !== "fenced" || (own.lagMs === 0 && !hasAllOf(other, own))))
      return done();
    await sleep(ports.clock, repairPauseMs, signal);
  }
  if (!store.commands.rejoin) return failed("the topology has no rejoin command");
  const failure = await commands.change("rejoin", region, signal);
  if (failure) return failed(failure);
  const status = await awaitStatus(run, region, store.commandTimeoutMs, ({ role }) => role === "replica");
  return status.role === "replica" ? done() : failed(`after the rejoin command, ${describe(region, status)}`);
}

/** Resolves with the first status that `accepts`, or the last one. */
async function awaitStatus(
  { ports: { clock }, commands, signal }: Run,
  region: RegionName,
  withinMs: SpanMs,
  accepts: (status: Observation) => boolean,
  everyMs: SpanMs = pollMs,
): Promise<Observation> {
  for (const deadline = clock.now() + withinMs; ; await sleep(clock, everyMs, signal)) {
    const status = await commands.status(region, signal);
    if (accepts(status) || deadline < clock.now()) return status;
  }
}

async function fileIncident({ ports, signal }: Run, incident: IncidentRecord): Promise<Result> {
  const at = Math.max(incident.chronicle.t5Writable ?? 0, Math.round(ports.clock.wall() - incident.impactAt));
  const text = JSON.stringify({
    ...incident,
    chronicle: { ...incident.chronicle, t6Routed: at, t7Validated: at, t8Mitigated: at },
  });
  const key = recordKeys.incident(incident.id);
  const outcome = await writeUntilKnown(ports, key, 0, text, ports.clock.timeout(storeTimeoutMs, signal));
  if (outcome.kind === "unknown") throw new Error(outcome.because);
  return done();
}
