/**
 * Validates requests from operators and their plans against the current state, and writes them to the control
 * store.
 */

import type { AgentState } from "../../core/machine/state.ts";
import { epochOf } from "../../core/machine/state.ts";
import type { RequestRecord } from "../../core/model/record.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { DrainBody, LevelBody, RequestBody } from "../../core/model/status.ts";
import { allStoresOf } from "../../core/model/topology.ts";
import { whyNoRestore, whyRepeated } from "../../features/restore/decisions.ts";
import { orderDrain, whyNoDrain } from "../../features/traffic-orders/drains.ts";
import { orderLevel } from "../../features/traffic-orders/levels.ts";
import { refuse } from "../../runtime/problem.ts";
import { type Update, writeUntilKnown } from "../../runtime/writes.ts";
import type { AgentParts } from "../parts.ts";
import { recordIn } from "../store/decode.ts";
import type { ApiHandlers, DegradeOutcome, DrainOutcome, SubmitOutcome } from "./handlers.ts";

/** These orders are not checked against open operations: `agent/operations/orders.ts` does that. */
export type OperatorOrders = Pick<ApiHandlers, "submit" | "degrade" | "drain">;

export function createOperatorOrders(
  state: () => AgentState,
  parts: Pick<AgentParts, "clock" | "store">,
): OperatorOrders {
  const { clock } = parts;

  const submit = async (id: string, body: RequestBody, signal: AbortSignal): Promise<SubmitOutcome> => {
    // This is a retry. The first attempt may have raised the epoch, which is no reason to refuse it.
    const known = state().requests[id]?.record;
    if (known) return { kind: "accepted", record: known, repeated: true };
    const refused = validateRequest(state(), body);
    if (refused) return refused;
    const ifEpoch = body.ifEpoch || boundEpoch(state(), body);
    const record: RequestRecord = {
      schema: 1,
      id,
      ...body,
      ifEpoch,
      at: clock.wall(),
      status: "pending",
      detail: "",
    };
    const outcome = await writeUntilKnown(parts, recordKeys.request(id), 0, JSON.stringify(record), signal);
    if (outcome.kind === "succeeded") return { kind: "accepted", record, repeated: false };
    if (outcome.kind === "unknown") return unknownOutcome(`request ${id}`, outcome);
    const stored = recordIn<RequestRecord>(outcome.current);
    if (stored) return { kind: "accepted", record: stored, repeated: true };
    return refuse(
      "HOLDFAST_REQUEST_UNAVAILABLE",
      "cannot write the request to the control store: an unreadable record has the same id",
    );
  };

  const degrade = async (service: string, body: LevelBody, signal: AbortSignal): Promise<DegradeOutcome> => {
    const refused = validateLevel(state(), service, body.level);
    if (refused) return refused;
    const outcome = await orderLevel(parts, service, body, signal);
    return toOrderOutcome(outcome, `level ${body.level} of ${service}`);
  };

  const drain = async (
    region: string,
    body: DrainBody,
    signal: AbortSignal,
    owner = "",
  ): Promise<DrainOutcome> => {
    const found = whyNoDrain(state(), region, body, owner);
    if (found) return { kind: "refused", problem: found };
    const outcome = await orderDrain(parts, state(), region, body, signal, owner);
    if (outcome.kind === "skipped")
      return refuse("HOLDFAST_DRAIN_REFUSED", `cannot change the drain of ${region}: ${outcome.because}`);
    return toOrderOutcome(outcome, `the drain of ${region}`);
  };

  return { submit, degrade, drain };
}

/** The epoch that a request without one is for, or 0 for any. */
function boundEpoch(state: AgentState, { kind, dataStore }: RequestBody): number {
  const epoch = epochOf(state, dataStore ?? "") ?? 0;
  // An approval stays open until the failover is declared, and must not also cover the loss of the next primary.
  if (kind === "approve") return epoch;
  if (kind !== "switchover" && kind !== "failback") return 0;
  // During a failover, the operator has not seen the member that is being promoted.
  return state.dataStores[dataStore ?? ""]?.lease?.record.primary?.epoch ?? epoch;
}

/** `description` names the order in error messages. */
function toOrderOutcome<R>(outcome: Update<R>, description: string) {
  if (outcome.kind === "succeeded") return { kind: "ordered" as const, record: outcome.record };
  if (outcome.kind === "unknown") return unknownOutcome(description, outcome);
  return refuse("HOLDFAST_REQUEST_UNAVAILABLE", `cannot order ${description}: ${outcome.because}`);
}

const invalid = (detail: string) => refuse("HOLDFAST_REQUEST_INVALID", detail);
const conflict = (detail: string) => refuse("HOLDFAST_REQUEST_CONFLICT", detail);

function unknownOutcome(description: string, { because }: { readonly because: string }) {
  return refuse(
    "HOLDFAST_REQUEST_OUTCOME_UNKNOWN",
    `the control store may or may not have stored ${description}; its last error: ${because}`,
  );
}

function validateLevel({ topology }: AgentState, name: string, level: number) {
  const service = topology.services.find((candidate) => candidate.name === name);
  if (!service) {
    const names = topology.services.map((one) => one.name).join(", ");
    return invalid(`no service ${name} in topology ${topology.name}; known services: ${names}`);
  }
  const steps = service.levels?.steps ?? [];
  if (level <= steps.length) return null;
  const known =
    steps.length === 0
      ? "the service has no degradation levels: add them in the topology"
      : `it has ${["0 (everything)", ...steps.map((step, index) => `${index + 1} (${step.name})`)].join(", ")}`;
  return invalid(`${name} has no level ${level}; ${known}`);
}

/** Checks a request before it is stored: names that are not in the topology, an old epoch, an unknown kind. */
function validateRequest(state: AgentState, body: RequestBody) {
  const { topology } = state;
  const names = (list: readonly { readonly name: string }[]) => list.map((one) => one.name).join(", ");
  const store = allStoresOf(topology).find((candidate) => candidate.name === body.dataStore);
  if (!store)
    return invalid(
      `no data store ${body.dataStore} in topology ${topology.name}; known data stores: ${names(allStoresOf(topology))}`,
    );
  // Roles and guardrails have checked the region, so the member must be in it.
  const membersInRegion = store.members.filter(({ region }) => region === body.toRegion);
  if (
    body.toMember === undefined
      ? body.kind === "reseed" && 1 < membersInRegion.length
      : !membersInRegion.some(({ name }) => name === body.toMember)
  )
    return invalid(
      `name a member of ${store.name} in ${body.toRegion ?? "toRegion"}: ${names(membersInRegion) || "there is none"}`,
    );
  if (body.toRegion !== null && !topology.regions.some((region) => region.name === body.toRegion))
    return invalid(
      `no region ${body.toRegion} in topology ${topology.name}; known regions: ${names(topology.regions)}`,
    );
  if ("commands" in store) {
    if (["reseed", "restart", "restore"].includes(body.kind))
      return invalid(`Holdfast does not run ${store.name}: ${body.kind} it with your own tools`);
    if (body.sessions)
      return invalid(`Holdfast does not see the sessions of ${store.name}: a switchover closes all of them`);
  } else if (body.confirmOff !== undefined) {
    return invalid(`Holdfast fences ${store.name} itself: only an external data store takes a confirmation`);
  } else if (body.kind === "restore") {
    const because = whyNoRestore(store) ?? whyRepeated(state, body);
    if (because !== null) return conflict(because);
  }
  const epoch = epochOf(state, store.name) ?? 0;
  if (body.ifEpoch !== 0 && body.ifEpoch !== epoch)
    return conflict(
      `the request is for epoch ${body.ifEpoch}, but ${store.name} is at epoch ${epoch}; check "holdfast status" before you send it again`,
    );
  return null;
}
