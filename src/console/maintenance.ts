/** Starts and finishes a region's maintenance, as `holdfast maintenance` does. */

import type { VNode } from "preact";
import { describeNames } from "../core/model/primitives/describe.ts";
import { shellWord } from "../core/model/primitives/shell-word.ts";
import type { RunView } from "../core/model/run.ts";
import { primariesIn, quorumStandbysIn, shutdownBlockers } from "../core/model/shutdown-blockers.ts";
import type { DrainView, RegionView, StatusView } from "../core/model/status.ts";
import {
  type MaintenanceRequest,
  movedWithinMs,
  whyNoMaintenance,
} from "../features/plans/decisions/maintenance.ts";
import type { Action } from "./action-dialog.ts";
import { preservedBy } from "./actions.ts";
import { type ApiError, apiGet, send } from "./api-client.ts";
import { pause } from "./components.ts";
import { html } from "./html.ts";
import { done } from "./results.ts";

export function maintenanceOf({ drains = [] }: RegionView): DrainView | undefined {
  return drains.find(({ maintenance }) => maintenance !== undefined);
}

export function beginMaintenance(view: StatusView, region: string): Action {
  const primaries = primariesIn(view, region);
  return {
    title: `Prepare ${region} for maintenance`,
    effect: html`<p>Until you end the maintenance, ${region} gets no requests, and its silence pages no operator.
        ${primaries.length > 0 && html` ${describeNames(primaries.map(({ name }) => name))} will switch over to another region: writes wait for a moment. ${preservedBy(...primaries)}`}</p>
      <p>Before you switch the hosts off, run the command below as well: it waits for requests that are in progress, and checks etcd.</p>`,
    verb: "Begin",
    command: (why) => `holdfast maintenance ${region} --begin --reason ${shellWord(why)}`,
    needs: { rule: "drain", region },
    run: async ({ by, why, key }) => {
      await runPlan({ direction: "leave", region }, by, why, key);
      return done(`${region} gets no new requests, and has no primary.`);
    },
  };
}

/** Attempts are one second apart. */
const triesMax = 30;

/** Returns null if nothing is left to allow, or it would not help. */
export function allowAloneAction(view: StatusView, region: string, drain: DrainView): Action | null {
  const needs = shutdownBlockers(view, region);
  if (drain.maintenance?.alone || needs.length === 0 || !needs.every(({ isWaivable }) => isWaivable))
    return null;
  return {
    title: `Continue writes without the standby in ${region}`,
    effect: html`<p>Without the hosts of ${region}, ${needs.map(({ because }) => because).join("; ")}.</p>
      <p>Writes then do not pause when you switch them off. <b>Until ${region} is back, no member can take over, and a lost primary loses writes.</b></p>`,
    verb: "Continue without it",
    command: (why) => `holdfast maintenance ${region} --begin --alone --reason ${shellWord(why)}`,
    needs: { rule: "drain", region },
    run: async ({ by, why, key }) => {
      await runPlan({ direction: "leave", region, alone: true }, by, why, key);
      for (let tries = 1; tries <= triesMax; tries++) {
        if (quorumStandbysIn(await apiGet<StatusView>("/v1/status"), region).length === 0)
          return done(`Writes no longer wait for a standby in ${region}: its hosts may be switched off.`);
        await pause(1_000);
      }
      throw new Error(`commits may still wait for a standby in ${region}: leave its hosts on`);
    },
  };
}

export function endMaintenance({ dataStores }: StatusView, region: string, drain: DrainView): Action {
  const primaries = drain.maintenance?.led ?? [];
  const moving = dataStores.filter(
    ({ name, primary }) => primaries.includes(name) && primary?.region !== region,
  );
  return {
    title: `End the maintenance of ${region}`,
    effect: html`<p>${region} gets requests again.
      ${moving.length > 0 && html` It becomes the primary region of ${describeNames(moving.map(({ name }) => name))} again: writes wait for a moment. ${preservedBy(...moving)}`}</p>`,
    verb: "End",
    isReasonNeeded: false,
    command: () => `holdfast maintenance ${region} --end`,
    needs: { rule: "drain", region },
    run: async ({ by, key }) => {
      await runPlan({ direction: "return", region }, by, drain.why, key);
      return done(`The maintenance of ${region} has ended.`);
    },
  };
}

async function runPlan(request: MaintenanceRequest, by: string, why: string, key: string): Promise<void> {
  // A failover may have happened since the dialog was opened.
  const view = await apiGet<StatusView>("/v1/status");
  const refusal = whyNoMaintenance(view, request);
  if (refusal !== "") throw new Error(refusal);
  const { direction, region, ...maintenance } = request;
  const body = { plan: `${direction} ${region}`, maintenance, by, why };
  let run = await send<RunView>("POST", "/v1/runs", body, key, by).catch(async (error: ApiError) => {
    // GUARD-2: a forbidden failback does not keep the region in maintenance.
    if (error.status !== 403 || direction === "leave" || request.keepPrimaries) throw error;
    await runPlan({ ...request, keepPrimaries: true }, by, why, key);
    throw new Error(`the maintenance of ${region} has ended, but no primary has returned: ${error.message}`);
  });
  for (let waitedMs = 0; !run.ended && waitedMs < run.steps.length * movedWithinMs; waitedMs += 500) {
    await pause(500);
    run = await apiGet<RunView>(`/v1/runs/${run.id}`);
  }
  if (run.ended?.how !== "done")
    throw new Error(run.ended?.because ?? "the plan is still running: see Plans");
}

/** Whether its hosts may be switched off, as far as agents know. */
export function Maintenance({ region }: { readonly region: RegionView }): VNode | null {
  const drain = maintenanceOf(region);
  if (!drain) return null;
  const { needed = [] } = region;
  return html`<br /><span class="warn-text">in maintenance by ${drain.by}: ${drain.why}</span>
    <br /><span class="quiet">${needed.length === 0 ? "its hosts are not needed for replication or quorum" : `its hosts are needed: ${needed.join("; ")}`}</span>`;
}
