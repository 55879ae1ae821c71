/** Doctor's DNSSEC check, which compares the zone's keys with the DS records in the parent zone. */

import type { ZoneKey } from "../../adapters/adapters.ts";
import type { Diagnostic } from "../../core/model/diagnostic.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import { measurement } from "../output/measurement.ts";

export interface Signing {
  readonly domain: string;
  /** Whether the topology enables DNSSEC. */
  readonly isWanted: boolean;
  /** Keys that the zone publishes. */
  readonly keys: readonly ZoneKey[];
  /** DS records of the parent zone. */
  readonly parents: readonly { readonly text: string; readonly ttlSeconds: number }[];
}

/** Returns null if DNSSEC is off in both the zone and its parent. */
export function signingLine({ domain, isWanted, keys, parents }: Signing): Diagnostic | null {
  const subject = `${domain}: DS`;
  const problem = (measured: string, fits: string, advice: string) =>
    measurement("dns-signing", subject, measured, {
      fit: "problem",
      fits,
      advice: `resolvers that validate refuse every answer: ${advice}`,
    });
  const warning = (measured: string, fits: string, advice: string) =>
    measurement("dns-signing", subject, measured, { fit: "warning", fits, advice });
  const recordsOf = (subset: readonly ZoneKey[]) => subset.map(({ ds }) => `${domain}. DS ${ds}`).join("; ");
  const keyTagsOf = (subset: readonly ZoneKey[]) => subset.map(({ tag }) => tag).join(", ");

  if (keys.length === 0) {
    if (parents.length > 0)
      return problem(
        "a DS record exists, but the edges do not sign the zone",
        "none",
        isWanted
          ? "restart the edges, which then sign the zone"
          : "remove the DS record from the parent zone, or sign the zone again (dnssec)",
      );
    if (!isWanted) return null;
    return warning(
      "the edges do not sign the zone yet",
      "signatures",
      "restart the edges, one after the other",
    );
  }
  const hasDsRecord = ({ ds }: ZoneKey) => parents.some(({ text }) => text === ds);
  const signing = keys.filter(({ signs }) => signs);
  const [known, unknown] = [keys.filter(hasDsRecord), keys.filter((key) => !hasDsRecord(key))];
  const waitMs = 1000 * Math.max(0, ...parents.map(({ ttlSeconds }) => ttlSeconds));
  if (parents.length === 0)
    return warning(
      "no DS record exists, so resolvers do not validate signatures",
      recordsOf(signing),
      `add to the parent zone: ${recordsOf(signing)}`,
    );
  if (!signing.some(hasDsRecord))
    return known.length === 0
      ? problem(
          `DS record for another key: ${parents.map(({ text }) => text).join("; ")}`,
          recordsOf(signing),
          `add to the parent zone: ${recordsOf(signing)}`,
        )
      : problem(
          `DS record for key ${keyTagsOf(known)}, but key ${keyTagsOf(signing)} signs`,
          recordsOf(signing),
          `put key ${keyTagsOf(known)} first in dnssec.keyFiles again, until the parent zone also has ${recordsOf(signing)}`,
        );
  if (unknown.length > 0)
    return warning(
      `DS record for key ${keyTagsOf(signing)}, which signs; key ${keyTagsOf(unknown)} has none`,
      recordsOf(keys),
      `if key ${keyTagsOf(unknown)} is the next one, add ${recordsOf(unknown)} to the parent zone, and put the key first ${describeSpan(waitMs)} later; if it is the old one, remove it from dnssec.keyFiles`,
    );
  const orphaned = parents.filter(({ text }) => !keys.some(({ ds }) => ds === text));
  if (orphaned.length > 0)
    return warning(
      `DS records for key ${keyTagsOf(signing)}, which signs, and for a key that the zone does not have`,
      recordsOf(keys),
      `remove from the parent zone: ${orphaned.map(({ text }) => `${domain}. DS ${text}`).join("; ")}`,
    );
  const next = keys.filter(({ signs }) => !signs);
  const more = next.length > 0 ? `; key ${keyTagsOf(next)} has one too` : "";
  const measured = `DS record for key ${keyTagsOf(signing)}, which signs${more}; resolvers cache it for ${describeSpan(waitMs)}`;
  return measurement("dns-signing", subject, measured, { fit: "ok", fits: recordsOf(keys), advice: "" });
}
