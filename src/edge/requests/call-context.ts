/**
 * The context that a service passes on when it calls another through an edge.
 *
 * - INTERNAL-1. A client is internal only by the address of its own connection. A trusted proxy never is, whichever client it names.
 * - INTERNAL-2. Only internal clients may send a context. Any other client could make requests time out, and so raise alerts.
 *
 * `x-holdfast-chain` has the services that the request has passed, as in `/shop/login`. A `!` follows one to which it was resent.
 */
import type { ServiceName } from "../../core/model/id.ts";
import type { RoutingTable } from "../../core/model/routing.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { inAnyNetwork } from "../../core/model/traffic/network.ts";
import type { ClientPeer } from "../clients/client-peer.ts";
import { valuesOf } from "../clients/fields.ts";
import type { RequestHead } from "../clients/request-head.ts";
import type { ServiceBackend, ServiceBackends } from "../upstreams/service-backend.ts";

export const callFields = {
  chain: "x-holdfast-chain",
  deadline: "x-holdfast-deadline-ms",
  positions: "x-holdfast-positions",
} as const;

export interface CallContext {
  /** The header's value. It is empty if the client has passed no context on. */
  readonly chain: string;
  /** The services of the chain, the first caller first. */
  readonly callers: readonly ServiceName[];
  readonly callerBackends: readonly ServiceBackend[];
  /** The caller's remaining time, or null. */
  readonly deadlineMs: SpanMs | null;
  readonly positions: string;
  /** HOLD-5 */
  readonly isOptional: boolean;
  /** BUDGET-5 */
  readonly isCausedByResend: boolean;
}

const chainPattern = /^(?:\/[\w.-]+!?)+$/;

/** A connection is classified once for each table. */
const classified = new WeakMap<ClientPeer, { networks: readonly string[]; isInternal: boolean }>();

/** INTERNAL-1 */
export function isInternalPeer(peer: ClientPeer, { internalNetworks: networks }: RoutingTable): boolean {
  if (networks === undefined || peer.isTrusted || peer.isProxied) return false;
  const known = classified.get(peer);
  if (known?.networks === networks) return known.isInternal;
  const isInternal = inAnyNetwork(networks, peer.address);
  classified.set(peer, { networks, isInternal });
  return isInternal;
}

/** Reads the context of an internal client's request (INTERNAL-2). A malformed field counts as missing. */
export function callContextOf(
  { strippedFields = [] }: RequestHead,
  callee: ServiceBackend,
  backends: ServiceBackends,
): CallContext {
  const chain = valuesOf(strippedFields, callFields.chain).find((value) => chainPattern.test(value)) ?? "";
  const deadline = valuesOf(strippedFields, callFields.deadline).find((value) => /^-?\d{1,12}$/.test(value));
  const callers = chain.replaceAll("!", "").split("/").slice(1);
  const isOptionalAt = (caller: ServiceName, index: number) =>
    backends.named(caller)?.route.graph?.optionalCallees.includes(callers[index + 1] ?? callee.name);
  return {
    chain,
    callers,
    callerBackends: callers.flatMap((name) => backends.named(name) ?? []),
    deadlineMs: deadline === undefined ? null : Number(deadline),
    positions: valuesOf(strippedFields, callFields.positions).join(),
    isOptional: chain === "" ? callee.route.graph?.isOptional === true : callers.some(isOptionalAt),
    isCausedByResend: chain.includes("!"),
  };
}

/** The value of `x-holdfast-chain` for a try. */
export function chainThrough(service: ServiceName, caller: CallContext | null, isResend: boolean): string {
  return `${caller?.chain ?? ""}/${service}${isResend ? "!" : ""}`;
}
