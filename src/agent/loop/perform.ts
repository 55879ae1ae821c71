/** Performs the commands of the machine through the ports, and returns the outcomes as events. It decides nothing. */

import type { Command, MemberOp } from "../../core/machine/command.ts";
import type { AgentEventBody, MemberOutcome } from "../../core/machine/event.ts";
import type { MemberName } from "../../core/model/id.ts";
import type { Topology } from "../../core/model/topology.ts";
import type { Supervisor } from "../../features/singletons/supervisor.ts";
import { recoveryProblems } from "../checks/recovery.ts";
import type { AgentParts, MemberParts } from "../parts.ts";
import type { Readers } from "../readers.ts";
import { blockingSessions, runOp, withDeadline } from "./member-op.ts";
import { createStoreWrites } from "./store-writes.ts";

const listSessionsWithinMs = 2000;

export interface Performer {
  perform(command: Command): void;
  /** Calls `take` with the machine's response to a peer's request. */
  onPeerAnswer(
    id: number,
    take: (answer: { readonly promised: boolean; readonly because: string }) => void,
  ): void;
  /** Resolves when all running commands have ended. New ones do not start. */
  close(): Promise<void>;
}

const fencerAnswersWithinMs = 500;

export interface PerformerOptions {
  readonly parts: AgentParts;
  readonly topology: Topology;
  readonly self: string;
  readonly readers: Pick<Readers, "end">;
  readonly singletons: ReadonlyMap<MemberName, Pick<Supervisor, "stop" | "kill">>;
  /** Resolves with false while the target of this primary's switchover still loads pages. */
  readonly warmTarget: (primary: MemberName) => Promise<boolean>;
  readonly dispatch: (event: AgentEventBody) => void;
  /** Called when an operation has changed a member, so that it is inspected at once. */
  readonly inspectNow: (member: MemberName) => void;
  /** Called when the control store was replaced by an older one. */
  readonly onReplaced: () => void;
}

export function createPerformer(options: PerformerOptions): Performer {
  const { parts, topology, self, readers, singletons, dispatch, inspectNow } = options;
  const stopping = new AbortController();
  const underWay = new Set<Promise<unknown>>();
  const answers = new Map<number, (answer: { promised: boolean; because: string }) => void>();
  /** Queues of orders to the guards of each member. A promotion waits for them. */
  const guards = new Map<string, Promise<unknown>>();
  const waitingOrders = new Map<string, (unit: MemberParts) => Promise<unknown>>();
  /** Epoch of the last keepalive that each member's fencer accepted. A member without one must not become primary. */
  const armed = new Map<MemberName, number>();
  /** Members whose fencer is disarmed. Only they may start as standbys, since an armed fencer would kill them. */
  const disarmed = new Set<MemberName>();
  /** The running slow operation of each member, which `end` can overtake. */
  const slow = new Map<MemberName, AbortController>();

  const go = (work: Promise<unknown>) => {
    const tracked = work.catch((error: unknown) =>
      parts.log("alarm", "a command failed with an unexpected error", { error: String(error) }),
    );
    underWay.add(tracked);
    void tracked.finally(() => underWay.delete(tracked));
  };
  const within = (timeoutMs: number, ...others: AbortSignal[]) =>
    parts.clock.timeout(timeoutMs, stopping.signal, ...others);

  const { swap, reply, publish } = createStoreWrites(parts, dispatch, stopping.signal, options.onReplaced);

  /** SINGLETON-2: an operation after which the lease is vacated succeeds only when the member's singletons are gone too. */
  const runWithSingletons = async (
    unit: MemberParts,
    name: MemberName,
    op: MemberOp,
    signal: AbortSignal,
  ): Promise<MemberOutcome> => {
    const supervisor = singletons.get(name);
    if (op.kind === "prepare-stop" && op.next && !(await options.warmTarget(name)))
      return { kind: "succeeded", op: op.kind, isPartial: true };
    if (op.kind === "prepare-stop" && op.unlessSessions) {
      const sessions = await blockingSessions(
        unit,
        name,
        op.unlessSessions,
        within(listSessionsWithinMs, signal),
      );
      if (sessions !== "") return { kind: "succeeded", op: op.kind, sessions };
    }
    if (op.kind === "prepare-stop" && !op.skipsCheckpoint && unit.database.checkpoints) {
      const flushed = await unit.database.checkpoints.flush();
      if (flushed.kind !== "succeeded") return { ...flushed, op: op.kind };
      if (!flushed.isDone) return { kind: "succeeded", op: op.kind, isPartial: true };
    }
    // Before writes are held, so that a worker can finish its job.
    if (op.kind === "prepare-stop") await supervisor?.stop(op.keepsServices);
    const [outcome] = await Promise.all([
      runOp(parts, unit, name, op, signal, (text) => parts.log("info", text, { member: name })),
      op.kind === "end" || op.kind === "stop-in-order" ? supervisor?.kill(signal) : undefined,
    ]);
    return outcome;
  };

  const member = async (id: number, name: MemberName, op: MemberOp, timeoutMs: number) => {
    const unit = parts.members.get(name);
    let outcome: MemberOutcome;
    if (!unit) outcome = { kind: "failed", op: op.kind, because: `this agent has no member ${name}` };
    else {
      const lane = new AbortController();
      const urgent = op.kind === "end" || op.kind === "freeze" || op.kind === "thaw";
      if (op.kind === "end") slow.get(name)?.abort(new Error("superseded by a request to stop the member"));
      if (!urgent) slow.set(name, lane);
      const leads = op.kind === "promote" || op.kind === "initialize";
      const returns = op.kind === "rejoin" || op.kind === "start-sealed";
      if (op.kind === "promote") await readers.end(name, op.epoch);
      if (leads || returns) await guards.get(`fencer ${name}`);
      // The orderly stop need not wait for the gate: after the drain nothing is under way, and a gate on hold forwards nothing.
      if (op.kind === "drain") await guards.get(`gate ${name}`);
      try {
        // ADOPT-3: throws if the fencer does not respond.
        const adopts = op.kind === "initialize" && op.adopts === true;
        if (adopts) await unit.fencer.state(fencerAnswersWithinMs);
        if (leads && !adopts && armed.get(name) !== op.epoch)
          outcome = {
            kind: "failed",
            op: op.kind,
            because: `the fencer of ${name} has not been armed for epoch ${op.epoch}; check that the fencer runs`,
          };
        else if (returns && !disarmed.has(name))
          outcome = {
            kind: "failed",
            op: op.kind,
            because: `the fencer of ${name} has not been disarmed and would kill the member; check that the fencer runs`,
          };
        else
          outcome = await withDeadline(
            parts.clock,
            op,
            {
              timeoutMs,
              superseded: lane.signal,
              stopping: stopping.signal,
              progress: unit.database.progress,
            },
            (signal) => runWithSingletons(unit, name, op, signal),
          );
      } catch (error) {
        outcome = { kind: "unknown", op: op.kind, because: String(error) };
      }
      if (slow.get(name) === lane) slow.delete(name);
    }
    dispatch({ kind: "member-replied", member: name, id, outcome });
    inspectNow(name);
  };

  /**
   * Sends orders to a guard one after the other. Only the newest one waits, since it replaces older ones that were not sent yet. Fencer and
   * gate have separate queues, so that a silent one never delays the other.
   */
  const guard = (
    line: "fencer" | "gate",
    name: MemberName,
    order: (unit: MemberParts) => Promise<unknown>,
  ) => {
    const unit = parts.members.get(name);
    if (!unit) return;
    const key = `${line} ${name}`;
    const waiting = waitingOrders.get(key);
    waitingOrders.set(key, order);
    if (waiting) return;
    const before = guards.get(key) ?? Promise.resolve();
    const work = before
      .then(() => {
        const newest = waitingOrders.get(key);
        waitingOrders.delete(key);
        return newest?.(unit);
      })
      .catch((error: unknown) =>
        parts.log("warning", `the ${line} did not answer`, { member: name, error: String(error) }),
      );
    guards.set(key, work);
    go(work);
  };

  const take = (name: MemberName, epoch: number) => {
    armed.set(name, epoch);
    disarmed.delete(name);
  };

  const keepAlive = async (unit: MemberParts, command: Extract<Command, { kind: "keepalive" }>) => {
    const { member: name, epoch, deadline, singletonsAfter } = command;
    if (await unit.fencer.keepAlive({ epoch, deadline, singletonsAfter })) return void take(name, epoch);
    const { firedEpoch } = await unit.fencer.state(500);
    if (firedEpoch >= epoch) dispatch({ kind: "fencer-fired", member: name, epoch: firedEpoch });
  };

  const validate = async ({ id, ...command }: Extract<Command, { kind: "validate" }>) => {
    const problems = await recoveryProblems(topology, self, parts, command);
    dispatch({ kind: "validated", id, ok: problems.length === 0, because: problems.join("; ") });
  };

  const probePrimary = async ({
    member,
    address,
    timeoutMs,
  }: Extract<Command, { kind: "probe-primary" }>) => {
    if (await parts.directHeartbeats?.acceptsConnection(address, within(timeoutMs)))
      dispatch({ kind: "primary-responded", member });
  };

  const apply = async ({ table }: Extract<Command, { kind: "apply-table" }>) => {
    if (await parts.planes.apply(table, within(2000)))
      dispatch({
        kind: "table-applied",
        generation: Math.max(table.table.generation, parts.planes.ahead()),
      });
  };

  const perform = (command: Command): void => {
    if (stopping.signal.aborted) return;
    switch (command.kind) {
      case "write":
        return go(
          swap(
            command,
            command.key,
            JSON.stringify(command.record),
            command.over && JSON.stringify(command.over),
          ).then((outcome) => reply(command, outcome)),
        );
      case "publish":
        return go(publish(command));
      case "expect":
        return parts.members.get(command.member)?.database.expect(command.upstream);
      case "remember":
        // The next inspection shows whether the disk stored it. If not, the machine sends the command again.
        return go(
          parts.members
            .get(command.member)
            ?.database.remember(command)
            .catch((error: unknown) =>
              parts.log("warning", "could not save the lease's publication number on a member's disk", {
                error: String(error),
              }),
            ) ?? Promise.resolve(),
        );
      case "look":
        return inspectNow(command.member);
      case "renew-passwords":
        // A later inspection shows whether it worked. If not, the machine sends the command again.
        return go(
          parts.members.get(command.member)?.database.renewPasswords(within(5000)) ?? Promise.resolve(),
        );
      case "apply-table":
        return go(apply(command));
      case "keepalive":
        return guard("fencer", command.member, (unit) => keepAlive(unit, command));
      case "disarm":
        return guard("fencer", command.member, async (unit) => {
          armed.delete(command.member);
          disarmed.delete(command.member);
          await singletons.get(command.member)?.kill(within(fencerAnswersWithinMs)); // SINGLETON-2
          if (await unit.fencer.disarm({ epoch: command.epoch })) disarmed.add(command.member);
        });
      case "gate":
        return guard("gate", command.member, async (unit) => unit.gate?.order(command));
      case "member":
        return go(member(command.id, command.member, command.op, command.timeoutMs));
      case "ask-peers":
        for (const region of command.regions) {
          const question = {
            from: self,
            dataStore: command.dataStore,
            epoch: command.epoch,
            revision: command.revision,
          };
          go(
            parts.peers.requestPromise(region, question, within(command.timeoutMs)).then(
              (answer) =>
                dispatch({
                  kind: "peer-answered",
                  id: command.id,
                  from: region,
                  promised: answer.kind === "promised",
                  because: answer.kind === "refused" ? answer.because : "",
                }),
              () => undefined, // Silence needs no reply: the holder counts only promises.
            ),
          );
        }
        return;
      case "send-heartbeat":
        return parts.directHeartbeats?.send(command.regions, command.heartbeat);
      case "probe-primary":
        return go(probePrimary(command));
      case "tell-seal": {
        const notice = { member: command.member, ...command.told };
        // An agent that misses the message reads the same in the store.
        for (const region of command.regions)
          go(parts.peers.sendSeal(region, notice, within(command.timeoutMs)).catch(() => undefined));
        return;
      }
      case "answer-peer":
        answers.get(command.id)?.(command);
        answers.delete(command.id);
        return;
      case "validate":
        return go(validate(command));
      case "note":
        return parts.log(command.level, command.text, { subject: command.subject });
      default:
        return command satisfies never;
    }
  };

  return {
    perform,
    onPeerAnswer: (id, take) => answers.set(id, take),
    async close() {
      stopping.abort(new Error("the agent is being stopped"));
      await Promise.allSettled([...underWay]);
    },
  };
}
