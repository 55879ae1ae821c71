/** Which services call which. Placement, holds, retry limits and blame are all derived from this graph, which has no cycles. */
import type { ServiceName, StoreName } from "../id.ts";

export interface ServiceCall {
  readonly service: ServiceName;
  /** The caller serves its users without this callee. */
  readonly isOptional?: boolean | undefined;
}

export interface GraphNode {
  readonly name: ServiceName;
  readonly dataStores?: readonly StoreName[] | undefined;
  readonly calls?: readonly ServiceCall[] | undefined;
}

/** What edges need to know of a service's place in the graph. */
export interface GraphRoute {
  /** The data stores of its required callees, direct or not. */
  readonly requiredStores: readonly StoreName[];
  /** The data stores that it reaches only through an optional call. */
  readonly optionalStores: readonly StoreName[];
  readonly optionalCallees: readonly ServiceName[];
  /** It has callers, and none of them requires it. */
  readonly isOptional: boolean;
  /** The number of services on the longest chain of calls through it. */
  readonly chainLength: number;
}

/** The most services that one request may pass through. */
export const chainLengthMax = 10;

const cache = new WeakMap<readonly GraphNode[], CallGraph>();

export function callGraphOf({ services }: { readonly services: readonly GraphNode[] }): CallGraph {
  const graph = cache.get(services) ?? new CallGraph(services);
  cache.set(services, graph);
  return graph;
}

export class CallGraph {
  readonly #nodes: ReadonlyMap<ServiceName, GraphNode>;
  /** Callee -> its incoming calls, in which `service` is the caller. */
  readonly #callers = new Map<ServiceName, ServiceCall[]>();
  #storeGroups: readonly (readonly StoreName[])[] | null = null;

  constructor(services: readonly GraphNode[]) {
    this.#nodes = new Map(services.map((service) => [service.name, service]));
    for (const { name, calls = [] } of services)
      for (const call of calls) {
        const callers = this.#callers.get(call.service) ?? [];
        callers.push({ ...call, service: name });
        this.#callers.set(call.service, callers);
      }
  }

  /** Whether the service calls another, or is called. */
  has(name: ServiceName): boolean {
    return 0 < this.#callsOf(name).length || this.#callers.has(name);
  }

  /** The services that `name` cannot work without, direct or not. A callee precedes its callers. */
  readonly requiredBy: (name: ServiceName) => readonly ServiceName[] = memoized((name) =>
    distinct(
      this.#callsOf(name).flatMap(({ service, isOptional }) =>
        isOptional ? [] : [...this.requiredBy(service), service],
      ),
    ),
  );

  /** Like `requiredBy`, with the optional callees. */
  readonly calledBy: (name: ServiceName) => readonly ServiceName[] = memoized((name) =>
    distinct(this.#callsOf(name).flatMap(({ service }) => [...this.calledBy(service), service])),
  );

  /** The service's own data stores, and those of the services that it requires. */
  readonly storesNeededBy = memoized((name) => this.#storesOf([name, ...this.requiredBy(name)]));

  /** The number of calls on the longest chain that ends at the service. */
  readonly depthOf: (name: ServiceName) => number = memoized((name) =>
    Math.max(0, ...(this.#callers.get(name) ?? []).map(({ service }) => 1 + this.depthOf(service))),
  );

  readonly #heightOf: (name: ServiceName) => number = memoized((name) =>
    Math.max(0, ...this.#callsOf(name).map(({ service }) => 1 + this.#heightOf(service))),
  );

  /** Undefined for a service outside the graph. */
  readonly routeOf = memoized((name): GraphRoute | undefined => {
    if (!this.has(name)) return undefined;
    const needed = new Set(this.storesNeededBy(name));
    return {
      requiredStores: this.#storesOf(this.requiredBy(name)),
      optionalStores: this.#storesOf(this.calledBy(name)).filter((store) => !needed.has(store)),
      optionalCallees: this.#callsOf(name).flatMap(({ service, isOptional }) => (isOptional ? service : [])),
      isOptional: this.#callers.get(name)?.every(({ isOptional }) => isOptional) ?? false,
      chainLength: this.depthOf(name) + 1 + this.#heightOf(name),
    };
  });

  /** The sets of two or more data stores that required calls connect, each sorted by name. */
  get storeGroups(): readonly (readonly StoreName[])[] {
    if (this.#storeGroups !== null) return this.#storeGroups;
    const groupOf = new Map<StoreName, readonly StoreName[]>();
    for (const name of this.#nodes.keys()) {
      if (this.#storesOf(this.requiredBy(name)).length === 0) continue;
      const joined = distinct(this.storesNeededBy(name).map((store) => groupOf.get(store) ?? [store])).flat();
      for (const store of joined) groupOf.set(store, joined);
    }
    this.#storeGroups = distinct([...groupOf.values()])
      .filter(({ length }) => 1 < length)
      .map((group) => group.toSorted());
    return this.#storeGroups;
  }

  #callsOf(name: ServiceName): readonly ServiceCall[] {
    return this.#nodes.get(name)?.calls ?? [];
  }

  #storesOf(names: readonly ServiceName[]): readonly StoreName[] {
    return distinct(names.flatMap((name) => this.#nodes.get(name)?.dataStores ?? []));
  }
}

function distinct<T>(all: readonly T[]): readonly T[] {
  return [...new Set(all)];
}

function memoized<T>(compute: (name: ServiceName) => T): (name: ServiceName) => T {
  const results = new Map<ServiceName, T>();
  return (name) => {
    if (!results.has(name)) results.set(name, compute(name));
    return results.get(name) as T;
  };
}
