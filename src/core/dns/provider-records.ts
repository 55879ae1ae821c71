/**
 * Names at a provider that takes changes over HTTP only. UPDATE-1 to UPDATE-4 hold as for other servers: a change replaces the mark
 * that was read before it, in one request that happens as a whole or not at all.
 *
 * At Cloudflare nothing can be required to be absent. When two edges write the first mark at the same time, both are accepted, and
 * the edge with the newer table replaces both when it looks again.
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

/** Names and their addresses, as they are to be. */
export interface DesiredRecords {
  readonly names: readonly WireName[];
  readonly from: Zone;
}

export type ProviderDiff =
  | {
      readonly kind: "found";
      /** Usually one. */
      readonly marks: readonly ProviderRecord[];
      /** null: no edge has written there yet. */
      readonly newest: TableVersionMarker | null;
      /** What is not as it is to be. */
      readonly changes: readonly SetChange[];
    }
  | { readonly kind: "failed"; readonly because: string };

/** Changes nothing. */
export function* diffRecords(api: ProviderApi, wanted: DesiredRecords): ProviderExchange<ProviderDiff> {
  const { origin } = wanted.from;
  const listing = yield* api.list(textOf(origin));
  if (listing.kind === "failed") return listing;
  const { records } = listing;
  const markName = textOf(versionMarkerNameOf(origin));
  const marks = records.filter(({ name, type }) => name === markName && type === "TXT");
  const tables = marks
    .map(({ text }) => parseMark(text.replace(/^"(.*)"$/, "$1")))
    .filter((mark) => mark !== null);
  if (tables.length < marks.length)
    return { kind: "failed", because: `the TXT record ${markName} is not from Holdfast: remove it` };
  const changes = addressSets(wanted, api.leastTtlSeconds)
    .map((set) => ({
      ...set,
      before: records.filter(({ name, type }) => name === set.name && type === set.type),
    }))
    .filter((change) => !isDone(change));
  const special = changes.flatMap(({ before }) => before).find(({ isSpecial }) => isSpecial);
  if (special) {
    const because = `${special.name} ${special.type} is an alias or has a routing policy: remove it, so that edges can write addresses there`;
    return { kind: "failed", because };
  }
  return { kind: "found", marks, newest: tables.toSorted(compareVersionMarkers).at(-1) ?? null, changes };
}

/** Other edges write the same names. The one that comes second looks again. */
const roundsMax = 8;

/** Why the provider does not have this table, or a newer one; empty: it has. */
export function* syncRecords(
  api: ProviderApi,
  wanted: DesiredRecords,
  mark: TableVersionMarker,
): ProviderExchange<string> {
  let refusal = "";
  let refusedAt: string | null = null;
  let left = Number.POSITIVE_INFINITY;
  for (let round = 0; round < roundsMax; ) {
    const look = yield* diffRecords(api, wanted);
    if (look.kind === "failed") return look.because;
    const { marks, newest, changes } = look;
    const ahead = newest === null ? -1 : compareVersionMarkers(newest, mark);
    if (0 < ahead || (ahead === 0 && !newest?.isUnfinished && marks.length === 1)) return "";
    const seen = marks.map(({ id, text }) => `${id} ${text}`).join();
    // Refused although no other edge has written: the reason is another one.
    if (refusedAt === seen) return `the change is refused: ${refusal}`;
    const name = textOf(versionMarkerNameOf(wanted.from.origin));
    const part = fitting(api, changes);
    const isUnfinished = part.length < changes.length;
    const text = `"${markText({ ...mark, isUnfinished })}"`;
    const answer = yield api.write({ name, text, ttlSeconds: markTtlSeconds, before: marks }, part);
    refusal = api.refusalIn(answer);
    if (refusal === "" && marks.length > 0 && !isUnfinished) return "";
    refusedAt = refusal === "" ? null : seen;
    if (refusal !== "" || left <= changes.length) round++;
    left = Math.min(left, changes.length);
  }
  return "other edges keep changing the DNS records concurrently";
}

/** UPDATE-4. Those first that lead elsewhere: people wait for them, and not for another TTL. */
function fitting(api: ProviderApi, changes: readonly SetChange[]): readonly SetChange[] {
  const isMoved = ({ before, addresses }: SetChange) =>
    before.length !== addresses.length ||
    !before.every(({ text }) => addresses.some((address) => isSameIp(address, text)));
  const ordered = [...changes.filter(isMoved), ...changes.filter((change) => !isMoved(change))];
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
    // A name without any address would be an empty answer: it stays as it is.
    return sets.some(({ addresses }) => addresses.length > 0) ? sets : [];
  });
}

function isDone({ before, addresses, ttlSeconds }: SetChange): boolean {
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
