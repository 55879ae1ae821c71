/** Which recovery of the control store this host knows, and which ones the members of etcd have. */
import { join } from "node:path";
import { openMemberReaders } from "../../../adapters/adapters.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { Topology } from "../../../core/model/topology.ts";
import type { Membership, Recovery } from "../../../features/store-recovery/decisions.ts";
import { decodeMembership, decodeRecovery } from "../../../features/store-recovery/record.ts";
import { replaceFile } from "../../../host/files/atomic-file.ts";
import { readTextIfAny } from "../../../host/files/text-file.ts";

const membershipFile = (stateDir: string) => join(stateDir, "recovery.json");

/** Returns null if this host knows no recovery. */
export function readMembership(stateDir: string): Membership | null {
  const file = membershipFile(stateDir);
  const text = readTextIfAny(file);
  const membership = text === null ? null : decodeMembership(text);
  if (text === null || membership !== null) return membership;
  throw new HoldfastError(
    "HOLDFAST_STORE_CORRUPT",
    `${file} is damaged: remove it while this host reaches the others, and run "holdfast join"`,
  );
}

export function saveMembership(stateDir: string, membership: Membership): void {
  replaceFile(membershipFile(stateDir), `${JSON.stringify(membership)}\n`, 0o644);
}

/** Returns the recovery of each endpoint that responds and has one. */
export async function findRecoveries(
  topology: Topology,
  secretsDir: string,
): Promise<ReadonlyMap<string, Recovery>> {
  const found = new Map<string, Recovery>();
  const readers = await openMemberReaders(topology, secretsDir);
  await Promise.all(
    readers.map(async (reader) => {
      const recovery = decodeRecovery(await reader.readRecovery());
      reader.close();
      if (recovery) found.set(reader.endpoint, recovery);
    }),
  );
  return found;
}
