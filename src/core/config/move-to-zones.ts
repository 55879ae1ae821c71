/** The two edits of a topology's text that take it from the layout `synchronous` to the layout `zones`. Comments stay. */
import { Document, isSeq, parseAllDocuments } from "yaml";
import { hostOf, hostsIn } from "../model/hosts.ts";
import { invariant } from "../model/primitives/invariant.ts";
import type { DataStore, Host, Topology } from "../model/topology.ts";
import { formatAddress, isLocal, parseAddress, parseDuration } from "./decoding/units.ts";
import { type StarterHost, survivesZoneComment } from "./starter.ts";

const edgeListeners = ["tcp", "tcpReads", "http", "admin"];

/** Adds hosts to the region of `model`, each with members and an edge like those of `model`. */
export function withNeighbours(
  text: string,
  topology: Topology,
  model: Host,
  added: readonly StarterHost[],
): string {
  const documents = new Documents(text);
  const region = documents.named("Region", model.region);
  const append = (document: Document, field: string, item: object) => {
    const list = document.getIn(["spec", field]);
    if (isSeq(list)) list.add(document.createNode(item, { flow: true }));
  };
  if (!region.hasIn(["spec", "hosts"])) {
    region.deleteIn(["spec", "agent"]);
    region.setIn(["spec", "hosts"], region.createNode([]));
    for (const { name, agent } of hostsIn(topology, model.region))
      append(region, "hosts", { name, zone: "a", agent: formatAddress(agent) });
  }
  const edge = topology.edges.find((one) => hostOf(one) === model.name);
  for (const { name: host, zone, address } of added) {
    const placement = { region: model.region, host };
    const moved = (value: unknown) => withAddress(value, model.agent.host, address);
    const renamed = (name: string) =>
      name.endsWith(model.name) ? `${name.slice(0, -model.name.length)}${host}` : `${name}-${zone}`;
    append(region, "hosts", { name: host, zone, agent: moved(formatAddress(model.agent)) });
    for (const store of movableStores(topology)) {
      const member = store.members.find((one) => hostOf(one) === model.name);
      if (member)
        append(documents.named("DataStore", store.name), "members", {
          name: renamed(member.name),
          ...placement,
          address: moved(formatAddress(member.address)),
          gate: moved(formatAddress(member.gate)),
          dataDir: renamed(member.dataDir),
        });
    }
    if (!edge) continue;
    // Only the host of `model` may have its certificates, and serve its DNS zones.
    const {
      tls: _tls,
      dns: _dns,
      ...spec
    } = documents.named("Edge", edge.name).toJS().spec as Record<string, unknown>;
    for (const field of edgeListeners) if (field in spec) spec[field] = moved(spec[field]);
    if (edge.tcpTls) spec.tcpTls = { required: edge.tcpTls.required };
    documents.add("Edge", renamed(edge.name), { ...spec, ...placement, stateDir: renamed(edge.stateDir) });
  }
  return documents.toString();
}

/** Lets commits wait for another zone, and raises the RPO of each service that would miss its own. */
export function withZoneSurvival(text: string, topology: Topology, rpo: string): string {
  const documents = new Documents(text);
  const stores = movableStores(topology);
  for (const { name, acknowledgements, strict, walCopy, members } of stores) {
    const store = documents.named("DataStore", name);
    const synchronous = { acknowledgements, ...(strict && { strict }), survive: "zone", rpo };
    const replication = store.createNode({ synchronous: store.createNode(synchronous, { flow: true }) });
    replication.commentBefore = ` ${survivesZoneComment}`;
    store.setIn(["spec", "replication"], replication);
    if (walCopy && !members.some(({ region }) => region === walCopy.region))
      store.deleteIn(["spec", "walCopy"]);
  }
  for (const { name, dataStores, objectives } of topology.services) {
    const isAffected = stores.some((store) => dataStores.includes(store.name));
    if (isAffected && objectives.rpoMs < (parseDuration(rpo) ?? 0))
      documents.named("Service", name).setIn(["spec", "objectives", "rpo"], rpo);
  }
  return documents.toString();
}

/** The data stores whose commits wait for a standby. */
export function movableStores({ dataStores }: Topology): readonly DataStore[] {
  return dataStores.filter(({ replication, shared }) => replication === "synchronous" && !shared);
}

/** Replaces the host of every address in `value`, except in those that mean the same on each machine. */
function withAddress(value: unknown, from: string, to: string): unknown {
  if (typeof value === "object" && value !== null)
    return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, withAddress(one, from, to)]));
  const address = typeof value === "string" ? parseAddress(value) : null;
  if (address === null || (isLocal(address.host) && address.host !== from)) return value;
  return formatAddress({ host: to, port: address.port });
}

class Documents {
  readonly #all: Document[];

  constructor(text: string) {
    this.#all = [...parseAllDocuments(text)];
  }

  named(kind: string, name: string): Document {
    const found = this.#all.find(
      (one) => one.get("kind") === kind && String(one.getIn(["metadata", "name"])) === name,
    );
    invariant(found !== undefined, `the text of the topology has no ${kind} ${name}`);
    return found;
  }

  add(kind: string, name: string, spec: object): void {
    this.#all.push(new Document({ apiVersion: "holdfast/v1", kind, metadata: { name }, spec }));
  }

  toString(): string {
    return this.#all.map((one) => one.toString({ directives: true, lineWidth: 0 })).join("");
  }
}
