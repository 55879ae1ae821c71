/**
 * The audit log's hash chain. Each JSON line has a number, the previous line's hash and its own hash.
 *
 * - AUDIT-1. An entry is a line of text, and its hash covers every byte. It is never re-serialized.
 * - AUDIT-2. The control store accepts each number once, which orders concurrent writers.
 * - AUDIT-3. Each region has its own copy. A modified copy differs from the others even if its hashes are
 *   recomputed.
 */
import { type AuditDraft, type AuditEntry, auditBytesMax } from "../model/access/audit.ts";
import type { HostName } from "../model/id.ts";

export interface Link {
  readonly n: number;
  readonly hash: string;
}

export const firstLink: Link = { n: 0, hash: "" };

type Digest = (text: string) => string;

/** AUDIT-1 */
export function lineAfter(last: Link, draft: AuditDraft, digest: Digest): string {
  const text = JSON.stringify({ schema: 1, n: last.n + 1, ...draft, before: last.hash });
  return `${text.slice(0, -1)},"hash":"${digest(text)}"}`;
}

/** Returns null for a malformed or truncated line. `isIntact` checks the hash. */
export function parseAuditEntry(line: string): AuditEntry | null {
  try {
    const entry = JSON.parse(line) as AuditEntry;
    const isValid =
      Number.isSafeInteger(entry?.n) && typeof entry.hash === "string" && typeof entry.before === "string";
    return isValid ? entry : null;
  } catch {
    return null;
  }
}

const hashSuffix = /,"hash":"([0-9a-f]{64})"\}$/;

export function isIntact(line: string, digest: Digest): boolean {
  const found = hashSuffix.exec(line);
  return found !== null && digest(`${line.slice(0, found.index)}}`) === found[1];
}

export interface Copy {
  readonly region: HostName;
  /** The lines exactly as stored, oldest first. */
  readonly lines: readonly string[];
  /** The number of the newest entry that the agent has written. */
  readonly end?: number | undefined;
}

/** An integrity violation in one region's copy. */
export interface AuditViolation {
  readonly region: HostName;
  /** The entry's number, or 0 if no specific entry is affected. */
  readonly n: number;
  readonly kind: "edited" | "gap" | "cut" | "differs";
  readonly because: string;
}

/** Verifies each region's copy, and compares the copies. Returns an empty list if all are intact. */
export function verifyAuditCopies(copies: readonly Copy[], digest: Digest): readonly AuditViolation[] {
  const internal = copies.flatMap((copy) => verifyCopy(copy, digest));
  const indexed = copies.map(({ region, lines }) => ({
    region,
    lines: new Map(
      lines.flatMap((line) => {
        const entry = parseAuditEntry(line);
        return entry ? [[entry.n, line] as const] : [];
      }),
    ),
  }));
  const truncated = findShortCopies(copies).flatMap(
    ({ region, last, end, longer, hadMore }): AuditViolation[] => {
      if (!hadMore) return [];
      const because = `ends at entry ${last}, and ${regionsWithVerb(longer)} ${end}`;
      return [{ region, n: last, kind: "cut", because }];
    },
  );
  const firstNumbers = indexed.map(({ lines }) => Math.min(...lines.keys()));
  const start = Math.min(...firstNumbers);
  const missingStart = copies.flatMap(({ region, lines }, index): AuditViolation[] => {
    const at = firstNumbers[index] ?? start;
    const bytes = lines.reduce((sum, line) => sum + line.length, 0);
    // A full copy drops its oldest entries.
    if (lines.length === 0 || at === start || auditBytesMax / 2 < bytes) return [];
    return [{ region, n: start, kind: "gap", because: `entries ${start} to ${at - 1} are missing` }];
  });
  const edited = new Set(
    internal.filter(({ kind }) => kind === "edited").map(({ region, n }) => `${region} ${n}`),
  );
  return [...internal, ...missingStart, ...truncated, ...findDivergences(indexed, edited)];
}

/** Finds regions that have not received the newest entries yet. This is lag, not tampering. */
export function findLaggingCopies(
  copies: readonly Copy[],
): readonly Pick<AuditViolation, "region" | "because">[] {
  return findShortCopies(copies).flatMap(({ region, last, end, longer, hadMore }) =>
    hadMore
      ? []
      : [{ region, because: `lacks entries ${last + 1} to ${end}, which ${regionsWithVerb(longer)}` }],
  );
}

const regionsWithVerb = (regions: readonly string[]) =>
  `${regions.join(", ")} ${regions.length === 1 ? "has" : "have"}`;

/**
 * Finds copies that end earlier than others. `hadMore` indicates truncation: the agent reports a later entry,
 * or created one of the missing entries.
 */
function findShortCopies(copies: readonly Copy[]) {
  const ends = copies.map(({ lines }) => Math.max(0, ...lines.map((line) => parseAuditEntry(line)?.n ?? 0)));
  const end = Math.max(0, ...ends);
  const longer = copies.filter((_, index) => ends[index] === end);
  return copies.flatMap(({ region, end: written = 0 }, index) => {
    const last = ends[index] ?? 0;
    if (last === end) return [];
    const missing = longer.flatMap(({ lines }) => lines).map(parseAuditEntry);
    const isOwn = missing.some((entry) => entry !== null && last < entry.n && entry.region === region);
    return [{ region, last, end, longer: longer.map((one) => one.region), hadMore: last < written || isOwn }];
  });
}

/**
 * AUDIT-3: reports the first entry at which each region differs from the majority. A tie reports both sides.
 */
function findDivergences(
  copies: readonly { readonly region: HostName; readonly lines: ReadonlyMap<number, string> }[],
  edited: ReadonlySet<string>,
): readonly AuditViolation[] {
  const reported = new Set<HostName>();
  const violations: AuditViolation[] = [];
  const numbers = [...new Set(copies.flatMap(({ lines }) => [...lines.keys()]))].sort((a, b) => a - b);
  for (const n of numbers) {
    const withEntry = copies.filter(({ region, lines }) => lines.has(n) && !edited.has(`${region} ${n}`));
    const first = withEntry[0]?.lines.get(n);
    if (withEntry.every(({ lines }) => lines.get(n) === first)) continue;
    const matching = (line: string | undefined) => withEntry.filter(({ lines }) => lines.get(n) === line);
    for (const { region, lines } of withEntry) {
      const others = withEntry.length - matching(lines.get(n)).length;
      if (reported.has(region) || others < matching(lines.get(n)).length) continue;
      reported.add(region);
      const from = withEntry.filter((one) => one.lines.get(n) !== lines.get(n)).map((one) => one.region);
      violations.push({
        region,
        n,
        kind: "differs",
        because: `from entry ${n} on it differs from ${from.join(", ")}, although its hashes are valid`,
      });
    }
  }
  return violations;
}

function verifyCopy({ region, lines }: Copy, digest: Digest): readonly AuditViolation[] {
  const violations: AuditViolation[] = [];
  let last: Link | null = null;
  for (const line of lines) {
    const entry = parseAuditEntry(line);
    const at: number = entry?.n ?? (last?.n ?? 0) + 1;
    const isValid = entry !== null && isIntact(line, digest);
    if (!isValid) {
      const because = `entry ${at} was changed: its text does not match its hash`;
      violations.push({ region, n: at, kind: "edited", because });
    } else if (last !== null && entry.n !== last.n + 1) {
      const because =
        entry.n <= last.n
          ? `entry ${entry.n} comes after entry ${last.n}`
          : `entries ${last.n + 1} to ${entry.n - 1} are missing`;
      violations.push({ region, n: last.n + 1, kind: "gap", because });
    } else if (last !== null && entry.before !== last.hash && last.hash !== "") {
      const because = `entry ${at} does not follow the stored entry ${last.n}: one of them was replaced`;
      violations.push({ region, n: at, kind: "edited", because });
    }
    // The hash of a changed entry says nothing about the next one.
    last = { n: at, hash: isValid ? entry.hash : "" };
  }
  return violations;
}
