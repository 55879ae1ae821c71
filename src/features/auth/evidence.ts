/**
 * Copies finished control store records into the audit log, which outlives the store and is tamper-evident
 * (PROOF-OF-1), and reads them back after they have left the store (PAST-2).
 */
import { parseAuditEntry } from "../../core/auth/chain.ts";
import type { AuditDraft } from "../../core/model/access/audit.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { version } from "../../core/model/version.ts";
import { copyOf, evidenceIn, keepsEvidence, keptIn } from "../../core/review/evidence.ts";
import { digest } from "../../host/digest.ts";
import type { KeptRecords } from "../../ports/audit.ts";
import type { ClockReadings } from "../../ports/clock.ts";
import type { StoredRecord } from "../../ports/store.ts";
import type { Audit } from "./audit.ts";

interface Options {
  readonly topology: Topology;
  readonly region: string;
  readonly audit: Pick<Audit, "note" | "read" | "end">;
  readonly clock: ClockReadings;
  /** False during the initial read of the store, whose records were already copied. */
  readonly isLoaded: () => boolean;
}

export interface Evidence extends KeptRecords {
  /** Handles a changed record of the control store. */
  receive(record: Pick<StoredRecord, "key" | "value">): void;
  /** Handles a deleted record of the control store. */
  forget(key: string): void;
  /** Frees the index of the log if it is old. Called periodically. */
  release(): void;
}

/** The newest copy of each record, by key. `n` is the number of its audit entry. */
type Index = Map<string, { readonly n: number; readonly digest: string; readonly outline: string }>;

/** The index is built on demand, and kept for this long: an idle agent's memory does not depend on its history. */
const indexMs: SpanMs = 240_000;
/** About one file of the log. Other work runs between pages. */
const pageLines = 2000;

/** Every agent records the evidence, and the chain keeps the first entry (TRAIL-2). */
export function createEvidence({ topology, region, audit, clock, isLoaded }: Options): Evidence {
  /** The ID of the last audit entry for each record that is in the store. */
  const recordedIds = new Map<string, string>();
  const rtoMs = Math.min(...topology.services.map(({ objectives }) => objectives.rtoMs));
  const inForce = { version, topology: topology.digest.slice(0, 12), rtoMs };
  const note = (copy: Pick<AuditDraft, "why" | "evidence">) =>
    audit.note({
      id: idOf(copy),
      who: `agent ${region}`,
      how: "rule",
      act: keepsEvidence,
      on: "",
      outcome: "done",
      epoch: 0,
      ...copy,
    });

  let cached: { readonly at: InstantMs; readonly index: Index; last: number; done: Promise<void> } | null =
    null;
  const readIndex = async (): Promise<Index> => {
    cached ??= { at: clock.now(), index: new Map(), last: 0, done: Promise.resolve() };
    const scan = cached;
    const extend = async () => {
      while (scan.last < audit.end) {
        const { end } = audit;
        const lines = await audit.read(scan.last, pageLines);
        const last = Math.max(scan.last, ...lines.map((line) => addEntry(scan.index, line)));
        scan.last = last === scan.last ? end : last;
      }
    };
    scan.done = scan.done.then(extend, extend);
    await scan.done;
    return scan.index;
  };
  const get: KeptRecords["get"] = async (key) => {
    const n = (await readIndex()).get(key)?.n;
    const [line = ""] = n === undefined ? [] : await audit.read(n - 1, 1);
    const entry = parseAuditEntry(line);
    const found = entry && keptIn(entry);
    return found?.key === key ? { ...found, revision: 0 } : null;
  };

  return {
    get,
    async list(prefix, detail) {
      const records: StoredRecord[] = [];
      for (const [key, { outline }] of [...(await readIndex())]) {
        if (!key.startsWith(prefix)) continue;
        const record = detail === "whole" ? await get(key) : { key, value: outline, revision: 0 };
        if (record) records.push(record);
      }
      return records;
    },
    async keep({ key, value }) {
      if ((await readIndex()).get(key)?.digest === digest(value)) return true;
      await note(copyOf(key, value));
      return false;
    },
    receive({ key, value }) {
      const found = evidenceIn(key, value);
      if (found === null) return;
      if (recordedIds.get(key) !== idOf(found) && isLoaded())
        void note({ ...found, evidence: { ...found.evidence, ...inForce } });
      recordedIds.set(key, idOf(found));
    },
    forget: (key) => void recordedIds.delete(key),
    release() {
      if (cached && cached.at + indexMs < clock.now()) cached = null;
    },
  };
}

function idOf({ why, evidence }: Pick<AuditDraft, "why" | "evidence">): string {
  return `${why}/${digest(String(evidence.record)).slice(0, 16)}`;
}

/** Returns the entry's number, or 0 if the line is corrupt. */
function addEntry(index: Index, line: string): number {
  const entry = parseAuditEntry(line);
  const found = entry && keptIn(entry);
  if (found)
    index.set(found.key, { n: entry.n, digest: digest(found.value), outline: outlineOf(found.value) });
  return entry?.n ?? 0;
}

/** Empties the timeline of an incident (`steps`) or of an alert's evidence (`changes`). */
function outlineOf(text: string): string {
  try {
    const record = JSON.parse(text) as Readonly<Record<string, unknown>>;
    const timelines = ["steps", "changes"].filter((name) => name in record).map((name) => [name, []]);
    return JSON.stringify({ ...record, ...Object.fromEntries(timelines) });
  } catch {
    return "";
  }
}
