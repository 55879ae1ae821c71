/**
 * Synchronizes records at a DNS provider with an HTTP API. UPDATE-1 to UPDATE-4 apply: each atomic request
 * replaces the version marker that was read before it.
 *
 * Cloudflare cannot require that a record is absent, so two edges may both create the first marker. The edge
 * with the newer table replaces both at its next check.
 */

import { isSameIp } from "../model/traffic/network.ts";
import { cloudflare } from "./cloudflare.ts";
import { formatName, type WireName } from "./name.ts";
import type { AddressSet, ProviderApi, ProviderExchange, ProviderRecord, SetChange } from "./provider-api.ts";
import { formatData, types } from "./record.ts";
import { route53 } from "./route53.ts";
import {
  compareVersionMarkers,
  markText,
  markTtlSeconds,
  parseMark,
  type TableVersionMarker,
  versionMarkerNameOf,
} from "./update.ts";
import type { Zone } from "./zone.ts";

const apis = { route53, cloudflare } as const;

export function providerApi(kind: keyof typeof apis, zoneId: string): ProviderApi {
  return apis[kind](zoneId);
}

/** The managed names, and the zone with their desired addresses. */
export interface DesiredRecords {
  readonly names: readonly WireName[];
  readonly from: Zone;
}

export type ProviderDiff =
  | {
      readonly kind: "found";
      /** The version marker records, usually one. */
      readonly marks: readonly ProviderRecord[];
      /** Null if no edge has written to this provider yet. */
      readonly newest: TableVersionMarker | null;
      /** The record sets that differ from the desired state. */
      readonly changes: readonly SetChange[];
    }
  | { readonly kind: "failed"; readonly because: string };

/** Compares the provider's records with the desired ones, without changing them. */
export function* diffRecords(api: ProviderApi, desired: DesiredRecords): ProviderExchange<ProviderDiff> {
  const { origin } = desired.from;
  const listing = yield* api.list(textOf(origin));
  if (listing.kind === "failed") return listing;
  const { records } = listing;
  const markerName = textOf(versionMarkerNameOf(origin));
  const marks = records.filter(({ name, type }) => name === markerName && type === "TXT");
  const versions = marks
    .map(({ text }) => parseMark(text.replace(/^"(.*)"$/, "$1")))
    .filter((mark) => mark !== null);
  if (versions.length < marks.length)
    return { kind: "failed", because: `the TXT record ${markerName} is not from Holdfast: remove it` };
  const changes = addressSets(desired, api.leastTtlSeconds)
    .map((set) => ({
      ...set,
      before: records.filter(({ name, type }) => name === set.name && type === set.type),
    }))
    .filter((change) => !isUpToDate(change));
  const special = changes.flatMap(({ before }) => before).find(({ isSpecial }) => isSpecial);
  if (special) {
    const because = `${special.name} ${special.type} is an alias or has a routing policy: remove it, so that edges can write addresses there`;
    return { kind: "failed", because };
  }
  return { kind: "found", marks, newest: versions.toSorted(compareVersionMarkers).at(-1) ?? null, changes };
}

/** Other edges write the same records, and the loser of a race retries. */
const roundsMax = 8;

/** Returns "" once the provider has this routing table or a newer one, and otherwise an error message. */
export function* syncRecords(
  api: ProviderApi,
  desired: DesiredRecords,
  mark: TableVersionMarker,
): ProviderExchange<string> {
  let refusal = "";
  let markersAtRefusal: string | null = null;
  let fewestChanges = Number.POSITIVE_INFINITY;
  for (let round = 0; round < roundsMax;) {
    const diff = yield* diffRecords(api, desired);
    if (diff.kind === "failed") return diff.because;
    const { marks, newest, changes } = diff;
    const versionOrder = newest === null ? -1 : compareVersionMarkers(newest, mark);
    if (0 < versionOrder || (versionOrder === 0 && !newest?.isUnfinished && marks.length === 1)) return "";
    const currentMarkers = marks.map(({ id, text }) => `${id} ${text}`).join();
    // The marker is unchanged since the last refusal, so a race was not the cause.
    if (markersAtRefusal === currentMarkers) return `the change is refused: ${refusal}`;
    const name = textOf(versionMarkerNameOf(desired.from.origin));
    const batch = nextBatch(api, changes);
    const isUnfinished = batch.length < changes.length;
    const text = `"${markText({ ...mark, isUnfinished })}"`;
    const response = yield api.write({ name, text, ttlSeconds: markTtlSeconds, before: marks }, batch);
    refusal = api.refusalIn(response);
    if (refusal === "" && marks.length > 0 && !isUnfinished) return "";
    markersAtRefusal = refusal === "" ? null : currentMarkers;
    if (refusal !== "" || fewestChanges <= changes.length) round++;
    fewestChanges = Math.min(fewestChanges, changes.length);
  }
  return "other edges keep changing the DNS records concurrently";
}

/**
 * UPDATE-4: selects the changes that fit into one request. Address changes come before TTL changes, because
 *   clients wait for them.
 */
function nextBatch(api: ProviderApi, changes: readonly SetChange[]): readonly SetChange[] {
  const changesAddresses = ({ before, addresses }: SetChange) =>
    before.length !== addresses.length ||
    !before.every(({ text }) => addresses.some((address) => isSameIp(address, text)));
  const ordered = [
    ...changes.filter(changesAddresses),
    ...changes.filter((change) => !changesAddresses(change)),
  ];
  let share = 0;
  const end = ordered.findIndex((change) => {
    share += api.shareOf(change);
    return 1 < share;
  });
  return end < 0 ? ordered : ordered.slice(0, Math.max(1, end));
}

function textOf(name: WireName): string {
  return formatName(name).slice(0, -1);
}

function addressSets({ names, from }: DesiredRecords, leastTtlSeconds: number): readonly AddressSet[] {
  return names.flatMap((name) => {
    const sets = (["A", "AAAA"] as const).map((type) => {
      const { ttlSeconds = 0, data = [] } = from.nodes.get(name)?.get(types[type]) ?? {};
      const addresses = data.map((each) => formatData(types[type], each));
      return { name: textOf(name), type, ttlSeconds: Math.max(leastTtlSeconds, ttlSeconds), addresses };
    });
    // Never remove all addresses of a name.
    return sets.some(({ addresses }) => addresses.length > 0) ? sets : [];
  });
}

function isUpToDate({ before, addresses, ttlSeconds }: SetChange): boolean {
  return (
    before.length === addresses.length &&
    before.every(
      (record) =>
        !record.isSpecial &&
        (record.isProxied || record.ttlSeconds === ttlSeconds) &&
        addresses.some((address) => isSameIp(address, record.text)),
    )
  );
}
