/**
 * A data store beyond the first. It shares the hosts, agents, edges, network and control store of its world, and has its own members,
 * clients and oracle. Faults of a host or of the network reach it; those of a single member or guard concern the first data store.
 */
import { hostOf } from "../../core/model/hosts.ts";
import type { DataStore, Topology } from "../../core/model/topology.ts";
import { Client } from "../clients.ts";
import { Fencer } from "../fencer.ts";
import { Gate } from "../gate.ts";
import type { Network } from "../network.ts";
import { Operations } from "../operations.ts";
import { type ObservedWorld, Oracle } from "../oracle.ts";
import { type Cluster, Postgres } from "../postgres.ts";
import type { MemberParts, RegionParts } from "../region-parts.ts";

type SharedWorld = ObservedWorld & { readonly network: Network };

export class FurtherStore {
  readonly dataStore: DataStore;
  readonly oracle: Oracle;
  readonly #world: SharedWorld;
  readonly #cluster: Cluster;
  readonly #members = new Map<string, Postgres>();
  /** The hosts as this data store's oracle and clients see them. */
  readonly #sites: RegionParts[] = [];

  /** `first` is the cluster of the first data store, whose settings this one shares. */
  constructor(world: SharedWorld, dataStore: DataStore, first: Cluster) {
    this.dataStore = dataStore;
    this.#world = world;
    const { kernel, options, store, copied, injected } = world;
    const topology: Topology = { ...world.topology, dataStores: [dataStore] };
    const own = { topology, storeName: dataStore.name, members: this.#members, siteList: this.#sites };
    this.oracle = new Oracle({
      kernel,
      options,
      store,
      copied,
      injected,
      site: (name) => world.site(name),
      ...own,
    });
    this.#cluster = {
      ...first,
      members: this.#members,
      timelines: [],
      onPromoted: (member, epoch) => this.oracle.onPromoted(member, epoch),
      onFollowed: (member, upstream, epoch) => this.oracle.onFollowed(member, upstream, epoch),
      onStarted: ({ name }) => this.#siteOf(name)?.fencer?.seeStart(),
    };
  }

  /** Creates the member of this host, if it has one. */
  addMemberAt(site: RegionParts): readonly MemberParts[] {
    const { region, host, edge } = site;
    const member = this.dataStore.members.find((one) => hostOf(one) === region);
    if (!member) return [];
    const { kernel, options } = this.#world;
    const postgres = new Postgres(this.#cluster, member, false);
    const parts = {
      postgres,
      operations: new Operations(this.#cluster, postgres),
      gate: new Gate(kernel, host, options.ablation.gate),
      fencer: new Fencer(kernel, host, postgres, options.ablation.fencer, (epoch) =>
        this.#world.site(region).agent.dispatch({ kind: "fencer-fired", member: member.name, epoch }),
      ),
    };
    this.#members.set(member.name, postgres);
    this.#sites.push({
      ...parts,
      region,
      host,
      edge,
      get wokeAt() {
        return site.wokeAt;
      },
    });
    return [parts];
  }

  /** Starts a client that writes through the edge of its region. */
  startClient({ region, pooled }: Client, thinkMs: number): void {
    const { kernel, network, siteList } = this.#world;
    const { edge } = siteList.find((site) => site.region === region) ?? {};
    const environment: ConstructorParameters<typeof Client>[0] = {
      kernel,
      network,
      writerFor: () => {
        const route = edge?.process.running ? edge.table?.stores[this.dataStore.name] : undefined;
        return (route?.writer && !route.changing && this.#siteOf(route.writer.member)) || null;
      },
      onAcknowledged: (...write) => this.oracle.onAcknowledged(...write),
      onMoved: (previous, current) => this.oracle.onMoved(previous, current),
    };
    new Client(environment, region, pooled, thinkMs).begin();
  }

  #siteOf(member: string): RegionParts | undefined {
    return this.#sites.find(({ postgres }) => postgres?.name === member);
  }
}
