/** What an operator can order, each with its predicted effect and the same as a command. */

import type { VNode } from "preact";
import type { ProposalView } from "../core/model/access/users.ts";
import { forcedFailoverCommand } from "../core/model/pending-decision.ts";
import { lostBySwitchover } from "../core/model/planned-change.ts";
import { describeNames } from "../core/model/primitives/describe.ts";
import { shellWord } from "../core/model/primitives/shell-word.ts";
import type { RequestRecord } from "../core/model/record.ts";
import {
  type DataStoreView,
  otherHealthyRegions,
  type ServiceView,
  type StatusView,
} from "../core/model/status.ts";
import type { LevelRecord } from "../core/model/traffic/degradation.ts";
import type { DrainRecord } from "../core/model/traffic/drain.ts";
import type { Action } from "./action-dialog.ts";
import { send } from "./api-client.ts";
import { html } from "./html.ts";
import { done, resultOfDrain, resultOfLevel } from "./results.ts";

/** The request applies to the epoch that the user has seen. `line` is the equivalent CLI command. */
function requested(
  about: DataStoreView,
  kind: Exclude<RequestRecord["kind"], "unknown">,
  line: string,
  to: string | null = null,
): Pick<Action, "about" | "needs" | "command" | "run"> {
  const member = about.survival && about.members.find(({ name }) => name === to);
  const target = member ? { toRegion: member.region, toMember: member.name } : { toRegion: to };
  const body = { kind, dataStore: about.name, ...target, ifEpoch: about.epoch };
  return {
    about,
    needs: { rule: kind, dataStore: about.name, ...(target.toRegion && { region: target.toRegion }) },
    command: (why) => `${line} --if-epoch ${about.epoch} --reason ${shellWord(why)}`,
    run: ({ by, why, key }) => send<RequestRecord>("POST", "/v1/requests", { ...body, by, why }, key),
  };
}

export function switchover(store: DataStoreView, region: string): Action {
  const { name, primary } = store;
  return {
    title: `Move ${name} to ${region}`,
    effect: html`<p>Writes wait for a moment, usually under a second, and then go to ${region}. ${preservedBy(store)} ${primary && `${primary.region} stays as a standby.`}</p>`,
    verb: "Switch over",
    ...requested(store, "switchover", `holdfast switchover ${name} --to ${region}`, region),
  };
}

/** What a planned change of their primaries keeps, and what not. */
export function preservedBy(...stores: readonly DataStoreView[]): VNode | string {
  const lost = stores.flatMap(lostBySwitchover);
  if (lost.length === 0) return "No database write is lost and no request fails.";
  return html`<b>Lost or left behind:</b> ${lost.join("; ")}.`;
}

export function approval(store: DataStoreView): Action {
  const { name } = store;
  return {
    title: `Approve the failover of ${name}`,
    effect: html`<p>The best standby that has all synchronously replicated writes takes over. The old primary is fenced, and becomes a standby if it comes back.</p>`,
    verb: "Approve",
    ...requested(store, "approve", `holdfast approve ${name}`),
  };
}

/** `price`: what is lost. */
export function dataLoss(store: DataStoreView, price: string): Action {
  const { name } = store;
  return {
    title: `Promote a standby of ${name} although writes may be lost`,
    effect: html`<p><b>Acknowledged writes may be lost for good.</b> The best remaining standby takes over, without ${price}.</p>
      <p>Do this only if you cannot wait for the members that hold them. If one comes back later, its rows are set aside for you.</p>`,
    verb: "Promote, and accept the loss",
    typed: name,
    ...requested(store, "allow-data-loss", "holdfast failover"),
    command: (why) => forcedFailoverCommand(name, store.epoch, shellWord(why)),
  };
}

export function restart(store: DataStoreView): Action {
  const { name } = store;
  return {
    title: `Restart the members of ${name}`,
    effect: html`<p>One at a time, standbys first. Before the primary restarts it hands over, so writes wait for about a second. ${preservedBy(store)}</p>`,
    verb: "Restart",
    ...requested(store, "restart", `holdfast restart ${name} --rolling`),
  };
}

export function reseed(store: DataStoreView, region: string): Action {
  const { name } = store;
  return {
    title: `Rebuild the standby of ${name} in ${region}`,
    effect: html`<p>The standby in ${region} is cloned again from the primary. Until that is complete, there is one standby less.</p>`,
    verb: "Copy again",
    typed: region,
    ...requested(store, "reseed", `holdfast reseed ${name} --region ${region}`, region),
  };
}

/** Level 0: everything is on again. */
export function degrade(service: ServiceView, level: number, forMs: number): Action {
  const { name } = service;
  const isBack = level === 0;
  return {
    title: isBack ? `Turn all features of ${name} on again` : `Run ${name} at level ${level}`,
    effect: isBack
      ? html`<p>All features of ${name} are turned on. Edges still shed load while they are at capacity.</p>`
      : html`<p>Features that the topology disables at level ${level} are turned off everywhere${forMs > 0 ? `, for ${forMs / 60_000} minutes` : ", until an operator turns them on"}.</p>`,
    verb: isBack ? "Turn on" : "Degrade",
    command: (why) =>
      `holdfast traffic degrade ${name} --level ${level}${forMs > 0 ? ` --for ${forMs / 60_000}m` : ""} --reason ${shellWord(why)}`,
    needs: { rule: "degrade", service: name },
    run: async ({ by, why, key }) =>
      resultOfLevel(await send<LevelRecord>("PUT", `/v1/levels/${name}`, { level, forMs, by, why }, key)),
  };
}

const twoHours = 2 * 3_600_000;

/** Its databases stay as they are: only requests leave. */
export function drain({ services }: StatusView, region: string): Action {
  const there = services.filter(({ targets }) => targets.includes(region));
  const effects = [
    ...named(there.filter((service) => otherHealthyRegions(service, region).length > 0)).map(
      (names) => `requests to ${names} go to other regions`,
    ),
    ...named(there.filter((service) => otherHealthyRegions(service, region).length === 0)).map(
      (names) => `no other region serves ${names}: its requests stay in this region`,
    ),
  ];
  return {
    title: `Route requests out of ${region}`,
    effect: html`<p>For two hours ${region} gets no more requests; those in progress finish. Its databases stay as they are.</p>
      ${effects.length > 0 && html`<ul class="effects">${effects.map((effect) => html`<li>${effect}</li>`)}</ul>`}`,
    verb: "Drain",
    command: (why) => `holdfast traffic drain ${region} --for 2h --reason ${shellWord(why)}`,
    ...ordered(region, 100, twoHours),
  };
}

/** Returns an empty list if there are no services. */
function named(services: readonly ServiceView[]): readonly string[] {
  return services.length === 0 ? [] : [describeNames(services.map(({ name }) => name))];
}

export function undrain(region: string): Action {
  return {
    title: `Route requests to ${region} again`,
    effect: html`<p>${region} receives requests again for all services that respond there.</p>`,
    verb: "Undrain",
    isReasonNeeded: false,
    command: () => `holdfast traffic undrain ${region}`,
    ...ordered(region, 0, 0),
  };
}

function ordered(region: string, percent: number, forMs: number): Pick<Action, "needs" | "run"> {
  return {
    needs: { rule: "drain", region },
    async run({ by, why, key }) {
      const body = { service: null, percent, forMs, by, why, maintenance: false };
      return resultOfDrain(await send<DrainRecord>("PUT", `/v1/drains/${region}`, body, key, by), body);
    },
  };
}

/** An action that may lose data, or changes who is trusted, needs two users. */
export function confirmation({ id, act, by, why }: ProposalView): Action {
  return {
    title: `Confirm as the second user: ${act}`,
    effect: html`<p>${by} requested this action${why && `: ${why}`}. It runs as soon as you confirm.</p>`,
    verb: "Confirm",
    isReasonNeeded: false,
    command: () => `holdfast auth confirm ${id}`,
    needs: { rule: "confirm" },
    async run({ key }) {
      // The response is that of the confirmed action.
      type Response = RequestRecord | DrainRecord | LevelRecord | { readonly token?: string | null };
      const response =
        (await send<Response | null>("POST", `/v1/proposals/${encodeURIComponent(id)}`, {}, key)) ?? {};
      if ("ifEpoch" in response) return response;
      if ("order" in response)
        return "region" in response ? resultOfDrain(response, response.order) : resultOfLevel(response);
      const token = response.token
        ? `\nGive this token to its owner; it is shown once: ${response.token}`
        : "";
      return done(`confirmed: ${act}${token}`);
    },
  };
}

/** `id` identifies the loss. */
export function settlement(id: string, text: string): Action {
  return {
    title: "Settle the loss of writes",
    effect: html`<p>${text}.</p><p>It no longer needs attention, in the status or in notifications. The files stay where they are.</p>`,
    verb: "Settle",
    loss: id,
    command: (why) => `holdfast incident settle ${id} --reason ${shellWord(why)}`,
    needs: { rule: "review" },
    async run({ by, why, key }) {
      await send("POST", `/v1/losses/${encodeURIComponent(id)}`, { by, why }, key);
      return done(`${id} is settled: ${why}`);
    },
  };
}

export function acknowledgement(): Action {
  return {
    title: "Acknowledge the open alert",
    effect: html`<p>Other operators see your name here, and all receivers of the alert are notified.</p>`,
    verb: "Acknowledge",
    isAcknowledging: true,
    isReasonNeeded: false,
    command: () => "holdfast incident acknowledge",
    needs: { rule: "acknowledge" },
    async run({ by, key }) {
      await send("POST", "/v1/alarm/acknowledge", { by }, key);
      return done(`acknowledged by ${by}: all receivers of the alert are notified`);
    },
  };
}
