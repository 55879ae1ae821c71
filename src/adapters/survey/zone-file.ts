/**
 * Lints a local zone file for errors that edges or secondaries would refuse, and for records without effect.
 */
import { existsSync } from "node:fs";
import { ancestorsOf, formatName, parseName, type WireName } from "../../core/dns/name.ts";
import { typeName, types } from "../../core/dns/record.ts";
import { originOf } from "../../core/dns/service-zone.ts";
import { parseZoneFile, type ZoneFile, zoneFileMaxBytes } from "../../core/dns/zone-file.ts";
import type { DnsZone } from "../../core/model/topology.ts";
import { readZoneText } from "../../host/files/zone-text.ts";

export type ZoneFileSurvey =
  | { readonly kind: "good"; readonly records: number }
  /** Edges refuse the file. */
  | { readonly kind: "refused"; readonly because: string }
  /** A CNAME for the domain itself, which edges ignore. */
  | { readonly kind: "alias-of-domain" }
  /** A CNAME beside other records, with which other name servers refuse the whole zone. */
  | { readonly kind: "alias-beside-others"; readonly name: string }
  /**
   * The domain appears twice because a trailing dot is missing, in `name` or in the target of its `type`
   * record.
   */
  | { readonly kind: "dot-missing"; readonly name: string; readonly type: string | null }
  /** A CNAME that points to a URL, as in a registrar's redirect. */
  | { readonly kind: "alias-to-url"; readonly name: string }
  /** A name with letters beyond ASCII, which clients never ask for in this form. */
  | { readonly kind: "not-ascii"; readonly name: string }
  /** An NS record of the domain for a server that has no copy of the zone, as far as the topology knows. */
  | { readonly kind: "other-server"; readonly name: string }
  /** Several DNAME records for one name, with which other name servers refuse the whole zone. */
  | { readonly kind: "several-redirects"; readonly name: string }
  /** A DNAME above a name that edges manage. Edges drop it. */
  | { readonly kind: "redirect-above-ours"; readonly name: string; readonly below: string }
  /** A name that a DNAME above it occludes. */
  | { readonly kind: "below-redirect"; readonly name: string; readonly above: string };

/** More mistakes of a file are only counted. */
const shownMax = 3;

type Zone = Pick<DnsZone, "domain" | "names" | "servers" | "file"> & Partial<Pick<DnsZone, "secondaries">>;

/** Returns null if the zone has no file, or this account cannot find or read it. */
export function surveyZoneFile(zone: Zone): ZoneFileSurvey | null {
  const { file } = zone;
  if (file === undefined || !existsSync(file)) return null;
  try {
    const { text, include } = readZoneText(file, zoneFileMaxBytes);
    return checkZoneFile(zone, parseZoneFile(text, originOf(zone), include));
  } catch (error) {
    // Edges run as another account.
    if ((error as NodeJS.ErrnoException).code === "EACCES") return null;
    return { kind: "refused", because: (error as Error).message };
  }
}

export function checkZoneFile(zone: Zone, { records, problems }: ZoneFile): ZoneFileSurvey {
  if (problems.length > 0) {
    const messages = problems.slice(0, shownMax).map(({ file, line, message }) => {
      const place = file === undefined ? "" : `${file}, `;
      return `${place}line ${line}: ${message}`;
    });
    const left = problems.length - messages.length;
    return {
      kind: "refused",
      because: [...messages, ...(left > 0 ? [`${left} more errors`] : [])].join("; "),
    };
  }
  const origin = originOf(zone);
  const managedNames = new Set(namesOf(zone, origin));
  const twice = origin.slice(0, -1) + origin;
  const undotted = records.find(({ name, data }) => name.endsWith(twice) || data.includes(twice));
  if (undotted) {
    const type = undotted.name.endsWith(twice) ? null : typeName(undotted.type);
    return { kind: "dot-missing", name: displayName(undotted.name), type };
  }
  const nonAscii = records.find(({ name }) => /[\x80-\xff]/.test(name));
  if (nonAscii) return { kind: "not-ascii", name: displayName(nonAscii.name) };
  const aliases = records.filter(({ type }) => type === types.CNAME);
  if (aliases.some(({ name }) => name === origin)) return { kind: "alias-of-domain" };
  const toUrl = aliases.find(({ data }) => data.includes("://"));
  if (toUrl) return { kind: "alias-to-url", name: displayName(toUrl.name) };
  const aliasOf = new Map(
    aliases.filter(({ name }) => !managedNames.has(name)).map((alias) => [alias.name, alias]),
  );
  const conflicting = records.find(({ name, type, data }) => {
    const alias = aliasOf.get(name);
    return alias !== undefined && (alias.type !== type || alias.data !== data);
  });
  if (conflicting) return { kind: "alias-beside-others", name: displayName(conflicting.name) };
  return (
    checkDnames(records, managedNames, origin) ??
    checkNsRecords(zone, records, origin) ?? { kind: "good", records: records.length }
  );
}

function checkNsRecords(
  { servers, secondaries = [] }: Zone,
  records: ZoneFile["records"],
  origin: WireName,
): ZoneFileSurvey | null {
  // A secondary without a name may be any of them.
  if (servers.length === 0 || secondaries.some(({ name }) => name === undefined)) return null;
  const known = [
    ...servers.map(({ name }) => parseName(name, origin)),
    ...secondaries.map(({ name }) => parseName(`${name}.`)),
  ];
  const other = records.find(
    ({ name, type, data }) => name === origin && type === types.NS && !known.includes(data),
  );
  return other ? { kind: "other-server", name: displayName(other.data) } : null;
}

function checkDnames(
  records: ZoneFile["records"],
  managedNames: ReadonlySet<WireName>,
  origin: WireName,
): ZoneFileSurvey | null {
  const redirects = new Map<WireName, string>();
  for (const { name, type, data } of records) {
    if (type !== types.DNAME) continue;
    if ((redirects.get(name) ?? data) !== data) return { kind: "several-redirects", name: displayName(name) };
    redirects.set(name, data);
  }
  if (redirects.size === 0) return null;
  const redirectAbove = (name: WireName) => ancestorsOf(name, origin).find((above) => redirects.has(above));
  for (const name of managedNames) {
    const above = redirectAbove(name);
    if (above !== undefined)
      return { kind: "redirect-above-ours", name: displayName(above), below: displayName(name) };
  }
  for (const { name } of records) {
    const above = redirectAbove(name);
    if (above !== undefined)
      return { kind: "below-redirect", name: displayName(name), above: displayName(above) };
  }
  return null;
}

/** The names whose records edges generate. */
function namesOf({ names, servers }: Zone, origin: WireName): readonly WireName[] {
  const labels = [...Object.keys(names), ...servers.map(({ name }) => name)];
  return labels.flatMap((label) => parseName(label, origin) ?? []);
}

function displayName(name: WireName): string {
  return formatName(name).slice(0, -1);
}
