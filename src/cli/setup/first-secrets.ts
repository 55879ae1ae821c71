/** Creates the secrets of an installation that starts from files, on hosts or in containers. Existing ones stay. */
import { mkdirSync } from "node:fs";
import { createAdminKey, loadOrMakeSecrets, makeTrust, trustDirectoryOf } from "../../adapters/adapters.ts";
import type { Topology } from "../../core/model/topology.ts";
import { createEtcdCa } from "./etcd-certificates.ts";

/** The token comes after the CAs, so that an interrupted run is completed by the next. */
export async function createSecrets(directory: string, topology: Topology, runsEtcd: boolean): Promise<void> {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  createAdminKey(directory);
  await makeTrust(trustDirectoryOf(directory), topology.name);
  if (runsEtcd) await createEtcdCa(directory, topology);
  loadOrMakeSecrets(directory);
}
