/** A simulated world: regions that share a store and a network, built from a seed and a shape, and disturbed by faults. */

import type { Command } from "../core/machine/command.ts";
import type { AgentEvent, AgentEventBody, SharedRecord } from "../core/machine/event.ts";
import type { AgentState } from "../core/machine/state.ts";
import { hostOf, hostsIn, hostsOf } from "../core/model/hosts.ts";
import { recordKeys } from "../core/model/record.ts";
import type { Topology } from "../core/model/topology.ts";
import { votersOf, votingHosts, votingRegions } from "../core/model/voters.ts";
import type { Ablation } from "./ablation.ts";
import { Agent, type AgentOptions } from "./agent.ts";
import { Client, type Write } from "./clients.ts";
import type { Coverage } from "./coverage.ts";
import { Edge } from "./edge.ts";
import type { InjectedFault } from "./fault.ts";
import { Fencer } from "./fencer.ts";
import { Gate } from "./gate.ts";
import { Host } from "./host.ts";
import { Kernel, type Micros, millis } from "./kernel.ts";
import { type MemberSize, Replay } from "./member/replay.ts";
import { Network } from "./network.ts";
import { Operations } from "./operations.ts";
import { Oracle } from "./oracle.ts";
import { type Cluster, Postgres } from "./postgres.ts";
import { type MemberParts, membersAt, type RegionParts } from "./region-parts.ts";
import { FurtherStore } from "./several-stores/further-store.ts";
import { fileOf, type Shape, topologyOf } from "./shapes.ts";
import { SharedStore, type Stored } from "./shared-store.ts";
import type { Timeline } from "./timeline.ts";

export interface WorldOptions {
  readonly seed: number;
  readonly shape: Shape;
  /** Replaces the topology of the shape. See `FurtherStore` for its data stores beyond the first. */
  readonly topology?: Topology;
  /** The hosts with a member of etcd. Defaults to those of the shape. */
  readonly storeHosts?: readonly string[];
  readonly store: "embedded" | "etcd";
  readonly clients: number;
  readonly thinkMs: number;
  readonly ablation: Ablation;
  readonly tellStory: boolean;
  /** Largest drift of a host's clock against the world's: 0 to 0.005 (two hosts then differ by up to 1 %). */
  readonly drift: number;
  /** Converts records to text and back, as in production, to find what JSON cannot express. */
  readonly asText?: boolean;
  /** Between regions. Defaults to 2 to 30 ms. */
  readonly oneWayMs?: number;
  /** From `from` on, the members are large, in the order of the topology. If omitted, their data takes no time. */
  readonly size?: { readonly from: Micros; readonly members: readonly MemberSize[] };
  readonly coverage?: Coverage;
  /** Whether two hosts serve different control stores, because an operator wrongly confirmed that one of them stays off. */
  readonly areSplit?: (host: string, other: string) => boolean;
  /** If omitted, agents run the lease machine only. */
  readonly createAgent?: (options: AgentOptions) => Agent;
}

/** All parts of one region. */
export interface Site extends RegionParts {
  agent: Agent;
}

export class World {
  readonly options: WorldOptions;
  readonly kernel: Kernel;
  readonly network: Network;
  /** A recovery replaces it. */
  store: SharedStore;
  readonly sites = new Map<string, Site>();
  readonly siteList: Site[] = [];
  readonly members = new Map<string, Postgres>();
  readonly clients: Client[] = [];
  readonly oracle: Oracle;
  readonly coverage: Coverage | null;
  readonly topology: Topology;
  readonly furtherStores: readonly FurtherStore[];
  /** The name of the first data store. */
  readonly storeName: string;
  readonly #cluster: Cluster;
  /** The faults that have begun, for the oracle. */
  readonly injected: InjectedFault[] = [];
  /** Regions whose host was cloned. */
  readonly copied = new Set<string>();
  /** Called at each claim, promotion, commit and vacating of a lease, for reactive faults. */
  readonly onMoment: ((moment: string) => void)[] = [];

  constructor(options: WorldOptions) {
    this.options = options;
    this.kernel = new Kernel(options.seed, options.tellStory);
    this.topology = options.topology ?? topologyOf(options.shape);
    this.storeName = this.topology.dataStores[0]?.name ?? "";
    this.coverage = options.coverage ?? null;
    const { kernel } = this;
    const regions = votersOf(this.topology);
    const regionIndexByHost = hostsOf(this.topology).map(({ region }, _, all) =>
      all.findIndex((one) => one.region === region),
    );
    const random = kernel.chance("world");
    const distance = regions.map(() => options.oneWayMs ?? random.between(2, 30));
    this.network = new Network(kernel, regions, (a, b) => {
      const [from = 0, to = 0] = [regionIndexByHost[a], regionIndexByHost[b]];
      if (from === to) return a === b ? 60 : 500;
      return millis(((distance[from] as number) + (distance[to] as number)) / 2);
    });
    this.store = new SharedStore({
      kernel,
      network: this.network,
      kind: options.store,
      regions:
        options.storeHosts ??
        (options.shape.votesAtHome ? votingHosts : votingRegions)(this.topology).map(({ name }) => name),
      isUp: (region) => this.sites.get(region)?.host.up ?? true,
      asText: options.asText ?? false,
      onApplied: (key, before, after) => this.#onStored(key, before, after),
    });
    this.oracle = new Oracle(this);
    this.#cluster = {
      kernel,
      network: this.network,
      members: this.members,
      timelines: [],
      quickUntil: options.shape.layout || options.size ? millis(2500) : 0,
      withoutSeal: options.ablation.seal,
      withoutSynchronousSet: options.ablation.synchronousSet,
      onPromoted: (member, epoch) => this.#onPromoted(member, epoch),
      onFollowed: (member, upstream, epoch) => this.oracle.onFollowed(member, upstream, epoch),
      // Without seals, PROOF-6 cannot hold.
      onDiverged: (member, upstream) => {
        if (!options.ablation.seal)
          kernel.violate(
            "PROOF-6",
            `${member.name} follows ${upstream} without a history check, and their histories diverge`,
          );
      },
      onStarted: (member) => this.site(member.region).fencer?.seeStart(),
    };
    this.furtherStores = this.topology.dataStores
      .slice(1)
      .map((one) => new FurtherStore(this, one, this.#cluster));
    for (const region of regions) this.#buildSite(region);
    for (let index = 0; index < options.clients; index++) {
      const region = regions[index % regions.length] as string;
      const client = new Client(this, region, index % 2 === 0, options.thinkMs);
      this.clients.push(client);
      client.begin();
      for (const further of this.furtherStores) further.startClient(client, options.thinkMs);
    }
  }

  #buildSite(region: string): void {
    const { kernel, options } = this;
    const random = kernel.chance(`host ${region}`);
    const rate = 1 + (random.fraction() * 2 - 1) * options.drift;
    const host = new Host(kernel, region, rate, random.between(1000, 1_000_000));
    const { members = [], walCopy } = this.topology.dataStores[0] ?? {};
    const member = members.find((candidate) => hostOf(candidate) === region);
    const isWalCopy = walCopy !== undefined && hostOf(walCopy) === region;
    const copy = isWalCopy ? walCopy : member;
    const postgres = copy ? new Postgres(this.#cluster, copy, isWalCopy) : null;
    const moreMembers: MemberParts[] = [];
    const site: Site = {
      moreMembers,
      region,
      host,
      wokeAt: 0,
      postgres,
      operations: postgres ? new Operations(this.#cluster, postgres) : null,
      agent: undefined as unknown as Agent,
      gate: postgres && !isWalCopy ? new Gate(kernel, host, options.ablation.gate) : null,
      fencer:
        postgres && !isWalCopy
          ? new Fencer(kernel, host, postgres, options.ablation.fencer, (epoch) =>
              site.agent.dispatch({ kind: "fencer-fired", member: postgres.name, epoch }),
            )
          : null,
      edge: this.topology.edges.some((edge) => hostOf(edge) === region)
        ? new Edge(textDigest, () => kernel.hit("an edge refused a table"))
        : null,
    };
    moreMembers.push(...this.furtherStores.flatMap((further) => further.addMemberAt(site)));
    site.agent = this.#agentOf(site, this.siteList.length);
    const size = member && options.size?.members[members.indexOf(member)];
    if (postgres && size)
      kernel.at(options.size?.from ?? 0, () => {
        postgres.replay = new Replay(kernel, postgres, size);
      });
    if (postgres) this.members.set(postgres.name, postgres);
    this.sites.set(region, site);
    this.siteList.push(site);
    this.startSite(site, random.between(0, 500));
  }

  #agentOf(site: RegionParts, index: number): Agent {
    const { shape, topology, createAgent = (options) => new Agent(options) } = this.options;
    const files = [topology ?? fileOf(shape, index, 1), topology ?? fileOf(shape, index, 2)] as const;
    return createAgent({
      world: this,
      site,
      topologyIn: (life) => files[life > 1 ? 1 : 0],
      hasher: { digest: textDigest },
    });
  }

  /**
   * Creates the agent on a clone of a region's host. It reaches the other agents, but they reach only the
   * original.
   */
  copyOf(site: Site): Agent {
    const { region, postgres: original } = site;
    this.copied.add(region);
    const postgres = original && new Postgres(this.#cluster, original.member, original.isWalCopy);
    if (postgres) Object.assign(postgres.disk, original.disk);
    const parts: RegionParts = {
      region,
      host: new Host(this.kernel, region, site.host.rate, 1000),
      wokeAt: this.kernel.now,
      postgres,
      operations: postgres && new Operations(this.#cluster, postgres),
      // Without a fencer its agent starts no server.
      fencer: null,
      gate: null,
      edge: null,
    };
    return this.#agentOf(parts, this.siteList.indexOf(site));
  }

  site(region: string): Site {
    return this.sites.get(region) as Site;
  }

  startSite(site: Site, agentAfterMs: number): void {
    for (const { fencer, gate } of membersAt(site)) {
      fencer?.start(true);
      gate?.start();
    }
    site.edge?.process.start();
    const { life } = site.agent.process;
    this.kernel.after(millis(agentAfterMs), () => {
      if (site.host.up && !site.agent.process.alive && life === site.agent.process.life) site.agent.start();
    });
  }

  // ---------------------------------------------------------------- messages between the parts

  askPeer(
    from: string,
    to: string,
    request: { readonly dataStore: string; readonly epoch: number; readonly revision: number },
    respond: (promised: boolean, because: string) => void,
  ): void {
    this.network.send(from, to, () =>
      this.site(to).agent.ask({ from, ...request }, (promised, because) => {
        this.network.send(to, from, () => respond(promised, because));
      }),
    );
  }

  sendToPeer(from: string, to: string, event: AgentEventBody): void {
    this.network.send(from, to, () => this.site(to).agent.dispatch(event));
  }

  /** The site to which an edge of `region`, or of the nearest region with an edge, would send a write. */
  writerFor(region: string): Site | null {
    const own = this.site(region);
    const edge =
      own.edge ?? this.siteList.find((site) => site.edge && this.network.both(region, site.region))?.edge;
    if (!edge?.process.running) return null;
    const route = edge.table?.stores[this.storeName];
    if (!route?.writer || route.changing) return null;
    this.oracle.onForwarded(edge, route.epoch);
    return this.#siteOf(route.writer.member);
  }

  #siteOf(member: string): Site {
    return this.site(this.members.get(member)?.region ?? "");
  }

  /** Whether a probe from `from` reaches the service in `region`. */
  serves(from: string, region: string): boolean {
    // The service runs on the host with the region's name, or else on all its hosts.
    const hosts = this.sites.has(region) ? [region] : hostsIn(this.topology, region).map(({ name }) => name);
    // A region without an agent always serves.
    if (hosts.length === 0) return true;
    const serves = hosts.some((host) => this.site(host).host.up && this.network.both(from, host));
    if (!serves) this.oracle.onProbeFailed(from, region);
    return serves;
  }

  whyNotServing(region: string, dataStore: string): string {
    const edge = this.site(region).edge;
    const route = edge?.table?.stores[dataStore];
    if (!edge || !route?.writer) return edge ? "the edge's table names no writer" : "";
    const { member } = route.writer;
    const { gate, postgres } =
      this.siteList.flatMap(membersAt).find((one) => one.postgres?.name === member) ?? {};
    const writer = postgres?.region ?? "";
    if (!this.network.both(region, writer)) return "the writer cannot be reached";
    if (!gate?.admits()) return "the writer's gate is closed";
    return postgres?.isPrimary && postgres.process.running && !postgres.disk.frozen
      ? ""
      : "the writer does not write";
  }

  // ---------------------------------------------------------------- observers

  onTransition(
    agent: Agent,
    before: AgentState,
    event: AgentEvent,
    after: AgentState,
    commands: readonly Command[],
  ): void {
    const { kernel } = this;
    kernel.mix(commands.length);
    for (const command of commands) {
      kernel.mix(command.kind.charCodeAt(0) * 31 + command.kind.length);
      if ("id" in command) kernel.mix(command.id);
    }
    this.coverage?.take(before, event, after, commands);
    this.oracle.onTransition(agent, before, after);
  }

  onPromised(): void {
    this.oracle.onPromised();
    for (const { oracle } of this.furtherStores) oracle.onPromised();
  }

  onGateOrdered(): void {
    for (const { oracle } of [this, ...this.furtherStores]) oracle.onGateOrdered();
  }

  /** RIVAL-1. */
  onDuplicateAgent({ region }: Agent): void {
    if (this.copied.has(region)) this.kernel.hit("an agent found a copy of itself");
    else
      this.kernel.violate(
        "RIVAL-1",
        `the agent of ${region} mistakes its own previous process for a duplicate agent`,
      );
  }

  onAcknowledged(site: RegionParts, timeline: Timeline, position: number, releasedAt: Micros): void {
    this.kernel.mix(position);
    this.oracle.onAcknowledged(site, timeline, position, releasedAt);
  }

  onMoved(previous: Write, current: Write): void {
    this.oracle.onMoved(previous, current);
  }

  #onPromoted(member: Postgres, epoch: number): void {
    this.oracle.onPromoted(member, epoch);
    this.#emitMoment("promoted");
  }

  #onStored(key: string, before: Stored | undefined, after: Stored): void {
    const further = this.furtherStores.find(
      ({ dataStore: { name } }) =>
        key === recordKeys.lease(name) ||
        (after.record && "dataStore" in after.record && after.record.dataStore === name),
    );
    (further ?? this).oracle.onStored(key, before, after);
    if (key !== recordKeys.lease(this.storeName)) return;
    const previous = before?.record as
      | { readonly phase?: string; readonly epoch?: number }
      | null
      | undefined;
    const current = after.record as { readonly phase: string; readonly epoch: number } | null;
    if (current && (previous?.phase !== current.phase || previous.epoch !== current.epoch))
      this.#emitMoment(current.phase);
  }

  #emitMoment(moment: string): void {
    for (const action of this.onMoment) action(moment);
  }

  /** An operator's request, as the API would write it. */
  request(record: SharedRecord & { readonly id: string }): void {
    this.store.put(recordKeys.request(record.id), record);
  }

  run(end: Micros): void {
    this.kernel.run(end);
  }
}

/** FNV-1a with a finish, computed twice: a pure digest, which is enough because nothing forges tables here. */
export function textDigest(text: string): string {
  let low = 0x811c9dc5;
  let high = 0xcbf29ce4;
  for (let index = 0; index < text.length; index++) {
    const code = text.charCodeAt(index);
    low = Math.imul(low ^ code, 0x01000193);
    high = Math.imul(high ^ code, 0x85ebca6b) ^ (low >>> 13);
  }
  return (low >>> 0).toString(16).padStart(8, "0") + (high >>> 0).toString(16).padStart(8, "0");
}
