/**
 * The fixed configuration of one HAProxy: a slot for every target that a table may name, and the rules that read the map.
 *
 * A failover changes the states of slots and the entries of the map, and never this text. A reload takes 53 ms, resets
 * connections and can fail.
 */
import { isIP } from "node:net";
import type { EdgeName, RegionName, ServiceName } from "../../core/model/id.ts";
import type { Target } from "../../core/model/routing.ts";
import type { Address } from "../../core/model/topology.ts";
import { chainLengthMax } from "../../core/model/traffic/call-graph.ts";
import { healthTimeoutMs } from "../../core/model/traffic/health.ts";
import { type InstanceSource, serverNameOf } from "../../core/model/traffic/instances.ts";
import {
  type HttpRoute,
  parentSegment,
  type Routed,
  routesInOrder,
} from "../../core/model/traffic/routes.ts";
import { responseTimeoutOf } from "../../core/model/traffic/rules.ts";
import type { CheckRules } from "../../core/model/traffic/traffic.ts";
import { localHost } from "../../host/network/nat.ts";

export interface HaproxyLayout {
  /** Named in every response. */
  readonly name: EdgeName;
  /** The router's own region, whose servers come first. */
  readonly region: RegionName;
  readonly bind: Address;
  /** The directory for the runtime socket, the map and the server states. It must exist, and its path must not contain spaces. */
  readonly folder: string;
  readonly services: readonly ServiceLayout[];
  readonly internalNetworks?: readonly string[];
}

export interface ServiceLayout extends Routed {
  readonly checks?: Pick<CheckRules, "path" | "timeoutMs">;
  /** Every target that a table of this topology may name, each with its own slot. */
  readonly targets: readonly Target[];
  /** The timeouts for an unresponsive server and for the start of a response. */
  readonly tryTimeoutMs: number;
  readonly answerTimeoutMs?: number;
}

export interface Slot {
  readonly backend: string;
  readonly server: string;
  readonly target: Target;
  /** Omitted if `target` has a single instance. */
  readonly source?: InstanceSource;
}

/** Slots for the instances of one DNS name. */
const discoveredMax = 64;
/** The number of map entries ("lots") from which a request picks one at random to select its instance. */
export const drawsMax = 256;

export const socketPathOf = (layout: HaproxyLayout): string => `${layout.folder}/haproxy.sock`;
export const mapPathOf = (layout: HaproxyLayout): string => `${layout.folder}/holdfast.map`;
export const statePathOf = (layout: HaproxyLayout): string => `${layout.folder}/servers.state`;

export function slotsOf(layout: HaproxyLayout): readonly Slot[] {
  return layout.services.flatMap(slotsOfService);
}

function slotsOfService({ name, targets }: ServiceLayout): readonly Slot[] {
  const backend = backendOf(name);
  return targets.flatMap((target, at): readonly Slot[] => {
    const server = sanitize(`${target.region}-${at + 1}`);
    if (target.instances === undefined) return [{ backend, server, target }];
    return target.instances
      .flatMap((source) => Array.from({ length: source.discover ? discoveredMax : 1 }, () => source))
      .map((source, index) => ({ backend, server: `${server}.${index + 1}`, target, source }));
  });
}

/** The name that the slots of one target share. */
export function groupOf({ server }: Slot): string {
  return server.replace(/\.\d+$/, "");
}

export function backendOf(service: ServiceName): string {
  return sanitize(`service-${service}`);
}

/**
 * The initial configuration. It serves no requests until a table is applied, because every slot begins in maintenance. It sets
 * no `maxconn`: HAProxy computes it from the limit of open files, and does not start with a higher value.
 */
export function configText(layout: HaproxyLayout): string {
  const map = mapPathOf(layout);
  return `# Written by Holdfast. Routes change through the runtime socket, not here.
global
  stats socket ${socketPathOf(layout)} mode 600 level admin
  server-state-file ${statePathOf(layout)}
  spread-checks 20

defaults
  mode http
  timeout connect 500ms
  timeout client 60s
  timeout http-request 20s
  timeout http-keep-alive 65s
  timeout tunnel 1h
  load-server-state-from-file global
  option redispatch 1
  retries 3

frontend http
  bind ${localHost(layout.bind.host)}:${layout.bind.port}
  option forwardfor
  unique-id-format %[uuid()]
  ${serviceRules(layout).join("\n  ")}
  http-request set-var(txn.mode) var(txn.service),map(${map},off)
  http-request set-var(txn.id) req.hdr(x-request-id)
  http-request set-var(txn.id) unique-id unless { var(txn.id) -m reg ^[A-Za-z0-9._~:/+=-]{8,128}$ }
  http-request set-header x-request-id %[var(txn.id)]
  ${internalRules(layout).join("\n  ")}
  acl is-safe method GET HEAD OPTIONS
  acl is-repeatable method GET HEAD OPTIONS PUT DELETE
  acl has-key req.hdr(idempotency-key) -m found
  http-request return status 503 content-type application/problem+json hdr retry-after 1 string "${problem("HOLDFAST_OFF")}" if { var(txn.mode) -m str off static }
  http-request return status 503 content-type application/problem+json hdr retry-after 1 string "${problem("HOLDFAST_READ_ONLY")}" if { var(txn.mode) -m str ro } !is-safe
  http-request disable-l7-retry if !is-repeatable !has-key
  http-response set-header x-request-id %[var(txn.id)]
  http-response set-header x-holdfast-edge ${sanitize(layout.name)}
  http-response set-header x-holdfast-generation %[str(generation),map(${map},0)]
  use_backend %[var(txn.service),regsub(/,-)] if { var(txn.service),map(${map}) -m found }

${layout.services.map((service) => backendText(layout, service)).join("\n")}`;
}

/**
 * At most 400 checks a second for all targets together. Otherwise, a thousand services with two targets each would need 4,000.
 */
function checkEveryMs(layout: HaproxyLayout): number {
  // Free slots are not checked, and most slots of a DNS name are free.
  const checked = slotsOf(layout).reduce((sum, { source }) => sum + (source?.discover ? 1 / 8 : 1), 0);
  return Math.max(everyMinMs, Math.ceil((checked / 400) * 1000));
}

/** Checks that fail in a row until a server is down, and the pause between them. */
const fall = 3;
const fastEveryMs = 50;
const everyMinMs = 500;

/** A server that is marked down loses its requests, so that must not happen before `tryTimeoutMs` either. */
function checkWithinMs({ tryTimeoutMs, checks }: ServiceLayout): number {
  const leftMs = tryTimeoutMs - everyMinMs - (fall - 1) * fastEveryMs;
  return Math.floor(Math.max(checks?.timeoutMs ?? healthTimeoutMs, leftMs / fall));
}

function backendText(layout: HaproxyLayout, service: ServiceLayout): string {
  const slots = slotsOfService(service);
  const hasInstances = slots.some(({ source }) => source);
  // An instance that fails its check because it is stopping must be able to finish its requests.
  const cut = " on-marked-down shutdown-sessions";
  // HAProxy skips a rule whose server is down. After three draws, the first instance of the region that is up gets the request.
  const draw = `  use-server %[rand(${drawsMax}),regsub(^,lot/${service.name}/),map(${mapPathOf(layout)},none)] if TRUE\n`;
  const health = (service.checks?.path ?? service.targets[0]?.healthPath ?? "/").replace(/[#'"\\]/g, "\\$&");
  const first = `str(first/${service.name}),map(${mapPathOf(layout)},none)`;
  return `backend ${backendOf(service.name)}
  timeout server ${Math.ceil(responseTimeoutOf(service))}ms
  timeout check ${checkWithinMs(service)}ms
  http-request set-timeout server 1h if { req.hdr(accept) -m sub -i text/event-stream }
  balance roundrobin
  option httpchk GET ${health}
  default-server check inter ${checkEveryMs(layout)}ms fastinter ${fastEveryMs}ms fall ${fall} rise 2${hasInstances ? "" : cut} disabled
  retry-on conn-failure empty-response 502 504
  http-request set-var(txn.first) ${first}
  # A check that fails everywhere is ignored, and requests go to the table's first target.
  http-request set-var(txn.first) str(fallback/${service.name}),map(${mapPathOf(layout)},none) if { nbsrv eq 0 } { var(txn.first) -m str none }
  force-persist if { nbsrv eq 0 }
${hasInstances ? draw.repeat(3) : ""}${slots.map((slot) => `  use-server ${slot.server} if { var(txn.first) -m str ${groupOf(slot)} }`).join("\n")}
${[...new Set(slots.map(regionRule))].join("\n")}
${slots.map((slot) => `  server ${slot.server} ${serverAddressText(slot)}${hasInstances && !slot.source ? cut : ""}`).join("\n")}
`;
}

function regionRule(slot: Slot): string {
  const group = groupOf(slot);
  const isOfGroup = slot.source ? `-m beg ${group}.` : `-m str ${group}`;
  return `  http-response set-header x-holdfast-region ${group.replace(/-\d+$/, "")} if { srv_name ${isOfGroup} }`;
}

/**
 * A placeholder address for a server whose name could not be resolved when HAProxy started. It belongs to a network for
 * examples (RFC 5737), where no host answers. A server without an address could not get one later.
 */
const placeholderAddress = "192.0.2.1";

/** Where a target is. HAProxy resolves a name at its start if it can, and the agent does it from then on (HAPROXY-3). */
export function targetAddressOf(target: Pick<Target, "url">): {
  readonly host: string;
  readonly port: number;
  readonly isName: boolean;
  readonly isTls: boolean;
} {
  const url = new URL(target.url);
  const isTls = url.protocol === "https:";
  const host = url.hostname.replace(/^\[|\]$/g, "");
  // `URL` omits the scheme's default port, but HAProxy requires one.
  return { host, port: Number(url.port || (isTls ? 443 : 80)), isName: isIP(host) === 0, isTls };
}

/**
 * TLS always verifies the name and the authority, also in health checks. `validate` refuses TLS to a bare address, which
 * HAProxy cannot compare with a certificate.
 */
function serverAddressText({ target, source }: Slot): string {
  const { port, isName, isTls, ...place } = targetAddressOf(source ?? target);
  const host = source?.discover ? serverNameOf(source) : place.host;
  const address = host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
  // A slot for discovered instances has a name too, because HAProxy restores only the addresses of named servers at its start.
  const resolved = isName ? ` init-addr last,${source?.discover ? "" : "libc,"}${placeholderAddress}` : "";
  const tls = isTls
    ? ` ssl verify required ca-file @system-ca sni str(${host}) check-sni ${host} verifyhost ${host}`
    : "";
  return `${address}${resolved}${tls}`;
}

/**
 * The same rules as in `core/traffic/service`. Names are looked up in the map, because a thousand rules would be checked one after
 * another; only routes have a rule each.
 */
function serviceRules(layout: HaproxyLayout): readonly string[] {
  const set = "http-request set-var(txn.service)";
  const [only, ...others] = layout.services;
  if (only && !only.routes && others.length === 0) return [`${set} str(service/${only.name})`];
  const isOpen = "!{ var(txn.service) -m found }";
  const byName = (name: string) =>
    `${set} ${name},regsub(^,service/) if ${isOpen} { ${name},regsub(^,service/),map(${mapPathOf(layout)}) -m found } !{ ${name},regsub(^,routed/),map(${mapPathOf(layout)}) -m found }`;
  const routes = routesInOrder(layout.services);
  const byRoutes = (isExact: boolean) =>
    routes
      .filter(({ host = "*" }) => host.startsWith("*") !== isExact)
      .map((route) => `${set} str(service/${route.service}) if ${isOpen}${conditionOf(route)}`);
  return [
    "http-request set-var(txn.host) req.hdr(host),field(1,:),lower,rtrim(.)",
    ...byRoutes(true),
    byName("var(txn.host)"),
    ...byRoutes(false),
    byName("var(txn.host),field(1,.)"),
    byName("path,field(2,/)"),
    `${set} str(service/) if ${isOpen}`,
  ];
}

/** Keeps other clients from internal services and from the context of calls, as edges do (INTERNAL-1, INTERNAL-2). */
function internalRules(layout: HaproxyLayout): readonly string[] {
  const strip = "http-request del-header ^x-holdfast- -m reg";
  if (!layout.internalNetworks) return [strip];
  const refuse = (status: number, code: string, title: string) =>
    `http-request return status ${status} content-type application/problem+json string "${problem(code, status, title)}"`;
  const ofService = ({ name, routes = [] }: ServiceLayout) => {
    const isSelected = `{ var(txn.service) -m str service/${name} }`;
    return [
      `http-request set-var(txn.mode) str(internal/${name}),map(${mapPathOf(layout)},off) if ${isSelected} { var(txn.mode) -m str off }`,
      `http-request set-var(txn.closed) bool(true) if ${isSelected} !is-internal`,
      ...routes
        .filter(({ isPublic }) => isPublic)
        .map(
          (route) => `http-request unset-var(txn.closed) if ${isSelected}${conditionOf(route)} !leaves-route`,
        ),
    ];
  };
  return [
    ...layout.internalNetworks.map((network) => `acl is-internal src ${network}`),
    `acl leaves-route path -m reg -i '${parentSegment.source}'`,
    ...layout.services.filter(({ isInternal }) => isInternal).flatMap(ofService),
    `${refuse(403, "HOLDFAST_INTERNAL_ONLY", "The service is internal")} if { var(txn.closed) -m found }`,
    "http-request set-var(txn.chain) req.hdr(x-holdfast-chain) if is-internal",
    "http-request set-var(txn.deadline) req.hdr(x-holdfast-deadline-ms) if is-internal",
    `${refuse(508, "HOLDFAST_CALL_LOOP", "The services call each other in a loop")} if { var(txn.chain) -m reg '^(/[^/]+){${chainLengthMax}}' }`,
    strip,
    "http-request set-header x-holdfast-chain %[var(txn.chain)]/%[var(txn.service),field(2,/)]",
    "http-request set-header x-holdfast-deadline-ms %[var(txn.deadline)] if { var(txn.deadline) -m found }",
  ];
}

function conditionOf({ host, prefix }: HttpRoute): string {
  const ofPath = prefix === "" ? "" : ` { path,concat(/) -m beg ${prefix}/ }`;
  if (host === undefined) return ofPath;
  return ` { var(txn.host) -m ${host.startsWith("*") ? `end ${host.slice(1)}` : `str ${host}`} }${ofPath}`;
}

function problem(code: string, status = 503, title = "The service cannot answer now"): string {
  return `{\\"type\\":\\"urn:holdfast:problem:${code}\\",\\"title\\":\\"${title}\\",\\"status\\":${status},\\"code\\":\\"${code}\\"}`;
}

/** A name that HAProxy accepts: letters, digits, `-` and `_`. */
function sanitize(name: string): string {
  return name.replaceAll(/[^A-Za-z0-9_-]/g, "_");
}
