/** Takes a region out of everything, so that its hosts can be switched off, and brings all of it back. */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { Need } from "../core/model/needed.ts";
import {
  awaitedThere,
  isAlive,
  ledIn,
  needsFor,
  servedThere,
  whyNotBack,
  whyNowhere,
} from "../core/model/needed.ts";
import { lostByChange } from "../core/model/planned-change.ts";
import type { DrainView, StatusView } from "../core/model/status.ts";
import { userName } from "../host/accounts.ts";
import { type Connection, orNotYet } from "./connect.ts";
import { order, tellLate, untilRouted } from "./drains.ts";
import { follow } from "./request.ts";

const everyMs = 200;

export type MaintenanceOutcome =
  | { readonly kind: "done"; readonly text: string }
  /** The region is in maintenance, but its hosts are needed. */
  | { readonly kind: "unsafe"; readonly because: readonly string[]; readonly helpsAlone: boolean }
  | { readonly kind: "refused" | "failed" | "unknown"; readonly because: string };

export interface Maintenance {
  readonly connection: Connection;
  readonly region: string;
  readonly why: string;
  /** Primaries elsewhere may go on without a copy. */
  readonly alone: boolean;
  readonly timeoutMs: number;
  /** How long requests and connections that are under way may go on. */
  readonly graceMs: number;
  /** Why the control store needs the hosts of the region; empty: it does not. */
  readonly storeNeeds: () => Promise<string>;
  /** Progress, for people. */
  readonly say: (text: string) => void;
}

export async function beginMaintenance(asked: Maintenance): Promise<MaintenanceOutcome> {
  const { connection, region, why, alone, say } = asked;
  const first = await connection.ask((client) => client.status());
  const nowhere = whyNowhere(first, region);
  if (nowhere !== "") return { kind: "refused", because: `${nowhere}. Nothing was changed` };
  for (const store of ledIn(first, region)) for (const text of lostByChange(store)) say(`note: ${text}`);
  const record = await order(connection, region, {
    percent: 100,
    why,
    maintenance: true,
    ...(alone && { alone }),
  });
  const routed = await untilRouted(connection, record);
  const { view } = routed;
  // Its own edges may be dead, and are switched off anyway.
  const late = tellLate({ view, late: routed.late.filter((name) => name !== region) });
  if (view === null || late !== "")
    return {
      kind: "unknown",
      because: `${region} is to be drained, but ${late}; then run the same command again`,
    };
  const drainedAt = performance.now();
  const servesNobody = isWitness(view, region);
  if (!servesNobody) say(`${region} gets no new requests`);
  for (const { name } of ledIn(view, region)) {
    say(`handing over ${name}`);
    const refused = await move(connection, { kind: "switchover", dataStore: name, toRegion: null }, why);
    if (refused !== "")
      return {
        kind: "refused",
        because: `${refused}; ${region} stays drained: fix it, and run the same command again`,
      };
  }
  const left = await untilUnneeded(asked);
  const store = await asked.storeNeeds();
  const because = [...left.map((need) => need.because), ...(store === "" ? [] : [store])];
  const helpsAlone = because.length > 0 && store === "" && left.every(({ isCopy }) => isCopy);
  if (because.length > 0) return { kind: "unsafe", because, helpsAlone };
  const restMs = drainedAt + asked.graceMs - performance.now();
  if (isAlive(view, region) && !servesNobody && restMs > 0) {
    say(`waiting ${Math.ceil(restMs / 1000)} s for requests and connections that are under way`);
    await sleep(restMs);
  }
  return { kind: "done", text: `the hosts of ${region} may be switched off: nothing needs them` };
}

/** `keepPrimaries`: what was handed over at the beginning stays where it is. */
export async function endMaintenance(
  asked: Maintenance,
  keepPrimaries: boolean,
): Promise<MaintenanceOutcome> {
  const { connection, region, say } = asked;
  const first = await connection.ask((client) => client.status());
  const drain = maintenanceOf(first, region);
  if (drain === null) return { kind: "refused", because: `${region} is not in maintenance` };
  const missing = await untilBack(asked);
  if (missing !== "") return { kind: "refused", because: `${missing}; ${region} stays in maintenance` };
  say(`${region} is back`);
  // Commits wait for no copy in a region in maintenance, so it can lead only afterwards.
  const record = await order(connection, region, { percent: 0, maintenance: true });
  const late = tellLate(await untilRouted(connection, record));
  if (!isWitness(first, region)) say(`${region} gets requests again${late && `, but ${late}`}`);
  for (const dataStore of keepPrimaries ? [] : (drain.maintenance?.led ?? [])) {
    const now = await connection.ask((client) => client.status());
    const store = now.dataStores.find(({ name }) => name === dataStore);
    if (!store || store.primary?.region === region) continue;
    for (const text of lostByChange(store)) say(`note: ${text}`);
    say(`handing ${dataStore} back`);
    const refused = await move(connection, { kind: "failback", dataStore, toRegion: region }, drain.why);
    if (refused !== "")
      return {
        kind: "failed",
        because: `${refused}; try again with: holdfast failback ${dataStore} --to ${region}`,
      };
  }
  return { kind: "done", text: `the maintenance of ${region} has ended` };
}

function isWitness({ regions }: StatusView, region: string): boolean {
  return regions.some((one) => one.name === region && one.isWitness === true);
}

export function maintenanceOf({ regions }: StatusView, region: string): DrainView | null {
  const drains = regions.find(({ name }) => name === region)?.drains ?? [];
  return drains.find(({ maintenance }) => maintenance !== undefined) ?? null;
}

type Move = {
  readonly kind: "switchover" | "failback";
  readonly dataStore: string;
  readonly toRegion: string | null;
};

/** Empty: it is done. */
export async function move(connection: Connection, wish: Move, why: string): Promise<string> {
  const body = { ...wish, ifEpoch: 0, by: userName(), why };
  const key = randomUUID();
  const asked = await connection.ask((client) => client.submit(body, key));
  const { status, detail } = await follow(connection, asked);
  return status === "succeeded" ? "" : `the ${wish.kind} of ${wish.dataStore} is ${status}: ${detail}`;
}

/** What still needs the region: nothing, or what does not end in time. */
async function untilUnneeded({
  connection,
  region,
  alone,
  timeoutMs,
  say,
}: Maintenance): Promise<readonly Need[]> {
  let told = "";
  for (const until = performance.now() + timeoutMs; ; await sleep(everyMs)) {
    const view = await orNotYet(connection.ask((client) => client.status()));
    if (view === null && performance.now() < until) continue;
    if (view === null) return [{ because: "no agent answers", isLasting: false }];
    const staying = servedThere(view, region);
    const lacking = needsFor(view, region).filter(({ isCopy }) => !(alone && isCopy));
    const needs = [
      ...lacking,
      ...(lacking.length === 0 ? awaitedThere(view, region) : []),
      ...staying.map((service) => ({ because: `no other region can serve ${service}`, isLasting: false })),
    ];
    if (needs.length === 0 || until < performance.now() || needs.every(({ isLasting }) => isLasting))
      return needs;
    const text = needs.map(({ because }) => because).join("; ");
    if (text !== told) say(`waiting: ${text}`);
    told = text;
  }
}

/** Why the region cannot take part again; empty: it can. */
async function untilBack({ connection, region, timeoutMs, say }: Maintenance): Promise<string> {
  let told = "";
  for (const until = performance.now() + timeoutMs; ; await sleep(everyMs)) {
    const view = await orNotYet(connection.ask((client) => client.status()));
    const missing = view === null ? "no agent answers" : whyNotBack(view, region);
    if (missing === "" || until < performance.now()) return missing;
    if (missing !== told) say(`waiting: ${missing}`);
    told = missing;
  }
}
