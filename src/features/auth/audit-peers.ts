/** Chooses the host from which to fetch missed entries of the audit log. */
import { parseAuditEntry } from "../../core/auth/chain.ts";

/**
 * Asks the peers in turn until one has the entry that follows `after` (TRAIL-4). If none has it, returns the lines
 * that begin earliest. `read` returns no lines for an unreachable peer.
 */
export async function fetchEarliest<Peer>(
  peers: readonly Peer[],
  after: number,
  read: (peer: Peer) => Promise<readonly string[]>,
): Promise<readonly string[]> {
  let earliest: readonly string[] = [];
  for (const peer of peers) {
    const lines = await read(peer);
    if (firstNumberOf(lines) < firstNumberOf(earliest)) earliest = lines;
    if (firstNumberOf(earliest) <= after + 1) break;
  }
  return earliest;
}

function firstNumberOf(lines: readonly string[]): number {
  for (const line of lines) {
    const entry = parseAuditEntry(line);
    if (entry) return entry.n;
  }
  return Number.POSITIVE_INFINITY;
}
