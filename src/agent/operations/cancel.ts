/** Cancels an open operation by the means of its feature. */

import { type CancelBody, describeOperation, type Operation } from "../../core/model/operations/operation.ts";
import { isOpenRequest, type RequestRecord, recordKeys, splitKey } from "../../core/model/record.ts";
import { regionOfScope } from "../../core/model/scope.ts";
import { fullDrain } from "../../core/model/status.ts";
import { type Refused, refuse } from "../../runtime/problem.ts";
import { failureOf, type StorePorts, updateRecord } from "../../runtime/writes.ts";
import { recordIn } from "../store/decode.ts";
import { describeRequest, isAgentSilent } from "./descriptions.ts";
import { noRollout, noRuns, type OrderParts } from "./orders.ts";

export type CancelOutcome = { readonly kind: "cancelled"; readonly operation: Operation } | Refused;

type Parts = OrderParts & StorePorts;

const conflict = (detail: string) => refuse("HOLDFAST_REQUEST_CONFLICT", detail);

export async function cancelOperation(
  parts: Parts,
  id: string,
  body: CancelBody,
  signal: AbortSignal,
): Promise<CancelOutcome> {
  const operation = parts.operations.open().find((one) => one.id === id);
  if (!operation) return refuse("HOLDFAST_REQUEST_UNKNOWN", `no operation ${id} is in progress`);
  // The user's limits were checked against these.
  const { dataStore, region } = body;
  const regions = operation.places.map((place) => regionOfScope(splitKey(place)[0]));
  const isOnly = (name: string | undefined, all: readonly string[]) =>
    name === undefined || [...new Set(all)].join() === name;
  if (!isOnly(dataStore, operation.dataStores) || !isOnly(region, regions))
    return refuse(
      "HOLDFAST_REQUEST_INVALID",
      `the ${operation.title} is not limited to ${dataStore ?? region}`,
    );
  if (!operation.isCancellable)
    return conflict(
      `this operation cannot be cancelled now: ${describeOperation(operation, parts.clock.wall())}`,
    );
  const outcome = await stop(parts, operation, { by: body.by, why: body.why }, signal);
  return "problem" in outcome ? outcome : { kind: "cancelled", operation };
}

async function stop(
  parts: Parts,
  operation: Operation,
  attribution: Pick<CancelBody, "by" | "why">,
  signal: AbortSignal,
): Promise<Refused | { readonly kind: string }> {
  const { records } = parts;
  const [prefix, name] = splitKey(operation.record);
  switch (prefix) {
    case "request":
      return await cancelRequest(parts, name, attribution.by, signal);
    case "run": {
      const id = records.runs().find(({ request }) => request === name)?.id ?? "";
      return (await parts.runs()?.answer(id, { answer: "stop", ...attribution }, () => "", signal)) ?? noRuns;
    }
    case "upgrade": {
      const body = { id: name, dataStore: operation.dataStores[0] ?? "", to: 0, pauseMaxMs: 0, accept: [] };
      return await parts.upgrades.submit({ ...body, action: "cancel", ...attribution }, signal);
    }
    case "topology": {
      const body = { act: "take-back", number: Number.parseInt(name, 10), ...attribution } as const;
      return (await parts.rollout?.change(body, signal)) ?? noRollout;
    }
    case "fault":
      return await parts.drills.stop(attribution.by, signal);
    default: {
      const [region, service] = splitKey(operation.places[0] ?? "");
      const maintenance = operation.kind === "maintenance";
      const body = { ...fullDrain, percent: 0, service: service || null, maintenance, ...attribution };
      return await parts.direct.drain(region, body, signal, operation.owner);
    }
  }
}

/** Only the primary's agent knows whether it has begun to stop the primary, so it finishes the request (CANCEL-1). */
async function cancelRequest(parts: Parts, id: string, by: string, signal: AbortSignal) {
  const update = await updateRecord<RequestRecord>(
    parts,
    recordKeys.request(id),
    (found) => {
      const request = recordIn<RequestRecord>(found);
      if (!request || !isOpenRequest(request)) return `the request has finished: ${request?.detail}`;
      const state = parts.records.state();
      if (request.kind === "reseed" && !describeRequest(state, request).isCancellable)
        return "the reseed has begun";
      const { dataStore, lease } = state.dataStores[request.dataStore ?? ""] ?? {};
      const holder = dataStore?.members.find(({ name }) => name === lease?.record.holder);
      // Without a primary, a request that has not begun would stay open until the next one.
      const isOrphan = request.status === "pending" && isAgentSilent(state, holder);
      const cancelled = { ...request, cancelledBy: by };
      return request.kind === "reseed" || isOrphan
        ? { ...cancelled, status: "failed", detail: `cancelled by ${by}` }
        : cancelled;
    },
    signal,
  );
  if (update.kind === "succeeded") return update;
  if (update.kind === "skipped") return conflict(update.because);
  const code =
    update.kind === "unknown" ? "HOLDFAST_REQUEST_OUTCOME_UNKNOWN" : "HOLDFAST_REQUEST_UNAVAILABLE";
  return refuse(code, failureOf(update));
}
