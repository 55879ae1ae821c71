/**
 * Reports addresses with two listeners. An address must be unique on its host, not in the file: the edges of several hosts may all use
 * `0.0.0.0:8080`.
 */

import type { Address } from "../../model/topology.ts";
import type { Path } from "../decoding/read.ts";
import type { PartiallyDecoded } from "../decoding/shape.ts";
import { formatAddress, hostKey, isAnyAddress, isLocal, parseOrigin } from "../decoding/units.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";
import { draftHosts } from "../draft.ts";
import { writtenHost } from "../fields/hosts.ts";
import type { KindName } from "../language.ts";
import { type Machine, type Machines, machinesOf } from "./machines.ts";

interface Listener {
  readonly draft: Draft<KindName>;
  readonly path: Path;
  readonly address: Address;
  readonly machine: Machine;
}

export interface Collisions {
  /** The same address twice. */
  readonly certain: readonly Violation[];
  /** `0.0.0.0` and an address that it includes. This works only in containers with separate addresses. */
  readonly likely: readonly Violation[];
}

export function findAddressCollisions(drafts: Drafts): Collisions {
  const machines = machinesOf(drafts);
  /** The listeners checked so far, by port. */
  const seen = new Map<number, Listener[]>();
  const collisions = { certain: [] as Violation[], likely: [] as Violation[] };
  const checkCollision = (later: Listener): boolean => {
    const earlier = seen.get(later.address.port) ?? [];
    const same = earlier.find((each) => isSameAddress(each, later, machines));
    const first = same ?? earlier.find((each) => overlapsByWildcard(each, later, machines));
    if (first) (same ? collisions.certain : collisions.likely).push(collisionViolation(later, first));
    return first !== undefined;
  };
  for (const listener of listenersOf(drafts, machines)) {
    const { port } = listener.address;
    if (!checkCollision(listener) && seen.get(port)?.push(listener) === undefined) seen.set(port, [listener]);
  }
  // Two services may share an ingress, but none may use a listener of Holdfast.
  for (const endpoint of [...endpointsOf(drafts, machines), ...routeTargetsOf(drafts, machines)])
    checkCollision(endpoint);
  return collisions;
}

function collisionViolation({ draft, path, address }: Listener, first: Listener): Violation {
  const label = `the address ${formatAddress(first.address)} is first used here`;
  const message = `the address ${formatAddress(address)} is used twice`;
  return { draft, path, message, hint: "each listener needs its own port", related: { ...first, label } };
}

/** Whether two listeners with the same port use the same address. */
function isSameAddress(a: Listener, b: Listener, machines: Machines): boolean {
  const host = hostKey(a.address.host);
  return host === hostKey(b.address.host) && (!isLocal(host) || machines.isSame(a.machine, b.machine));
}

function overlapsByWildcard(a: Listener, b: Listener, machines: Machines): boolean {
  return (
    (isAnyAddress(a.address.host) || isAnyAddress(b.address.host)) && machines.isSame(a.machine, b.machine)
  );
}

/** All addresses of the file, with their locations. */
export function addressesIn(drafts: Drafts): readonly Pick<Listener, "draft" | "path" | "address">[] {
  const machines = machinesOf(drafts);
  return [...listenersOf(drafts, machines), ...endpointsOf(drafts, machines)];
}

/** All addresses on which Holdfast or a database listens. */
function listenersOf(drafts: Drafts, machines: Machines): readonly Listener[] {
  const all: Listener[] = [];
  const add = (
    draft: Draft<KindName>,
    hostName: string | undefined,
    listeners: readonly AddressField[],
    otherHosts: readonly (string | undefined)[] = [],
  ) => {
    const machine = machines.of(hostName, [...listeners.map(([, address]) => address?.host), ...otherHosts]);
    for (const [path, address] of listeners) {
      const { host, port } = address ?? {};
      if (host !== undefined && port !== undefined)
        all.push({ draft, path, address: { host, port }, machine });
    }
  };
  for (const { draft, name, path, agent } of draftHosts(drafts.Region))
    add(draft, name, [[[...path, "agent"], agent]]);
  for (const draft of drafts.DataStore) {
    for (const [index, member] of (draft.spec.members ?? []).entries()) {
      const memberPath = ["spec", "members", index];
      add(draft, writtenHost(member), [
        [[...memberPath, "address"], member?.address],
        [[...memberPath, "gate"], member?.gate],
      ]);
    }
  }
  for (const draft of drafts.Edge) {
    const { http, admin, tcp, tcpReads, tls, dns } = draft.spec;
    add(draft, writtenHost(draft.spec), [
      [["spec", "http"], http],
      [["spec", "admin"], admin],
      ...Object.entries(tcp ?? {}).map(([store, address]): AddressField => [["spec", "tcp", store], address]),
      ...Object.entries(tcpReads ?? {}).map(
        ([store, address]): AddressField => [["spec", "tcpReads", store], address],
      ),
      [["spec", "tls", "listen"], tls?.listen],
      [["spec", "dns", "listen"], dns?.listen],
      ...(dns?.also ?? []).map((address, index): AddressField => [["spec", "dns", "also", index], address]),
    ]);
  }
  const routes = [
    ...drafts.DataStore.flatMap((draft) =>
      (draft.spec.tcpRoutes ?? []).map((route, index) => ({
        draft,
        path: ["spec", "tcpRoutes", index],
        route,
      })),
    ),
    ...drafts.ExternalDataStore.map((draft) => ({ draft, path: ["spec"], route: draft.spec })),
  ];
  for (const { draft, path, route } of routes)
    for (const [name, address] of Object.entries(route?.listen ?? {})) {
      const edge = drafts.Edge.find((one) => one.name === name)?.spec;
      add(draft, writtenHost(edge), [[[...path, "listen", name], address]], [edge?.admin?.host]);
    }
  for (const draft of drafts.ExternalDataStore)
    for (const [index, member] of (draft.spec.members ?? []).entries())
      add(draft, member?.region, [[["spec", "members", index, "address"], member?.address]]);
  for (const draft of drafts.Router)
    add(draft, writtenHost(draft.spec), [[["spec", "plane", "haproxy", "http"], draft.spec.plane?.http]]);
  return all;
}

type AddressField = readonly [path: Path, address: PartiallyDecoded<Address> | null | undefined];

function endpointsOf(drafts: Drafts, machines: Machines): readonly Listener[] {
  return drafts.Service.flatMap((draft) =>
    (draft.spec.endpoints ?? []).flatMap((endpoint, index): readonly Listener[] => {
      const address = endpoint?.url === undefined ? null : parseOrigin(endpoint.url);
      if (address === null || endpoint?.discover || endpoint?.private) return [];
      const machine = machines.of(endpoint?.region, [address.host]);
      return [{ draft, path: ["spec", "endpoints", index, "url"], address, machine }];
    }),
  );
}

/** A target that is a listener of an edge would connect the route to itself. */
function routeTargetsOf(drafts: Drafts, machines: Machines): readonly Listener[] {
  return drafts.DataStore.flatMap((draft) =>
    (draft.spec.tcpRoutes ?? []).flatMap((route, index) => {
      const collisions: Listener[] = [];
      for (const field of ["targets", "memberTargets"] as const)
        for (const [key, target] of Object.entries(route?.[field] ?? {})) {
          const { host, port } = target ?? {};
          const owner =
            field === "targets" ? key : writtenHost(draft.spec.members?.find((one) => one?.name === key));
          // A member's target may repeat that of its region.
          const isRepeated =
            field === "memberTargets" &&
            collisions.some(({ address }) => address.host === host && address.port === port);
          if (host === undefined || port === undefined || owner === undefined || isRepeated) continue;
          const path = ["spec", "tcpRoutes", index, field, key];
          collisions.push({ draft, path, address: { host, port }, machine: machines.of(owner, [host]) });
        }
      return collisions;
    }),
  );
}
