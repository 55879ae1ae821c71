/** Runs scripts through a real edge, gate, primary and standby. All scripts of a batch share one fault, each at its own message. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../parts/edges.ts";
import { FailoverWorld } from "../../parts/failover-world.ts";
import { type Fault, judge, type Sandbox } from "./oracle.ts";
import { Relay } from "./relay.ts";
import { type Phase, query, type Script, smallerScripts } from "./script.ts";
import { Session } from "./session.ts";
import { dateConstants, rowsQuery, sessionSchema, setters, sharedSchema } from "./statements.ts";
import { createDependency, judgeTeam, type Team } from "./teams.ts";
import { describeEntry, type Entry, isComplete, lostError, type Violation } from "./transcript.ts";

export interface Result {
  readonly script: Script;
  readonly fault: Fault;
  readonly entries: readonly Entry[];
  readonly outcome: "unaffected" | "rolled-back" | "closed";
  readonly violation: Violation | null;
}

interface Player {
  readonly script: Script;
  readonly sandbox: Sandbox;
  readonly entries: Entry[];
}

/** Below `max_connections`, with a second login for each session in a switchover. */
export const batchSize = 60;
/** A gate queries the state of a session that has been idle for a second. */
const idleMs = 1300;

export class Differential implements AsyncDisposable {
  readonly #world = new FailoverWorld();
  readonly #relay = new Relay();
  #sandboxes = 0;
  /** Orders the uses of the world's only superuser connection, which a fault replaces. */
  #queue: Promise<unknown> = Promise.resolve();

  async start(major?: number): Promise<void> {
    this.#world.isBesidePrimary = true;
    await this.#world.start(major, (port) => this.#relay.listen(port));
    await this.#sql(sharedSchema);
  }

  async run(scripts: readonly Script[], fault: Fault): Promise<Result[]> {
    const world = this.#world;
    for (const [name, definition] of Object.entries(setters)) {
      await this.#sql(`drop function if exists ${name}`);
      if (JSON.stringify(scripts).includes(name)) await this.#sql(`create function ${name}${definition}`);
    }
    const players: Player[] = await Promise.all(
      scripts.map(async (script) => ({ script, sandbox: await this.#open(world.port, script), entries: [] })),
    );
    await Promise.all(players.map((player) => play(player, "early")));
    await sleep(idleMs);
    await Promise.all(players.map((player) => play(player, "before")));
    await (fault === "none"
      ? Promise.all(players.map((player) => play(player, "during", "after")))
      : this.#interrupt(players, fault));
    const resultOf = async ({ script, sandbox, entries }: Player): Promise<Result> => {
      await sandbox.session.close();
      const violation = await judge(sandbox, entries, fault, () => this.#open(world.primaryPort, script));
      return { script, fault, entries, outcome: outcomeOf(entries), violation };
    };
    // Creating or dropping a sandbox makes every session analyze its prepared statements again, so these direct runs need the server alone.
    const alone = players.filter(({ script }) => JSON.stringify(script).includes(`"sql":"${dateConstants}`));
    const results = await Promise.all(players.filter((player) => !alone.includes(player)).map(resultOf));
    for (const player of alone) results.splice(players.indexOf(player), 0, await resultOf(player));
    return results;
  }

  /** Runs sessions that depend on each other through one fault, and returns their violations. */
  async runTeams(teams: readonly Team[], fault: Exclude<Fault, "none">): Promise<Violation[]> {
    const world = this.#world;
    const login = { role: "app", options: "" };
    const members = await Promise.all(
      teams.map(async (team) => {
        const sandbox = await this.#open(world.port, { ...login, options: team.options ?? "" });
        const peer = await Session.open(world.port, sandbox.name, login);
        const migration = await Session.open(world.port, sandbox.name, login);
        const response = await migration.close(query(team.schema ?? ""));
        assert.ok(!response.some((line) => line[0] === "E"), team.schema ?? "");
        return { team, sandbox, peer };
      }),
    );
    const create = (phase: Team["phase"]) =>
      Promise.all(
        members
          .filter(({ team }) => team.phase === phase)
          .map(({ team, sandbox }) => createDependency(team, sandbox.session)),
      );
    await create("early");
    await sleep(idleMs);
    await create("before");
    await world.untilReceived();
    if (fault !== "switchover") world.replication = "nothing";
    await create("unreplicated");
    // The edge requests a report after a response, at most once a second.
    for (const { team, sandbox } of members) if (team.pings) await sandbox.session.send(query(""));
    await this.#inject(fault, () => {}, 2000);
    const violations = await Promise.all(
      members.map(async ({ team, sandbox, peer }) => {
        const direct = await Session.open(world.primaryPort, sandbox.name, login);
        const violation = await judgeTeam(team, sandbox.session, peer, direct);
        await Promise.all([sandbox.session, peer, direct].map((session) => session.close()));
        return violation ?? [];
      }),
    );
    for (const { sandbox } of members) await sandbox.finish();
    return violations.flat();
  }

  /** Returns the smallest script that still has the same violation. Each round costs one fault. */
  async shrink(failure: Result, rounds = 15): Promise<Result> {
    if (rounds === 0) return failure;
    const results = await this.run(smallerScripts(failure.script).slice(0, batchSize), failure.fault);
    const smaller = results.find(({ violation }) => violation?.code === failure.violation?.code);
    return smaller ? this.shrink(smaller, rounds - 1) : failure;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#world[Symbol.asyncDispose]();
    this.#relay.close();
  }

  async #interrupt(players: readonly Player[], fault: Fault): Promise<void> {
    const world = this.#world;
    const started = Promise.withResolvers<void>();
    const isReplicated = ({ script }: Player) => script.isReplicated || fault === "switchover";
    await world.untilReceived();
    const running = await this.#reachFault(players.filter(isReplicated), started.promise);
    if (fault !== "switchover") world.replication = "nothing";
    running.push(
      ...(await this.#reachFault(
        players.filter((player) => !isReplicated(player)),
        started.promise,
      )),
    );
    this.#queue = this.#inject(fault, started.resolve);
    await Promise.all([this.#queue, ...running]);
  }

  /** Waits until each player is held, waits for the standby, or has finished `during`. Returns the rest of their runs. */
  async #reachFault(players: readonly Player[], started: Promise<void>): Promise<Promise<void>[]> {
    const busy = new Set(players.map(({ sandbox }) => sandbox.name));
    const running = players.map(async (player) => {
      this.#relay.holdAfter(player.sandbox.name, player.script.messagesBeforeFault);
      await play(player, "during");
      busy.delete(player.sandbox.name);
      await started;
      await play(player, "after");
      await player.sandbox.session.close();
    });
    const hasSettled = async () => {
      const { rows } = await this.#sql(
        "select application_name as name from pg_stat_activity where wait_event = 'SyncRep' or wait_event_type = 'Lock'",
      );
      if (this.#world.replication === "nothing") for (const { name } of rows) busy.delete(name);
      else if (rows.length > 0) return false;
      return [...busy].every((name) => this.#relay.isHolding(name));
    };
    await until(hasSettled, "all sessions have reached the fault", 120_000);
    return running;
  }

  async #inject(fault: Fault, onStarted: () => void, drainMs?: number): Promise<void> {
    const world = this.#world;
    // Both ways to commit an autocommit write take turns.
    world.isBesidePrimary = !world.isBesidePrimary;
    const start = () => {
      if (fault === "switchover") this.#relay.deliverHeld();
      else this.#relay.dropHeld();
      onStarted();
    };
    await (fault === "switchover" ? world.switchOver(start, drainMs) : world.failOver({ onKilled: start }));
    if (fault === "two-failovers") {
      await world.freezeCommits();
      await world.addStandby();
      await world.failOver();
    }
    await world.addStandby();
  }

  async #open(port: number, script: Pick<Script, "role" | "options">): Promise<Sandbox> {
    const name = `session_${++this.#sandboxes}`;
    await this.#sql(sessionSchema(name, script.role));
    return {
      name,
      session: await Session.open(port, name, script),
      migrate: async (change) => void (await this.#sql(`alter table ${name}.items ${change}`)),
      finish: async () => {
        const { rows } = await this.#sql(rowsQuery(name));
        await this.#sql(`drop schema ${name} cascade`);
        return rows[0];
      },
    };
  }

  #sql(text: string) {
    const result = this.#queue.then(() => this.#world.observer.query(text));
    this.#queue = result;
    return result;
  }
}

async function play({ script, sandbox, entries }: Player, ...phases: Phase[]): Promise<void> {
  for (const phase of phases)
    for (const step of script[phase]) {
      if (outcomeOf(entries) === "closed") return;
      if (step.kind === "send") {
        const responses = await sandbox.session.send(...step.requests);
        for (const [at, request] of step.requests.entries())
          entries.push({ kind: "exchange", phase, request, response: responses[at] ?? [] });
      } else if (sandbox.session.status === "I") {
        await sandbox.migrate(step.change);
        entries.push(step);
      }
    }
}

function outcomeOf(entries: readonly Entry[]): Result["outcome"] {
  const exchanges = entries.filter((entry) => entry.kind === "exchange");
  if (!exchanges.every(isComplete)) return "closed";
  return exchanges.some(({ response }) => response.includes(lostError)) ? "rolled-back" : "unaffected";
}

export function describeFailure({ script, fault, entries, violation }: Result): string {
  const { role, options, messagesBeforeFault, isReplicated } = script;
  return [
    `${violation?.code}: ${violation?.because}`,
    JSON.stringify({ fault, role, options, messagesBeforeFault, isReplicated }),
    ...entries.map((entry, at) => `${at + 1}. ${describeEntry(entry)}`),
  ].join("\n  ");
}
