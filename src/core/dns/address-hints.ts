/**
 * Removes address hints from HTTPS and SVCB records whose target follows the routing table. Browsers use the
 * hints before resolving the target (RFC 9460 section 7.3), so a stale hint would send them to a lost region.
 */
import { lowerCase, type WireName } from "./name.ts";
import { readU16, types, u16 } from "./record.ts";
import type { ZoneRecord } from "./zone-file.ts";

const keys = { mandatory: 0, ipv4hint: 4, ipv6hint: 6 } as const;
const isHint = (key: number) => key === keys.ipv4hint || key === keys.ipv6hint;
const aliasesMax = 8;

/** `dynamicNames` get their addresses from the routing table. `records` come from the zone file. */
export function withoutHints(
  records: readonly ZoneRecord[],
  dynamicNames: ReadonlySet<WireName>,
): readonly ZoneRecord[] {
  const aliases = new Map(
    records.filter(({ type }) => type === types.CNAME).map(({ name, data }) => [name, data]),
  );
  const isDynamic = (name: WireName) => {
    let canonicalName = name;
    for (let steps = 0; steps < aliasesMax && aliases.has(canonicalName); steps++)
      canonicalName = aliases.get(canonicalName) ?? canonicalName;
    return dynamicNames.has(canonicalName);
  };
  return records.map((record) => {
    const { name, type, data } = record;
    if (type !== types.HTTPS && type !== types.SVCB) return record;
    let end = 2;
    while (data.charCodeAt(end) > 0) end += 1 + data.charCodeAt(end);
    const target = lowerCase(data.slice(2, end + 1));
    if (!isDynamic(target === "\0" ? name : target)) return record;
    return { ...record, data: data.slice(0, end + 1) + stripHints(data.slice(end + 1)) };
  });
}

function stripHints(params: string): string {
  let kept = "";
  for (let at = 0; at + 4 <= params.length;) {
    const key = readU16(params, at);
    const next = at + 4 + readU16(params, at + 2);
    const value = params.slice(at + 4, next);
    if (key === keys.mandatory) {
      const mandatoryKeys = (value.match(/../gs) ?? []).filter((each) => !isHint(readU16(each, 0))).join("");
      if (mandatoryKeys !== "") kept += u16(key) + u16(mandatoryKeys.length) + mandatoryKeys;
    } else if (!isHint(key)) kept += params.slice(at, next);
    at = next;
  }
  return kept;
}
