/** Validates the calls between services, and what is internal. */
import { chainLengthMax } from "../../model/traffic/call-graph.ts";
import { parseNetwork } from "../../model/traffic/network.ts";
import { hasPrefix, hasPublicPart } from "../../model/traffic/routes.ts";
import { quote } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";
import { assembleRoute } from "../fields/routes.ts";

type ServiceDraft = Draft<"Service">;

export function callViolations(drafts: Drafts): readonly Violation[] {
  return [
    ...networkViolations(drafts),
    ...chainViolations(drafts.Service),
    ...drafts.Service.flatMap((draft) => [
      ...repeatedCalls(draft),
      ...exposedRoutes(draft),
      ...ambiguousClasses(draft),
    ]),
    ...publishedNames(drafts),
  ];
}

function networkViolations({ Topology: [topology], Service }: Drafts): readonly Violation[] {
  if (!topology) return [];
  const { internalNetworks } = topology.spec;
  const dependent = Service.find(({ spec }) => spec.internal || spec.calls);
  if (internalNetworks === null && dependent) {
    const field = dependent.spec.internal ? "internal" : "calls";
    const message = `${field} needs internalNetworks, by which edges tell services from users`;
    const hint =
      'add the networks of your services to the Topology, such as "internalNetworks: [10.1.4.0/24]"';
    const related = { draft: topology, path: ["kind"], label: "no spec.internalNetworks" };
    return [{ draft: dependent, path: ["spec", field], message, hint, related }];
  }
  return (internalNetworks ?? []).flatMap((network, index) => {
    if (network === undefined) return [];
    const location = { draft: topology, path: ["spec", "internalNetworks", index] };
    const hint = "write the network of your services, such as 10.1.4.0/24 or fd00:1::/64";
    if (!parseNetwork(network)) return { ...location, message: `${quote(network)} is not a network`, hint };
    return /\/0+$/.test(network)
      ? { ...location, message: `with ${network} every client is internal`, hint }
      : [];
  });
}

/** Reports each call that closes a cycle, or makes a chain too long. */
function chainViolations(services: readonly ServiceDraft[]): readonly Violation[] {
  const byName = new Map(services.map((draft) => [draft.name, draft]));
  const longestFrom = new Map<ServiceDraft, readonly ServiceDraft[]>();
  const found: Violation[] = [];
  const describe = (chain: readonly ServiceDraft[]) => chain.map(({ name }) => name).join(" -> ");
  const visit = (draft: ServiceDraft, callers: readonly ServiceDraft[]): readonly ServiceDraft[] => {
    const known = longestFrom.get(draft);
    if (known) return known;
    const chain = [...callers, draft];
    let longest: readonly ServiceDraft[] = [];
    for (const [index, call] of (draft.spec.calls ?? []).entries()) {
      const callee = call?.service === undefined ? undefined : byName.get(call.service);
      if (!callee) continue;
      const location = { draft, path: ["spec", "calls", index, "service"] };
      if (chain.includes(callee)) {
        const message = `the calls form a cycle: ${describe([...chain.slice(chain.indexOf(callee)), callee])}`;
        found.push({
          ...location,
          message,
          hint: "remove one of them; edges also forward calls that are not declared",
        });
        continue;
      }
      const below = chain.length < chainLengthMax ? visit(callee, chain) : [callee];
      if (chainLengthMax < chain.length + below.length) {
        const message = `a request would pass through more than ${chainLengthMax} services: ${describe([...chain, ...below])}`;
        found.push({
          ...location,
          message,
          hint: "shorten the chain, because edges would take it for a loop",
        });
      } else if (longest.length < below.length) longest = below;
    }
    longestFrom.set(draft, [draft, ...longest]);
    return [draft, ...longest];
  };
  for (const draft of services) visit(draft, []);
  return found;
}

function repeatedCalls(draft: ServiceDraft): readonly Violation[] {
  const callees = (draft.spec.calls ?? []).map((call) => call?.service);
  return callees.flatMap((name, index) => {
    if (name === undefined || callees.indexOf(name) === index) return [];
    const hint = "list it once, as optional only if every call to it is";
    return {
      draft,
      path: ["spec", "calls", index, "service"],
      message: `${quote(name)} is listed twice`,
      hint,
    };
  });
}

/** A server may ignore the host, and read `/%61dmin` as `/admin`, so nothing below a public route can be kept internal. */
function exposedRoutes(draft: ServiceDraft): readonly Violation[] {
  const routes = routesOf(draft);
  return routes.flatMap(({ isPublic, prefix }, index) => {
    const path = ["spec", "routes", index];
    if (!draft.spec.internal) {
      if (typeof draft.spec.routes?.[index]?.public !== "boolean") return [];
      const message = "public has no effect, because all routes of this service are public";
      return { draft, path: [...path, "public"], message, hint: 'add "internal: true" to the service' };
    }
    const cover = routes.findIndex((other) => other.isPublic && hasPrefix(prefix, other.prefix));
    if (isPublic || cover < 0) return [];
    const related = { draft, path: ["spec", "routes", cover], label: "the public route" };
    const hint = "give the public routes longer paths, so that they list only what is public";
    return {
      draft,
      path,
      message: "a public route includes the paths of this internal route",
      hint,
      related,
    };
  });
}

function ambiguousClasses(draft: ServiceDraft): readonly Violation[] {
  return (draft.spec.classes ?? []).flatMap((one, index) => {
    if (!one?.writes || !one.readOnly) return [];
    const message = "a class cannot have both writes and readOnly";
    return { draft, path: ["spec", "classes", index, "writes"], message, hint: "remove one of them" };
  });
}

function publishedNames({ DnsZone, Service }: Drafts): readonly Violation[] {
  const internal = new Map(Service.filter(({ spec }) => spec.internal).map((draft) => [draft.name, draft]));
  return DnsZone.flatMap((draft) =>
    Object.entries(draft.spec.names ?? {}).flatMap(([label, entry]) => {
      const service = internal.get(entry?.service);
      if (!service || hasPublicPart({ isInternal: true, routes: routesOf(service) })) return [];
      return {
        draft,
        path: ["spec", "names", label],
        message: `${quote(service.name ?? "")} is internal, so it gets no public DNS name`,
        hint: 'remove the name, or give the service a route with "public: true"',
        related: { draft: service, path: ["spec", "internal"], label: "the service" },
      };
    }),
  );
}

function routesOf({ spec }: ServiceDraft) {
  return (spec.routes ?? []).map((route) => assembleRoute({ ...route, path: route?.path ?? "/" }));
}
