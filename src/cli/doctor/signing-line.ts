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
  const what = `${domain}: DS`;
  const problem = (measured: string, fits: string, advice: string) =>
    measurement("dns-signing", what, measured, {
      fit: "problem",
      fits,
      advice: `resolvers that validate refuse every answer: ${advice}`,
    });
  const warning = (measured: string, fits: string, advice: string) =>
    measurement("dns-signing", what, measured, { fit: "warning", fits, advice });
  const recordsOf = (some: readonly ZoneKey[]) => some.map(({ ds }) => `${domain}. DS ${ds}`).join("; ");
  const numbersOf = (some: readonly ZoneKey[]) => some.map(({ tag }) => tag).join(", ");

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
  const isKnown = ({ ds }: ZoneKey) => parents.some(({ text }) => text === ds);
  const signing = keys.filter(({ signs }) => signs);
  const [known, unknown] = [keys.filter(isKnown), keys.filter((key) => !isKnown(key))];
  const waitMs = 1000 * Math.max(0, ...parents.map(({ ttlSeconds }) => ttlSeconds));
  if (parents.length === 0)
    return warning(
      "no DS record exists, so resolvers do not validate signatures",
      recordsOf(signing),
      `add to the parent zone: ${recordsOf(signing)}`,
    );
  if (!signing.some(isKnown))
    return known.length === 0
      ? problem(
          `DS record for another key: ${parents.map(({ text }) => text).join("; ")}`,
          recordsOf(signing),
          `add to the parent zone: ${recordsOf(signing)}`,
        )
      : problem(
          `DS record for key ${numbersOf(known)}, but key ${numbersOf(signing)} signs`,
          recordsOf(signing),
          `put key ${numbersOf(known)} first in dnssec.keyFiles again, until the parent zone also has ${recordsOf(signing)}`,
        );
  if (unknown.length > 0)
    return warning(
      `DS record for key ${numbersOf(signing)}, which signs; key ${numbersOf(unknown)} has none`,
      recordsOf(keys),
      `if key ${numbersOf(unknown)} is the next one, add ${recordsOf(unknown)} to the parent zone, and put the key first ${describeSpan(waitMs)} later; if it is the old one, remove it from dnssec.keyFiles`,
    );
  const left = parents.filter(({ text }) => !keys.some(({ ds }) => ds === text));
  if (left.length > 0)
    return warning(
      `DS records for key ${numbersOf(signing)}, which signs, and for a key that the zone does not have`,
      recordsOf(keys),
      `remove from the parent zone: ${left.map(({ text }) => `${domain}. DS ${text}`).join("; ")}`,
    );
  const next = keys.filter(({ signs }) => !signs);
  const more = next.length > 0 ? `; key ${numbersOf(next)} has one too` : "";
  const measured = `DS record for key ${numbersOf(signing)}, which signs${more}; resolvers cache it for ${describeSpan(waitMs)}`;
  return measurement("dns-signing", what, measured, { fit: "ok", fits: recordsOf(keys), advice: "" });
}
