/**
 * Copies finished control store records into the audit log, which outlives the store and is tamper-evident
 * (PROOF-OF-1).
 */
import type { Topology } from "../../core/model/topology.ts";
import { version } from "../../core/model/version.ts";
import { evidenceIn, keepsEvidence } from "../../core/review/evidence.ts";
import { digest } from "../../host/digest.ts";
import type { StoredRecord } from "../../ports/store.ts";
import type { Audit } from "./audit.ts";

interface Options {
  readonly topology: Topology;
  readonly region: string;
  readonly audit: Pick<Audit, "note">;
  /** False during the initial read of the store, whose records were already copied. */
  readonly isLoaded: () => boolean;
}

/** Every agent records the evidence, and the chain keeps the first entry (TRAIL-2). */
export function createEvidence({ topology, region, audit, isLoaded }: Options) {
  const recordedIds = new Set<string>();
  const rtoMs = Math.min(...topology.services.map(({ objectives }) => objectives.rtoMs));
  return ({ key, value }: Pick<StoredRecord, "key" | "value">): void => {
    const found = evidenceIn(key, value);
    if (found === null) return;
    const { why, evidence } = found;
    const id = `${why}/${digest(String(evidence.record)).slice(0, 16)}`;
    if (!recordedIds.has(id) && isLoaded())
      void audit.note({
        id,
        who: `agent ${region}`,
        how: "rule",
        act: keepsEvidence,
        on: "",
        outcome: "done",
        epoch: 0,
        why,
        evidence: { ...evidence, version, topology: topology.digest.slice(0, 12), rtoMs },
      });
    recordedIds.add(id);
  };
}
