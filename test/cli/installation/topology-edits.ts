/** An operator's edits to the topology that `holdfast init` wrote. */
import { join } from "node:path";
import { parseAllDocuments, stringify } from "yaml";
import type { Machines } from "./machines.ts";

interface Site {
  readonly machines: Machines;
  readonly stateDir: (machine: string) => string;
}

interface Entry {
  readonly name: string;
  readonly [field: string]: unknown;
}

interface Document {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec: { hosts?: Entry[]; members?: Entry[]; [field: string]: unknown };
}

export class TopologyEdits {
  readonly #site: Site;
  #documents: Document[];

  constructor(site: Site, text: string) {
    this.#site = site;
    this.#documents = parseAllDocuments(text).map((one) => one.toJS());
  }

  addAgent(region: string, host: string): this {
    const spec = this.#spec("Region", region);
    spec.hosts ??= [{ name: region, zone: region, agent: spec.agent }];
    spec.agent = undefined;
    spec.hosts.push({ name: host, zone: host, agent: `${this.#site.machines.address(host)}:7400` });
    return this;
  }

  /** With a member and an edge, in a zone of its own. */
  addHost(region: string, host: string): this {
    const at = (port: number) => `${this.#site.machines.address(host)}:${port}`;
    const directory = (name: string) => join(this.#site.stateDir(host), name);
    this.addAgent(region, host);
    const member = { name: `pg-${host}`, region, host, address: at(7434), gate: at(7433) };
    this.#spec("DataStore").members?.push({ ...member, dataDir: directory("pg") });
    this.#documents.push({
      apiVersion: "holdfast/v1",
      kind: "Edge",
      metadata: { name: `edge-${host}` },
      spec: { region, host, tcp: { "shop-db": at(7432) }, admin: at(7401), stateDir: directory("edge") },
    });
    return this;
  }

  removeHost(region: string, host: string): this {
    const [spec, store] = [this.#spec("Region", region), this.#spec("DataStore")];
    spec.hosts = (spec.hosts ?? []).filter(({ name }) => name !== host);
    store.members = (store.members ?? []).filter(({ name }) => name !== `pg-${host}`);
    this.#documents = this.#documents.filter(({ metadata }) => metadata.name !== `edge-${host}`);
    return this;
  }

  etcdOn(...hosts: readonly string[]): this {
    const endpoints = hosts.map((host) => `https://${this.#site.machines.address(host)}:2379`);
    return this.set("Topology", { store: { etcd: { endpoints } } });
  }

  /** undefined removes a field. */
  add(kind: string, name: string, spec: Document["spec"]): this {
    this.#documents.push({ apiVersion: "holdfast/v1", kind, metadata: { name }, spec });
    return this;
  }

  set(kind: "Topology" | "DataStore" | "Service", fields: object): this {
    Object.assign(this.#spec(kind), fields);
    return this;
  }

  get text(): string {
    return this.#documents.map((one) => stringify(one)).join("---\n");
  }

  #spec(kind: string, name?: string): Document["spec"] {
    const found = this.#documents.find((one) => one.kind === kind && (!name || one.metadata.name === name));
    if (found === undefined) throw new Error(`the topology has no ${kind} ${name ?? ""}`);
    return found.spec;
  }
}
