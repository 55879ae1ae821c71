/** Selects the certificate with which a process takes backups from members. */
import { hostname } from "node:os";
import { isTlsRequired, openCredentials, trustDirectoryOf } from "../../adapters/adapters.ts";
import type { DataStore } from "../../core/model/topology.ts";

/** Resolves with undefined if this host has no certificates. */
export async function backupTls(topology: string, store: DataStore, region = "any", secretsDir: string) {
  const folder = trustDirectoryOf(secretsDir);
  const identity = { topology, region, role: "member", name: `backup-${hostname()}` } as const;
  const credentials = await openCredentials(folder, { identity, hosts: [] });
  const isTheirs = store.settings?.ssl !== undefined;
  return credentials ? { credentials, isRequired: isTlsRequired(folder), isTheirs } : undefined;
}
