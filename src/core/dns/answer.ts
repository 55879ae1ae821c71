/**
 * Authoritative lookup in a zone (RFC 1034 section 4.3.2, RFC 4592, RFC 6672, RFC 4035 section 3.1).
 *
 * It never recurses, and returns no data from outside the zone.
 */
import { compareNames, isWithin, parentOf, replaceSuffix, type WireName } from "./name.ts";
import { type RecordSet, recordSet, types } from "./record.ts";
import { cutAbove, negativeTtlOf, soaOf, type Zone, type ZoneNode } from "./zone.ts";

export interface OwnedSet {
  readonly name: WireName;
  readonly set: RecordSet;
}

export interface Answer {
  /** `name-too-long` means that a DNAME substitution overflowed (YXDOMAIN). */
  readonly code: "found" | "no-such-name" | "name-too-long";
  /** False for a referral. */
  readonly isAuthoritative: boolean;
  readonly answers: readonly OwnedSet[];
  readonly authority: readonly OwnedSet[];
  readonly additional: readonly OwnedSet[];
}

/** The longest CNAME chain that is followed within the zone. */
const aliasesMax = 8;

/**
 * `name` must be within the zone. With `dnssecOk`, a signed zone adds NSEC records that prove nonexistence.
 */
export function answerFrom(zone: Zone, name: WireName, type: number, dnssecOk: boolean): Answer {
  const answers: OwnedSet[] = [];
  const nsecOwners = new Set<WireName>();
  const negativeAnswer = (code: Answer["code"]): Answer => {
    const authority = [
      { name: zone.origin, set: negativeSoa(zone) },
      ...(dnssecOk ? nsecRecords(zone, nsecOwners) : []),
    ];
    return { code, isAuthoritative: true, answers, authority, additional: [] };
  };
  const positiveAnswer = (): Answer => ({
    code: "found",
    isAuthoritative: true,
    answers,
    authority: dnssecOk ? nsecRecords(zone, nsecOwners) : [],
    additional: addressesFor(zone, answers),
  });

  let qname = name;
  for (let hops = 0; hops <= aliasesMax; hops++) {
    const cut = cutAbove(zone, qname);
    // The parent side of a zone cut is authoritative for DS.
    if (cut !== null && !(cut === qname && type === types.DS))
      return answers.length > 0 ? positiveAnswer() : referral(zone, cut, dnssecOk);
    let node = zone.nodes.get(qname);
    if (node === undefined) {
      const encloser = closestEncloser(zone, qname);
      const redirect = zone.nodes.get(encloser)?.get(types.DNAME);
      if (redirect !== undefined) {
        if (!answers.some(({ set }) => set === redirect)) answers.push({ name: encloser, set: redirect });
        const target = replaceSuffix(qname, encloser, redirect.data[0] as string);
        if (target === null) return { ...positiveAnswer(), code: "name-too-long" };
        // The synthesized CNAME is unsigned. Validating resolvers derive it from the signed DNAME.
        node = new Map([[types.CNAME, recordSet(types.CNAME, redirect.ttlSeconds, [target])]]);
      } else {
        const wildcard = `\x01*${encloser}`;
        node = zone.nodes.get(wildcard);
        nsecOwners.add(coveringName(zone, qname));
        if (node === undefined) {
          nsecOwners.add(coveringName(zone, wildcard));
          return negativeAnswer("no-such-name");
        }
        if (!node.has(type) && !node.has(types.CNAME)) nsecOwners.add(wildcard);
      }
    }
    const found = setsOf(node, type);
    for (const set of found) answers.push({ name: qname, set });
    if (found.length > 0) return positiveAnswer();
    const alias = node.get(types.CNAME);
    if (answers.some((each) => each.name === qname)) return positiveAnswer();
    if (alias === undefined) {
      if (zone.nodes.has(qname)) nsecOwners.add(coveringName(zone, qname));
      return negativeAnswer("found");
    }
    answers.push({ name: qname, set: alias });
    qname = alias.data[0] as string;
    if (!isWithin(qname, zone.origin)) return positiveAnswer();
  }
  return positiveAnswer();
}

function setsOf(node: ZoneNode, type: number): readonly RecordSet[] {
  if (type === types.ANY) return [...node.values()];
  const set = node.get(type);
  return set === undefined ? [] : [set];
}

function referral(zone: Zone, cut: WireName, dnssecOk: boolean): Answer {
  const node = zone.nodes.get(cut) as ZoneNode;
  const servers = { name: cut, set: unsigned(node.get(types.NS) as RecordSet) };
  const keys = node.get(types.DS);
  const proof = keys ? [{ name: cut, set: keys }] : nsecRecords(zone, new Set([coveringName(zone, cut)]));
  return {
    code: "found",
    isAuthoritative: false,
    answers: [],
    authority: [servers, ...(dnssecOk ? proof : [])],
    additional: addressesFor(zone, [servers]),
  };
}

/** The NS records of a delegation belong to the child zone, so the parent does not sign them. */
function unsigned({ signatures: _signatures, ...set }: RecordSet): RecordSet {
  return set;
}

function negativeSoa(zone: Zone): RecordSet {
  return { ...soaOf(zone), ttlSeconds: negativeTtlOf(zone) };
}

/** The offset of the target name in each type's RDATA. */
const targetOffsets: ReadonlyMap<number, number> = new Map([
  [types.NS, 0],
  [types.MX, 2],
  [types.SRV, 6],
]);

/** Returns in-zone addresses for the additional section. */
function addressesFor(zone: Zone, sets: readonly OwnedSet[]): readonly OwnedSet[] {
  const hosts = new Set(
    sets.flatMap(({ set }) => {
      const at = targetOffsets.get(set.type);
      return at === undefined ? [] : set.data.map((data) => data.slice(at));
    }),
  );
  return [...hosts].flatMap((name) =>
    [types.A, types.AAAA].flatMap((type) => {
      const set = zone.nodes.get(name)?.get(type);
      return set === undefined ? [] : [{ name, set }];
    }),
  );
}

function closestEncloser(zone: Zone, name: WireName): WireName {
  let ancestor = parentOf(name);
  while (!zone.nodes.has(ancestor)) ancestor = parentOf(ancestor);
  return ancestor;
}

/** Returns the owner of the NSEC record that matches or covers `name`, or "" in an unsigned zone. */
function coveringName({ chain }: Zone, name: WireName): WireName {
  let [low, high] = [0, chain.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (compareNames(chain[middle] as WireName, name) <= 0) low = middle + 1;
    else high = middle;
  }
  return chain[low - 1] ?? "";
}

function nsecRecords(zone: Zone, names: ReadonlySet<WireName>): readonly OwnedSet[] {
  return [...names].flatMap((name) => {
    const set = zone.nodes.get(name)?.get(types.NSEC);
    return set === undefined ? [] : [{ name, set }];
  });
}
