/**
 * Finds valid fields that cannot work, or probably not as intended. `holdfast validate` refuses the former and warns of the latter. An agent
 * still accepts such a file, since an upgrade must not stop a running service.
 */

import { compileServiceFinder } from "../../traffic/service.ts";
import type { Path } from "../decoding/read.ts";
import { quote } from "../decoding/scalar.ts";
import { formatAddress, parseOrigin } from "../decoding/units.ts";
import type { Draft, Drafts, DraftWarning } from "../draft.ts";
import { lacksAgent } from "../draft.ts";
import { assembleRoute, routedHost } from "../fields/routes.ts";
import { addressesIn, findAddressCollisions } from "../validation/listeners.ts";
import { certificateWarnings } from "./certificates.ts";
import { hostNameProblem } from "./hosts.ts";
import { pathWarnings } from "./paths.ts";
import { postgresWarnings } from "./postgres.ts";
import { reachabilityWarnings } from "./reachability.ts";
import { tcpRouteWarnings } from "./tcp-routes.ts";

export function findWarnings(drafts: Drafts): readonly DraftWarning[] {
  const checkJourneys = journeysCheck(drafts);
  return once([
    ...pathWarnings(drafts),
    ...postgresWarnings(drafts),
    ...reachabilityWarnings(drafts),
    ...hostsThatAreNone(drafts),
    ...findAddressCollisions(drafts).likely.map(
      (likely): DraftWarning => ({ ...likely, severity: "warning", cause: likely.message }),
    ),
    ...endpointsOfEtcd(drafts),
    ...drafts.Service.flatMap((draft) => [
      ...limitsOnPaths(draft),
      ...weights(draft),
      ...availability(draft),
      ...checkJourneys(draft),
    ]),
    ...drafts.DataStore.flatMap(members),
    ...drafts.DataStore.flatMap(tcpRouteWarnings),
    ...drafts.DnsZone.flatMap(wholeNames),
    ...gatesThatNobodyOpens(drafts),
    ...idleRegions(drafts),
    ...drafts.Edge.flatMap(trustInEverybody),
    ...certificateWarnings(drafts),
    ...withoutEffect(drafts),
  ]);
}

/** Keeps the first warning of each cause, with the lines of the others. */
function once(all: readonly DraftWarning[]): readonly DraftWarning[] {
  const byCause = new Map<string, [DraftWarning, ...DraftWarning[]]>();
  for (const doubt of all) {
    const known = byCause.get(doubt.cause);
    if (known) known.push(doubt);
    else byCause.set(doubt.cause, [doubt]);
  }
  return [...byCause.values()].map(([first, ...others]) => {
    const lineOf = ({ draft, path }: DraftWarning) => draft.at(path).line;
    const lines = [...new Set(others.map(lineOf))].filter((line) => line !== lineOf(first));
    const shown = lines.slice(0, 10).join(", ") + (lines.length > 10 ? ` and ${lines.length - 10} more` : "");
    return lines.length === 0 ? first : { ...first, hint: `${first.hint}; also in line ${shown}` };
  });
}

/** `www.shop.example` in `shop.example`: the domain would be there twice, as after a forgotten dot in a zone file. */
function wholeNames(draft: Draft<"DnsZone">): readonly DraftWarning[] {
  const { domain, names, aliases } = draft.spec;
  if (domain === undefined) return [];
  return (["names", "aliases"] as const).flatMap((field) =>
    Object.keys((field === "names" ? names : aliases) ?? {})
      .filter((label) => label === domain || label.endsWith(`.${domain}`))
      .map((label): DraftWarning => {
        const short = label === domain ? "@" : label.slice(0, -domain.length - 1);
        const message = `${quote(label)} means ${label}.${domain}: names are below the domain`;
        const path = ["spec", field, label];
        return { severity: "warning", cause: message, draft, path, message, hint: `write ${quote(short)}` };
      }),
  );
}

/** Edges compare whole segments of the decoded path, without the query. */
function limitsOnPaths(draft: Draft<"Service">): readonly DraftWarning[] {
  return (draft.spec.sovereignty?.requests?.limits ?? []).flatMap((limit, index): readonly DraftWarning[] => {
    if (limit?.when?.kind !== "path" || limit.when.prefix === undefined) return [];
    const { prefix } = limit.when;
    const sign = /[?#*;%\\]|\/\/|\/\.{1,2}(?=\/|$)/.exec(prefix)?.[0];
    if (sign === undefined) return [];
    const path = ["spec", "sovereignty", "requests", "limits", index, "when", "path", "prefix"];
    const plain = prefix.slice(0, prefix.indexOf(sign)).replace(/(?<=.)\/[^/]*$/, sign === "*" ? "" : "$&");
    const message = `no path starts with ${quote(prefix)}, so this limit has no effect`;
    const because = {
      "*": "a prefix already includes everything below it, and * is an ordinary character",
      "?": "the comparison ignores the query of a URL",
      "#": "browsers do not send the part after #",
    }[sign];
    const hint = `${because ?? "paths are compared after decoding escapes and resolving dot segments"}: write ${plain === "" ? "/" : plain}`;
    return [{ severity: "error", cause: `prefix ${draft.name} ${index}`, draft, path, message, hint }];
  });
}

/** Edges refuse every table in which a service has no target. */
function weights(draft: Draft<"Service">): readonly DraftWarning[] {
  const endpoints = draft.spec.endpoints ?? [];
  if (endpoints.length === 0 || endpoints.some((endpoint) => endpoint?.weight !== 0)) return [];
  const message = `every endpoint of ${quote(draft.name ?? "this service")} has weight 0, so none would serve it`;
  const hint = "give at least one endpoint a weight above 0";
  const path = ["spec", "endpoints", 0, "weight"];
  return [{ severity: "error", cause: `weights ${draft.name}`, draft, path, message, hint }];
}

function availability(draft: Draft<"Service">): readonly DraftWarning[] {
  const share = draft.spec.objectives?.availability;
  if (share === 1) {
    const message = "an availability of 100% leaves no budget for errors, so there are no alerts on it";
    const path = ["spec", "objectives", "availability"];
    const hint = "write an achievable objective, such as 99.99%";
    return [{ severity: "warning", cause: `availability ${draft.name}`, draft, path, message, hint }];
  }
  if (share === undefined || 0.5 <= share) return [];
  const percent = (value: number) => `${Number((value * 100).toPrecision(12))}%`;
  const path = ["spec", "objectives", "availability"];
  const message = `an availability of ${percent(share)} allows most requests to fail`;
  // 0.9999% is a share and per cent at once.
  const hint =
    0.005 <= share && share <= 0.01 ? `write ${percent(share * 100)}` : "write it as 99.9%, or as 0.999";
  const severity = share < 0.01 ? "error" : "warning";
  return [{ severity, cause: `availability ${draft.name}`, draft, path, message, hint }];
}

/** Returns the check of one service. All share the table of routes, which takes long to compile for hundreds of services. */
function journeysCheck(drafts: Drafts): (draft: Draft<"Service">) => readonly DraftWarning[] {
  const services = drafts.Service.map(({ name = "", spec }) => ({
    name,
    routes: spec.routes?.map((route) =>
      assembleRoute({ host: route?.host ?? null, path: route?.path ?? "/" }),
    ),
  }));
  const findService = compileServiceFinder(services);
  const routesByName = new Map(services.map(({ name, routes }) => [name, routes]));
  return (draft) => journeys(draft, routesByName.get(draft.name ?? ""), findService);
}

function journeys(
  draft: Draft<"Service">,
  routes: readonly ReturnType<typeof assembleRoute>[] | undefined,
  findService: ReturnType<typeof compileServiceFinder>,
): readonly DraftWarning[] {
  const found: DraftWarning[] = [];
  for (const [index, journey] of (draft.spec.journeys ?? []).entries()) {
    for (const [at, step] of (journey?.steps ?? []).entries()) {
      const path = (field: string): Path => ["spec", "journeys", index, "steps", at, field];
      const add = (field: string, message: string, hint: string) =>
        found.push({
          severity: "warning",
          cause: `${field} ${draft.name}`,
          draft,
          path: path(field),
          message,
          hint,
        });
      if (step?.expectStatus !== undefined && step.expectStatus < 200)
        add(
          "expectStatus",
          `a final HTTP response never has status ${step.expectStatus}`,
          "expect 200 or above",
        );
      if (step?.path === undefined || draft.name === undefined) continue;
      const host = Object.entries(step.headers ?? {}).find(([name]) => name.toLowerCase() === "host")?.[1];
      if (findService(host ?? routedHost(step.path, routes) ?? "", step.path) === draft.name) continue;
      add(
        "path",
        `edges cannot tell that ${step.path} belongs to ${quote(draft.name)}, because ${routes ? "none of its routes selects it" : "there are several services"}: this synthetic check would fail`,
        routes
          ? "use a path and a Host header that one of its routes matches"
          : `start the path with /${draft.name}, or add a Host header that starts with ${draft.name}.`,
      );
    }
  }
  return found;
}

function members(draft: Draft<"DataStore">): readonly DraftWarning[] {
  const found: DraftWarning[] = [];
  const all = draft.spec.members ?? [];
  if (all.length > 0 && all.every((member) => member?.promotable === false)) {
    const message = `no member of ${quote(draft.name ?? "this data store")} may become primary, so it can never start`;
    const path = ["spec", "members", 0, "promotable"];
    const hint = "remove promotable: false from at least one member";
    found.push({ severity: "error", cause: `promotable ${draft.name}`, draft, path, message, hint });
  }
  const wanted =
    draft.spec.replication?.kind === "synchronous" ? draft.spec.replication.acknowledgements : undefined;
  const others = all.length - (draft.spec.walCopy ? 0 : 1);
  if (wanted !== undefined && all.length > 1 && others < wanted) {
    const path = ["spec", "replication", "synchronous", "acknowledgements"];
    const message = `commits would wait for ${wanted} standbys, but there are only ${others}`;
    const hint = `write ${Math.max(1, others - 1)}, or add members`;
    found.push({ severity: "warning", cause: `acknowledgements ${draft.name}`, draft, path, message, hint });
  }
  if (draft.spec.replication?.kind === "asynchronous" && draft.spec.replication.strict === null) {
    const path = ["spec", "replication", "asynchronous"];
    const message = "without strict, writes wait whenever every standby in another region is lost or lags";
    const hint = 'add "strict: false" to keep writing, or "strict: true" to keep this behaviour';
    found.push({ severity: "warning", cause: `strict ${draft.name}`, draft, path, message, hint });
  }
  const rate = draft.spec.seeding?.megabytesPerSecondMax ?? 0;
  if (0 < rate && rate < 0.04) {
    const path = ["spec", "seeding", "megabytesPerSecondMax"];
    const message = `PostgreSQL cannot copy slower than 0.04 megabytes per second; ${rate} is too low`;
    const hint = "use 0.04 or more, or 0 for no limit";
    found.push({ severity: "error", cause: `seeding ${draft.name}`, draft, path, message, hint });
  }
  return found;
}

function hostsThatAreNone(drafts: Drafts): readonly DraftWarning[] {
  const endpoints = drafts.Topology.flatMap((draft) => {
    const { store } = draft.spec;
    return store?.kind !== "etcd"
      ? []
      : (store.endpoints ?? []).flatMap((url, at) => {
          const address = url === undefined ? null : parseOrigin(url);
          return address ? [{ draft, path: ["spec", "store", "etcd", "endpoints", at], address }] : [];
        });
  });
  const servers = drafts.DnsZone.flatMap((draft) =>
    (["secondaries", "updates"] as const).flatMap((field) =>
      (draft.spec[field] ?? []).flatMap((server, at) => {
        const { host, port } = server?.address ?? {};
        const path = ["spec", field, at, "address"];
        return host === undefined || port === undefined ? [] : [{ draft, path, address: { host, port } }];
      }),
    ),
  );
  return [...addressesIn(drafts), ...endpoints, ...servers].flatMap(
    ({ draft, path, address }): readonly DraftWarning[] => {
      const trouble = hostNameProblem(address.host);
      if (trouble === null) return [];
      const { message, instead } = trouble;
      const hint =
        instead === null
          ? "write its IP address or host name"
          : `write ${formatAddress({ ...address, host: instead })}`;
      return [{ severity: "error", cause: message, draft, path, message, hint }];
    },
  );
}

/** The gate of a member is opened by the edge of its region. */
function gatesThatNobodyOpens(drafts: Drafts): readonly DraftWarning[] {
  const withEdge = new Set(drafts.Edge.map(({ spec }) => spec.region));
  return drafts.DataStore.flatMap((draft) =>
    (draft.spec.members ?? []).flatMap((member, at): readonly DraftWarning[] => {
      if (member?.region === undefined || withEdge.has(member.region)) return [];
      const path = ["spec", "members", at, "gate"];
      const message = `region ${quote(member.region)} has no edge to run this gate, so SQL clients can connect only from the member's own host`;
      return [
        { severity: "warning", cause: "gate", draft, path, message, hint: "add an Edge in this region" },
      ];
    }),
  );
}

function endpointsOfEtcd(drafts: Drafts): readonly DraftWarning[] {
  const found: DraftWarning[] = [];
  for (const draft of drafts.Topology) {
    const { store } = draft.spec;
    if (store?.kind !== "etcd") continue;
    const seen = new Map<string, number>();
    for (const [index, url] of (store.endpoints ?? []).entries()) {
      const address = url === undefined ? null : parseOrigin(url);
      if (!url || !address) continue;
      const path = ["spec", "store", "etcd", "endpoints", index];
      const add = (cause: string, message: string, hint: string) =>
        found.push({ severity: "warning", cause, draft, path, message, hint });
      const key = `${address.host.toLowerCase()} ${address.port}`;
      if (seen.has(key))
        add(
          "etcd twice",
          `${url} is named more than once`,
          "list each etcd member once: a single member survives no failure",
        );
      seen.set(key, index);
      if (address.port === 2380)
        add(
          "etcd 2380",
          "port 2380 is for traffic between etcd members",
          "use the client port, which is 2379 by default",
        );
      if (!/:\d+$/.test(url))
        add(
          "etcd port",
          `${url} means port ${address.port}`,
          `add the port; the default of etcd is 2379: ${url}:2379`,
        );
    }
  }
  return found;
}

function idleRegions(drafts: Drafts): readonly DraftWarning[] {
  const used = new Set([
    ...[...drafts.DataStore, ...drafts.ExternalDataStore].flatMap(({ spec }) =>
      (spec.members ?? []).map((member) => member?.region),
    ),
    ...drafts.Service.flatMap(({ spec }) => (spec.endpoints ?? []).map((endpoint) => endpoint?.region)),
    ...[...drafts.Edge, ...drafts.Router].map(({ spec }) => spec.region),
    ...drafts.Region.flatMap(({ name, spec }) => (spec.standby?.mode === "archive" ? [name] : [])),
  ]);
  // A new file may have only regions so far.
  if (used.size === 0) return [];
  return drafts.Region.filter(({ name, spec }) => spec.role !== "witness" && !used.has(name)).map(
    (draft) => ({
      severity: "warning",
      cause: lacksAgent(draft.spec) ? "useless region" : "idle region",
      draft,
      path: ["metadata", "name"],
      message: `${quote(draft.name ?? "this region")} has no member, no endpoint and no edge: it ${lacksAgent(draft.spec) ? "does nothing" : "only votes"}`,
      hint: lacksAgent(draft.spec)
        ? "add a member, an endpoint or an edge there, or remove the region"
        : "set role: witness, or add what runs there",
    }),
  );
}

/** Limits by network and logs follow the address that a trusted proxy names. */
function trustInEverybody(draft: Draft<"Edge">): readonly DraftWarning[] {
  return (draft.spec.trustedProxies ?? []).flatMap((network, at): readonly DraftWarning[] => {
    if (!network?.endsWith("/0")) return [];
    return [
      {
        severity: "warning",
        cause: "trusted by all",
        draft,
        path: ["spec", "trustedProxies", at],
        message: `with ${network} every client may claim to have any address`,
        hint: "name the networks of your balancers only",
      },
    ];
  });
}

/** Warns of fields without any effect yet, since their author relies on them. */
function withoutEffect(drafts: Drafts): readonly DraftWarning[] {
  const found: DraftWarning[] = [];
  const add = (draft: DraftWarning["draft"], path: Path, hint: string, when = "yet") => {
    const field = path
      .filter((step) => typeof step === "string")
      .slice(1)
      .join(".");
    found.push({
      severity: "warning",
      cause: `unused ${field}`,
      draft,
      path,
      message: `${field} has no effect ${when}`,
      hint,
    });
  };
  for (const draft of drafts.Topology) {
    const { mode, stableFor, perDayMax } = draft.spec.failback ?? {};
    const { mode: policy } = draft.spec;
    const hint = 'an operator moves the primary back, with "holdfast failback"';
    const when = "with failback.mode: manual";
    if (mode === "auto" && policy !== undefined && policy !== "auto")
      add(draft, ["spec", "failback", "mode"], hint, `in mode ${policy}`);
    else if (mode === "manual" && stableFor !== undefined && stableFor !== 600_000)
      add(draft, ["spec", "failback", "stableFor"], hint, when);
    else if (mode === "manual" && perDayMax !== undefined && perDayMax !== 1)
      add(draft, ["spec", "failback", "perDayMax"], hint, when);
    if (draft.spec.rehearse && policy !== undefined && policy !== "auto")
      add(draft, ["spec", "rehearse"], 'an operator runs "holdfast plan run rehearse"', `in mode ${policy}`);
  }
  for (const draft of drafts.Service) {
    const { rules, levels } = draft.spec;
    if (rules?.ttl !== undefined && rules.ttl !== 5000)
      add(draft, ["spec", "rules", "ttl"], "Holdfast serves no DNS in this topology");
    const isWritten = levels?.page || (levels?.flags && Object.keys(levels.flags).length > 0);
    if (isWritten && levels?.steps?.length === 0)
      add(
        draft,
        ["spec", "levels"],
        "levels.flags and levels.page need a degradation level: add one under steps",
      );
  }
  const canFailOver =
    drafts.ExternalDataStore.length > 0 ||
    drafts.DataStore.some(({ spec }) => {
      const promotable = (spec.members ?? []).filter((member) => member?.promotable !== false);
      return 1 < new Set(promotable.map((member) => member?.region)).size;
    });
  for (const draft of drafts.Plan)
    if (draft.spec.afterFailover && !canFailOver)
      add(
        draft,
        ["spec", "afterFailover"],
        "declare a database that Holdfast does not run as an ExternalDataStore",
        "without a data store whose primary can move to another region",
      );
  for (const draft of drafts.Edge)
    if (draft.spec.cache && drafts.Service.every(({ spec }) => spec.rules?.staleMax === 0))
      add(draft, ["spec", "cache"], "no service caches responses: set rules.staleMax of a service above 0");
  return found;
}
