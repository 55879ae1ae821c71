/**
 * A simulated agent process: the production state machine, its event queue, and an executor for its commands.
 *
 * - A restarted agent has lost its state. A paused agent keeps it, and gets a clock event before the queued
 *   events.
 * - After a conflicting write, `record-changed` with the current record arrives before the reply.
 */

import type { Command } from "../core/machine/command.ts";
import type { Hasher } from "../core/machine/context.ts";
import type {
  AgentEvent,
  AgentEventBody,
  MemberOutcome,
  SharedRecord,
  WriteOutcome,
} from "../core/machine/event.ts";
import { transition } from "../core/machine/machine.ts";
import { createDuplicateAgentWatch } from "../core/machine/observers/duplicate-agent.ts";
import { isLimitedByProgress } from "../core/machine/progress/progress.ts";
import { type AgentState, initialState } from "../core/machine/state.ts";
import { ownVersionInfo } from "../core/model/formats.ts";
import type { MemberInspection } from "../core/model/inspection.ts";
import type { Random } from "../core/model/primitives/random.ts";
import { inspectEveryMs } from "../core/model/profile.ts";
import { recordKeys } from "../core/model/record.ts";
import type { SignedTable } from "../core/model/routing.ts";
import type { Topology } from "../core/model/topology.ts";
import { previousRelease } from "../core/model/version.ts";
import { emptyWindow, observe, type Window } from "../core/observe/window.ts";
import type { Fencer } from "./fencer.ts";
import type { Host } from "./host.ts";
import { type Kernel, type Micros, millis } from "./kernel.ts";
import { type ProbedWorld, probePrimary, startPortProbes } from "./port-probes.ts";
import type { Postgres } from "./postgres.ts";
import { Process } from "./process.ts";
import { type MemberParts, membersAt, type RegionParts } from "./region-parts.ts";
import { type Shape, storeName } from "./shapes.ts";
import type { SharedStore, Stored } from "./shared-store.ts";

/** More consecutive wake-ups than this at one instant count as a busy loop. */
const spinsMax = 200;
const inspectEvery = millis(inspectEveryMs);
/** `RestartSec` of its unit, and the start of a process. */
export const restartAfter = millis(600);
/** The delays of a long-running agent on an idle machine. */
const initialDelays = { hours: [30], longestMs: 0 };
/** How long the fencer's client waits for a response. */
const fencerTimeout = millis(500);

/** The world beyond the agent's own region, and the observers of the agent. */
interface Environment extends ProbedWorld {
  readonly store: SharedStore;
  readonly options: { readonly shape: Shape };
  askPeer(
    from: string,
    to: string,
    request: { readonly dataStore: string; readonly epoch: number; readonly revision: number },
    respond: (promised: boolean, because: string) => void,
  ): void;
  site(region: string): { readonly agent: Agent };
  sendToPeer(from: string, to: string, event: AgentEventBody): void;
  /** Whether a probe from `from` reaches the service in `region`. */
  serves(from: string, region: string): boolean;
  /** Returns why a synthetic check through the edge of `region` fails, or an empty string if it passes. */
  whyNotServing(region: string, dataStore: string): string;
  onPromised(): void;
  onGateOrdered(): void;
  onDuplicateAgent(agent: Agent): void;
  onTransition(
    agent: Agent,
    before: AgentState,
    event: AgentEvent,
    after: AgentState,
    commands: readonly Command[],
  ): void;
}

/** The state machine of one release of Holdfast. */
export interface Release {
  readonly initialState: typeof initialState;
  readonly transition: typeof transition;
  readonly ownVersionInfo: typeof ownVersionInfo;
}

const thisRelease: Release = { initialState, transition, ownVersionInfo };

export interface AgentOptions {
  readonly world: Environment;
  readonly site: RegionParts;
  /** Returns the topology that the agent reads at its n-th start, counted from 1. */
  readonly topologyIn: (life: number) => Topology;
  readonly hasher: Hasher;
  /** Whether the agent starts without measured delays, as in a new installation. */
  readonly isNew?: boolean;
  /** Returns an earlier release that the agent runs at its n-th start, if any. */
  readonly releaseIn?: (life: number) => Release | undefined;
}

/** The agent's connection to the fencer of one member. */
interface FencerLink {
  /** The last command that the fencer accepted: the epoch for which it is armed, or `disarmed`. */
  state: number | "disarmed" | null;
  pendingCommands: number;
  readonly onIdle: (() => void)[];
}

export class Agent {
  readonly process = new Process();
  readonly region: string;
  state: AgentState | null = null;
  boots = 0;
  /** Number of member operations, for SAFE-16. */
  operations = 0;
  readonly #world: Environment;
  readonly #site: RegionParts;
  readonly #kernel: Kernel;
  readonly #host: Host;
  readonly #topologyIn: AgentOptions["topologyIn"];
  readonly #hasher: Hasher;
  readonly #isNew: boolean;
  readonly #releaseIn: AgentOptions["releaseIn"];
  #release = thisRelease;
  readonly #random: Random;
  #wakeAt: Micros = Number.POSITIVE_INFINITY;
  #spins = 0;
  #spunAt: Micros = -1;
  #detectDuplicate = createDuplicateAgentWatch("", "");
  #peerRequests = new Map<number, (promised: boolean, because: string) => void>();
  #nextPeerRequestId = 1;
  readonly #fencerLinks = new Map<MemberParts, FencerLink>();

  constructor(options: AgentOptions) {
    this.#world = options.world;
    this.#site = options.site;
    this.#kernel = options.world.kernel;
    this.#host = options.site.host;
    this.#topologyIn = options.topologyIn;
    this.#hasher = options.hasher;
    this.#isNew = options.isNew ?? false;
    this.#releaseIn = options.releaseIn;
    this.region = options.site.region;
    this.#random = this.#kernel.chance(`agent ${this.region}`);
  }

  start(): void {
    this.process.start();
    this.boots++;
    this.#wakeAt = Number.POSITIVE_INFINITY;
    this.#peerRequests.clear();
    this.#fencerLinks.clear();
    // Unlike the boot count, this value is not shared with a clone of this agent.
    const boot = `${this.region}-${this.#kernel.acts}`;
    this.#detectDuplicate = createDuplicateAgentWatch(this.region, boot);
    const at = this.#host.monotonicMs();
    const { hours, longestMs } = this.state?.delays ?? initialDelays;
    this.#release = this.#releaseIn?.(this.boots) ?? thisRelease;
    this.state = this.#release.initialState({
      self: this.region,
      boot,
      speaks: this.#release.ownVersionInfo,
      stampsUptime: true,
      isCold: true,
      topology: this.#topologyIn(this.boots),
      at,
      ...(!this.#isNew && { delays: { hours, longestMs, ranMs: 0 } }),
    });
    const { life } = this.process;
    this.#load(life);
    for (const { postgres: member, fencer } of membersAt(this.#site)) {
      const firedEpoch = fencer?.firedEpoch ?? 0;
      if (member && firedEpoch > 0 && this.#random.chance(0.8))
        this.#kernel.after(millis(this.#random.between(1, 300)), () =>
          this.process.deliverTo(life, () =>
            this.#handleEvent({ kind: "fencer-fired", member: member.name, epoch: firedEpoch }),
          ),
        );
      if (member) this.#inspectLater(life, member, millis(this.#random.between(1, 20)));
    }
    this.#probeLater(life);
    if (this.#world.options.shape.probesPorts) startPortProbes(this.#world, this.#site, this);
    if (this.#world.options.shape.hasShortDeadline) this.#reportEdges();
    if (this.#world.options.shape.hasReadOnlyFallback)
      this.dispatch({ kind: "standby-wanted", dataStore: storeName, isWanted: true });
  }

  get runsThisRelease(): boolean {
    return this.#release === thisRelease;
  }

  kill(): void {
    this.process.kill();
    this.state = null;
  }

  stop(): void {
    this.process.stop();
  }

  /** Resumes the process, which gets a `woken` event before the queued events. */
  resume(): void {
    this.process.resume(() => this.#handleEvent({ kind: "woken" }));
  }

  /** Passes an event to the machine, now or when the process resumes. */
  dispatch(body: AgentEventBody): void {
    this.process.deliver(() => this.#handleEvent(body));
  }

  /** A request from another agent (LEASE-6). */
  ask(
    request: {
      readonly from: string;
      readonly dataStore: string;
      readonly epoch: number;
      readonly revision: number;
    },
    respond: (promised: boolean, because: string) => void,
  ): void {
    this.process.deliver(() => {
      const id = this.#nextPeerRequestId++;
      this.#peerRequests.set(id, respond);
      this.#handleEvent({ kind: "peer-asked", id, ...request });
    });
  }

  #reportEdges(): void {
    const version = this.#site.gate?.isPreviousRelease ? previousRelease : ownVersionInfo.version;
    const { reads } = ownVersionInfo;
    const edges = this.#topologyIn(this.boots).edges.map(({ name }) => [`edge ${name}`, { version, reads }]);
    this.dispatch({ kind: "neighbours-heard", neighbours: Object.fromEntries(edges) });
  }

  #load(life: number): void {
    const { store } = this.#world;
    let loaded = false;
    const attempt = () => {
      if (loaded || life !== this.process.life) return;
      store.list(this.region, (records, next) =>
        this.process.deliverTo(life, () => {
          if (loaded) return;
          loaded = true;
          for (const stored of records) if (stored.record) this.#onWatchEvent(stored);
          this.#handleEvent({ kind: "store-loaded" });
          if (this.#world.options.shape.unsuited === "latency" && this.region === "central")
            this.#handleEvent({ kind: "neighbours-heard", neighbours: {}, roundTripMs: { east: 200 } });
          store.watch(
            {
              region: this.region,
              process: this.process,
              life,
              onChange: (stored) => this.#onWatchEvent(stored),
              onHeard: () => this.#handleEvent({ kind: "store-heard" }),
            },
            next,
          );
        }),
      );
      this.#kernel.after(millis(500), attempt);
    };
    attempt();
  }

  /**
   * Handles a watch event from the store. RIVAL-2: an agent that finds an earlier instance of itself exits,
   * and its service manager restarts it.
   */
  #onWatchEvent(stored: Stored): void {
    const duplicate = this.#detectDuplicate(
      { kind: "record-changed", ...stored },
      this.state?.heartbeat.sequence ?? 0,
    );
    if (duplicate !== null) this.#world.onDuplicateAgent(this);
    if (duplicate === null || duplicate === "later") return this.#handleRecord(stored);
    this.kill();
    const { life } = this.process;
    this.#kernel.after(restartAfter, () => {
      if (life === this.process.life) this.start();
    });
  }

  #handleRecord({ key, revision, record }: Stored): void {
    this.#handleEvent({ kind: "record-changed", key, revision, record });
  }

  #handleEvent(body: AgentEventBody): void {
    const before = this.state;
    if (before === null) return;
    const event = { ...body, at: this.#host.monotonicMs(), wall: this.#host.wallMs() } as AgentEvent;
    const { state, commands } = this.#release.transition(before, event, this.#hasher);
    this.state = state;
    this.#world.onTransition(this, before, event, state, commands);
    for (const command of commands) {
      if (this.state === null) return;
      this.#perform(command);
    }
    this.#scheduleWakeUp(state.wakeAt);
  }

  #scheduleWakeUp(atMs: number): void {
    if (!Number.isFinite(atMs)) return;
    const at = Math.max(this.#host.whenMonotonic(atMs), this.#kernel.now);
    if (this.#wakeAt <= at) return;
    if (at === this.#kernel.now) {
      if (this.#spunAt !== at) this.#spins = 0;
      this.#spunAt = at;
      if (++this.#spins > spinsMax)
        return this.#kernel.violate(
          "busy loop",
          `the agent of ${this.region} keeps requesting an immediate wake-up`,
        );
    }
    this.#wakeAt = at;
    const { life } = this.process;
    this.#kernel.at(at, () => {
      if (this.#wakeAt !== at) return;
      this.process.deliverTo(life, () => {
        if (this.#wakeAt !== at) return;
        this.#wakeAt = Number.POSITIVE_INFINITY;
        this.#handleEvent({ kind: "woken" });
      });
    });
  }

  // ---------------------------------------------------------------- observations

  #inspectLater(life: number, member: Postgres, span: Micros): void {
    this.#kernel.after(span, () => {
      if (life !== this.process.life) return;
      if (this.process.stopped)
        return this.process.deliverTo(life, () => this.#inspectLater(life, member, 0));
      this.#inspect(life, member, () => this.#inspectLater(life, member, inspectEvery));
    });
  }

  #inspect(life: number, member: Postgres | null, onDone: () => void): void {
    if (!member) return;
    const hangs = member.process.alive && (member.process.stopped || member.isUnreadable);
    const { load } = member;
    // Like `adapters/postgres/inspect.ts`.
    const known = Object.values(this.state?.dataStores ?? {}).find((one) => one.member === member.name)?.local
      .inspection;
    const waitMaxMs = !member.isPrimary ? 30_000 : known?.state === "primary" ? 5000 : 250;
    const loadMs = Math.min(load?.waitMs ?? 0, waitMaxMs);
    const delayMs = hangs ? 1000 : loadMs || (this.#random.chance(0.1) ? this.#random.skewed(5, 300) : 0);
    const startedAt = this.#host.monotonicMs();
    const isMeasured = this.state?.topology.storageFailover && !member.isWalCopy;
    const report = (actual: MemberInspection, at: number) =>
      this.process.deliverTo(life, () => {
        const isUnqueried =
          actual.state === "primary" && (loadMs === waitMaxMs || load?.kind === "connections-used-up");
        const inspection: MemberInspection = isUnqueried
          ? {
              ...actual,
              position: known?.position ?? 0,
              inserted: 0,
              frozen: false,
              replicas: [],
              waitsFor: null,
              ...(0 < loadMs && { isBusy: true }),
              ...(load?.kind === "saturated" && { hasResponded: true }),
            }
          : actual;
        const runs =
          inspection.state === "primary" || inspection.state === "standby" || inspection.state === "hung";
        const seen =
          isMeasured && runs
            ? { ...inspection, storage: member.volume.sample(inspection.state === "primary") }
            : inspection;
        this.#handleEvent({ kind: "member-inspected", member: member.name, startedAt: at, seen });
        onDone();
      });
    if (delayMs === 0) return report(member.inspect(), startedAt - 2);
    // A late result may have been measured early or late; both happen.
    const early = this.#random.chance(0.5) ? member.inspect() : null;
    this.#kernel.after(Math.round(millis(delayMs)), () => {
      const seen = early ?? member.inspect();
      report(hangs && seen.state !== "stopped" ? { ...seen, state: "hung" } : seen, startedAt);
    });
  }

  /** Like `src/agent/checks/probing.ts`: the machine gets only changes. */
  #probeLater(life: number, windows: ReadonlyMap<string, Window> = new Map()): void {
    const services = this.state?.topology.services ?? [];
    if (services.length === 0) return;
    this.#kernel.after(millis(this.#random.between(900, 1100)), () => {
      if (life !== this.process.life) return;
      const next = new Map<string, Window>();
      const targets = services.flatMap(({ name, endpoints }) =>
        endpoints.map(({ region }) => [name, region]),
      );
      for (const [name = "", region = ""] of targets) {
        const target = `${name}/${region}`;
        const before = windows.get(target);
        const window = observe(before ?? emptyWindow, this.#world.serves(this.region, region));
        next.set(target, window);
        if (window.sight === before?.sight) continue;
        const hasSeenAll = next.size === targets.length || windows.size > 0;
        this.dispatch({
          kind: "sighted",
          sees: { [target]: window.sight },
          ...(hasSeenAll && { unlisted: "up" }),
        });
      }
      this.#probeLater(life, next);
    });
  }

  // ---------------------------------------------------------------- commands

  #perform(command: Command): void {
    const kernel = this.#kernel;
    const world = this.#world;
    const { life } = this.process;
    switch (command.kind) {
      case "write":
        return this.#write(life, command, command.key, command.record, command.over);
      case "publish": {
        const signed: SignedTable = { table: command.table, keyId: "sim", signature: "" };
        return this.#write(life, command, recordKeys.routing, signed);
      }
      case "apply-table": {
        const { edge } = this.#site;
        const { table } = command.table;
        kernel.after(millis(this.#random.between(1, 5)), () => {
          for (const { gate, postgres } of membersAt(this.#site))
            gate?.process.deliver(() => {
              const route = table.stores[this.#storeOf(postgres)];
              if (route && route.writer?.member !== postgres?.name) gate.see(route.epoch);
            });
          if (!edge) return this.dispatch({ kind: "table-applied", generation: table.generation });
          edge.process.deliver(() => {
            if (edge.apply(table))
              this.process.deliverTo(life, () =>
                this.#handleEvent({ kind: "table-applied", generation: table.generation }),
              );
          });
        });
        return;
      }
      case "keepalive": {
        const { epoch, deadline, singletonsAfter = 0 } = command;
        return this.#sendFencerCommand(command, this.#random.between(100, 900), (fencer) =>
          fencer.keepAlive(epoch, deadline, singletonsAfter) ? epoch : null,
        );
      }
      case "disarm":
        this.#fencerLinkOf(command).state = null;
        return this.#sendFencerCommand(command, this.#random.between(900, 1200), (fencer) =>
          fencer.disarm(command.epoch) ? "disarmed" : null,
        );
      case "gate": {
        const { gate } = this.#partsOf(command);
        // Commands use one connection, so they arrive in order.
        kernel.after(300, () =>
          gate?.process.deliver(() => {
            gate.order(command);
            world.onGateOrdered();
          }),
        );
        return;
      }
      // A simulated standby needs no time to connect.
      case "expect":
        return;
      case "remember":
        return kernel.after(millis(this.#random.skewed(1, 50)), () => {
          const { postgres } = this.#partsOf(command);
          if (life !== this.process.life || this.process.stopped || !postgres || postgres.diskFull) return;
          const { disk } = postgres;
          if (disk.floor === command.epoch)
            disk.publication = Math.max(disk.publication, command.publication);
        });
      case "look":
        return kernel.after(millis(this.#random.between(3, 8)), () => {
          if (life === this.process.life && !this.process.stopped)
            this.#inspect(life, this.#partsOf(command).postgres, () => {});
        });
      case "renew-passwords":
        return;
      case "member":
        return this.#operate(life, command);
      case "ask-peers": {
        const { id, regions, dataStore, epoch, revision } = command;
        for (const region of regions)
          world.askPeer(this.region, region, { dataStore, epoch, revision }, (promised, because) =>
            this.process.deliverTo(life, () =>
              this.#handleEvent({ kind: "peer-answered", id, from: region, promised, because }),
            ),
          );
        return;
      }
      case "send-heartbeat": {
        const event = {
          kind: "heartbeat-received",
          from: this.region,
          heartbeat: command.heartbeat,
        } as const;
        for (const region of command.regions)
          world.network.sendDatagram(this.region, region, () => world.site(region).agent.dispatch(event));
        return;
      }
      case "probe-primary":
        return probePrimary(world, this.region, command.member, () =>
          this.process.deliverTo(life, () =>
            this.#handleEvent({ kind: "primary-responded", member: command.member }),
          ),
        );
      case "tell-seal":
        for (const region of command.regions)
          world.sendToPeer(this.region, region, {
            kind: "seal-told",
            member: command.member,
            told: command.told,
          });
        return;
      case "answer-peer": {
        if (command.promised) world.onPromised();
        const respond = this.#peerRequests.get(command.id);
        this.#peerRequests.delete(command.id);
        respond?.(command.promised, command.because);
        return;
      }
      case "validate":
        kernel.after(millis(this.#random.between(20, 200)), () => {
          const because = world.whyNotServing(this.region, command.dataStore);
          this.process.deliverTo(life, () =>
            this.#handleEvent({ kind: "validated", id: command.id, ok: because === "", because }),
          );
        });
        return;
      case "note":
        if (kernel.story)
          kernel.dispatch(
            "part",
            `agent ${this.region}`,
            `${command.level === "alarm" ? "ALARM " : ""}${command.text}`,
          );
        return;
      default:
        return command satisfies never;
    }
  }

  #write(
    life: number,
    { id, expect, timeoutMs }: Extract<Command, { kind: "write" | "publish" }>,
    key: string,
    record: SharedRecord,
    over?: SharedRecord,
  ): void {
    let done = false;
    const finish = (outcome: WriteOutcome, current: Stored | null) =>
      this.process.deliverTo(life, () => {
        if (done) return;
        done = true;
        if (current) this.#handleRecord(current);
        this.#handleEvent({ kind: "write-replied", id, outcome });
      });
    this.#world.store.compareAndSwap(this.region, { key, expect, record, over }, finish);
    this.#kernel.at(this.#host.whenMonotonic(this.#host.monotonicMs() + timeoutMs), () => {
      if (!done) finish({ kind: "unknown", because: `no answer within ${timeoutMs} ms` }, null);
    });
  }

  #partsOf({ member }: { readonly member: string }): MemberParts {
    return this.#site.moreMembers?.find(({ postgres }) => postgres?.name === member) ?? this.#site;
  }

  #storeOf(postgres: Postgres | null): string {
    const { dataStores } = this.#topologyIn(this.boots);
    return (
      dataStores.find(({ members }) => members.some(({ name }) => name === postgres?.name))?.name ??
      this.#world.storeName
    );
  }

  #fencerLinkOf(command: { readonly member: string }): FencerLink {
    const parts = this.#partsOf(command);
    const link = this.#fencerLinks.get(parts) ?? { state: null, pendingCommands: 0, onIdle: [] };
    this.#fencerLinks.set(parts, link);
    return link;
  }

  /** The link's state changes only when the fencer has responded. */
  #sendFencerCommand(
    command: { readonly member: string },
    span: Micros,
    send: (fencer: Fencer) => number | "disarmed" | null,
  ): void {
    const { fencer } = this.#partsOf(command);
    const link = this.#fencerLinkOf(command);
    if (!fencer) return;
    const { life } = this.process;
    let hasResponded = false;
    const respond = (accepted: number | "disarmed" | null) =>
      this.process.deliverTo(life, () => {
        if (hasResponded) return;
        hasResponded = true;
        if (accepted !== null) link.state = accepted;
        if (--link.pendingCommands > 0) return;
        for (const proceed of link.onIdle.splice(0)) proceed();
      });
    link.pendingCommands++;
    this.#kernel.after(span, () => {
      if (!fencer.process.alive) return respond(null);
      if (fencer.process.stopped) this.#kernel.after(fencerTimeout, () => respond(null));
      fencer.process.deliver(() => respond(send(fencer)));
    });
  }

  /**
   * Like `src/agent/loop/perform.ts`: a member is primary only while the fencer is armed, and starts as a
   * standby only after it is disarmed.
   */
  #operate(life: number, command: Extract<Command, { kind: "member" }>): void {
    const { op } = command;
    const becomesPrimary = op.kind === "promote" || op.kind === "initialize";
    const startsAsStandby = op.kind === "rejoin" || op.kind === "start-sealed";
    if ((!becomesPrimary && !startsAsStandby) || this.#partsOf(command).postgres?.isWalCopy)
      return this.#startOperation(life, command);
    const link = this.#fencerLinkOf(command);
    const requiredState = becomesPrimary ? op.epoch : "disarmed";
    const proceed = () => {
      if (link.state === requiredState) return this.#startOperation(life, command);
      this.#kernel.hit("refused without its fencer");
      const outcome: MemberOutcome = { kind: "failed", op: op.kind, because: "its fencer has not answered" };
      this.#handleEvent({ kind: "member-replied", member: command.member, id: command.id, outcome });
    };
    if (link.pendingCommands > 0) link.onIdle.push(proceed);
    else this.#kernel.after(0, () => this.process.deliverTo(life, proceed));
  }

  #startOperation(life: number, command: Extract<Command, { kind: "member" }>): void {
    const { postgres, operations, gate } = this.#partsOf(command);
    const { id, op, member, timeoutMs } = command;
    if (!postgres || !operations) return;
    this.operations++;
    let done = false;
    const finish = (outcome: MemberOutcome) =>
      this.process.deliverTo(life, () => {
        if (done) return;
        done = true;
        this.#handleEvent({ kind: "member-replied", member, id, outcome });
      });
    if (op.kind === "drain") gate?.process.deliver(() => gate.drain());
    if (this.#kernel.story && op.kind !== "drain")
      this.#kernel.dispatch("part", `agent ${this.region}`, `${op.kind} ${member}`);
    // Seeding runs in the agent's process and ends with it. Work that SQL has begun continues.
    const isWanted = () => !done && (op.kind !== "rejoin" || life === this.process.life);
    operations.perform(op, isWanted, finish, { isRunning: () => life === this.process.life });
    const expireAfter = (ms: number) =>
      this.#kernel.at(this.#host.whenMonotonic(this.#host.monotonicMs() + ms), () =>
        this.process.deliverTo(life, () => {
          if (done) return;
          const stalledMs = isLimitedByProgress(op) ? (postgres.replay?.stalledMs ?? timeoutMs) : timeoutMs;
          if (stalledMs + 1 < timeoutMs) return expireAfter(timeoutMs - stalledMs);
          finish({ kind: "unknown", op: op.kind, because: `no answer within ${timeoutMs} ms` });
          if (op.kind === "stop-in-order") postgres.kill();
        }),
      );
    expireAfter(timeoutMs);
  }
}
