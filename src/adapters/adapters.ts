/** The one list of adapters for the ports. Only the command line and the lab choose from it. */

import { createHmac } from "node:crypto";
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { regionOfHost } from "../core/model/hosts.ts";
import type { HostName } from "../core/model/id.ts";
import { etcdAttemptMs } from "../core/model/profile.ts";
import type { RoutingTable, SignedTable } from "../core/model/routing.ts";
import type { ThirdPartyRouter, Topology } from "../core/model/topology.ts";
import { spareEndpointsOf } from "../core/model/voters.ts";
import { accept } from "../core/traffic/accept.ts";
import { canonicalJson } from "../core/traffic/canonical.ts";
import { orderTargets, preferredRegions } from "../core/traffic/choose.ts";
import { digest } from "../host/digest.ts";
import { readFileIfAny } from "../host/files/atomic-file.ts";
import { readTextIfAny } from "../host/files/text-file.ts";
import { makeId } from "../host/random.ts";
import { readToken } from "../host/token.ts";
import type { Router } from "../ports/router.ts";
import type { RecordSigner } from "../ports/secrets.ts";
import type { Store } from "../ports/store.ts";
import { openAccess } from "./etcd/access.ts";
import { rotatedFrom } from "./etcd/endpoint-selector.ts";
import type { EtcdStatus } from "./etcd/status.ts";
import { HaproxyRouter } from "./haproxy/haproxy-router.ts";
import { configPathOf, layoutFor, prepareFiles } from "./haproxy/prepare.ts";
import { refuseIfMoved } from "./migration/marker.ts";
import { openSqliteStore } from "./sqlite/sqlite.ts";
import { acmeAccountFile, loadOrMakeAcmeAccount } from "./system/acme-account.ts";
import { publicKeysOf, type SigningKey, verifyingKeys } from "./system/keys.ts";
import { readRolePasswords } from "./system/role-passwords.ts";
import { type Passwords, readEtcdSecrets, readPasswords } from "./system/secrets.ts";
import { SecretsDirectory } from "./system/secrets-directory.ts";

export { EdgeCertifier } from "./edge/edge-certifier.ts";
export { EdgeGate } from "./edge/edge-gate.ts";
export { EdgeRouter } from "./edge/edge-router.ts";
export { TcpPortProbe } from "./edge/port-probe.ts";
export { EtcdCluster } from "./etcd/members.ts";
export { FencerClient } from "./fencer/fencer-client.ts";
export { fencerArguments } from "./fencer/fencer-command.ts";
export { AgentClient } from "./http/agent-client.ts";
export { openOutcomeSources } from "./http/outcomes-client.ts";
export { PeersClient } from "./http/peers-client.ts";
export { HttpProber } from "./http/prober.ts";
export { migrate, undo } from "./migration/migrate.ts";
export { openChannel } from "./notify/open.ts";
export { generateKeyFile } from "./objects/age.ts";
export { longJobOutagePolicy, openDestination } from "./objects/open.ts";
export {
  adoptionOf,
  type ClusterInspection,
  inspectCluster,
  markForAdoption,
  removeAdoptionMarker,
} from "./postgres/adopt/adopt.ts";
export type { Obstacle } from "./postgres/adopt/cluster-obstacles.ts";
export {
  beginCopy,
  cancelCopy,
  cancelHandoverOrder,
  findHandoverNotes,
  findHandoverObstacles,
  handoverOf,
  orderHandover,
  reportStopFailure,
} from "./postgres/adopt/handover-steps.ts";
export { inspectRemotePrimary, type RemoteInspection } from "./postgres/adopt/inspect-remote.ts";
export { addressesOf, inspectOldPrimary, parseOldPrimary } from "./postgres/adopt/old-primary.ts";
export { watchRoleOf } from "./postgres/adopt/old-primary-watch.ts";
export { maskUnit } from "./postgres/adopt/original-service.ts";
export { prepareRelease, releaseCluster } from "./postgres/adopt/release.ts";
export type { Survey } from "./postgres/adopt/survey.ts";
export { takeArchivedBase } from "./postgres/archive/base-backup.ts";
export { bootstrapFromRestored, requireEmpty } from "./postgres/archive/bootstrap.ts";
export { branchesToList, describeBranch } from "./postgres/archive/branch-text.ts";
export { type Catalogue, readCatalogue, readHistory } from "./postgres/archive/catalogue.ts";
export { listMonthly } from "./postgres/archive/monthly.ts";
export { findArchiveReach } from "./postgres/archive/newest-wal.ts";
export { planRestore, type RestorePlan } from "./postgres/archive/plan-restore.ts";
export { renewBackups } from "./postgres/archive/renew-backups.ts";
export { neededBytes, restoreFromArchive } from "./postgres/archive/restore.ts";
export { type RestoreTestResult, testArchiveRestore } from "./postgres/archive/restore-test.ts";
export { dropRestored, prepareDirectory, stageRestore } from "./postgres/archive/restored.ts";
export { checkArchive } from "./postgres/archive/routine-check.ts";
export { type Verified, verifyArchive } from "./postgres/archive/verify.ts";
export { backupName, findBackup, listBackups } from "./postgres/backup/backup-directory.ts";
export { testBackup } from "./postgres/backup/restore-test.ts";
export { pruneBackups, takeBackup } from "./postgres/backup/take-backup.ts";
export { detachStandby } from "./postgres/changes/detach.ts";
export { inspectPrograms, isDiskFailure, openMember, type Programs } from "./postgres/open.ts";
export { errorsInLog } from "./postgres/server/checks/logged-errors.ts";
export { findRefusedSettings } from "./postgres/server/checks/refused-settings.ts";
export { predictSandboxConflicts } from "./postgres/server/checks/sandbox-conflicts.ts";
export { findExtensions, lacksExtension } from "./postgres/server/checks/used-extensions.ts";
export { findOsUser } from "./postgres/server/os-user.ts";
export {
  discover,
  type Installation,
  listInstallations,
  majorOf,
  packageAdvice,
} from "./postgres/server/process/binaries.ts";
export { hasSandbox } from "./postgres/server/process/landlock.ts";
export { findTree, killTree } from "./postgres/server/process/process-tree.ts";
export {
  readSandboxPolicy,
  type SandboxPolicy,
  sandboxFileIn,
  useSandboxOf,
} from "./postgres/server/process/sandbox.ts";
export { isServerRunning, terminateServer } from "./postgres/server/process/terminate.ts";
export { memoryFor } from "./postgres/server/settings/sized-settings.ts";
export { mergeUserSettings } from "./postgres/server/settings/user-settings.ts";
export { readAdoptedSettings } from "./postgres/server/storage/adopted-settings.ts";
export type { Handover } from "./postgres/server/storage/handover.ts";
export { localRoleOf, superuserShell } from "./postgres/superuser-shell.ts";
export { type FoundTable, findTable } from "./postgres/table-copy/find-table.ts";
export { copyTables } from "./postgres/table-copy/table-copy.ts";
export { openWalCopy } from "./postgres/wal-copy/wal-copy.ts";
export { checkCertificates, type ProcessCertificate } from "./survey/certificates.ts";
export { probeAgent } from "./survey/clock.ts";
export {
  type DnsRecord,
  type DnsResult,
  findParentServer,
  queryDnsServer,
  queryTableMark,
  queryZoneKeys,
  resolveName,
  type ZoneKey,
} from "./survey/dns-queries.ts";
export { inspectHostFeatures, nearestDirectory, timeFsync } from "./survey/host.ts";
export { type ProbeKind, probeListener } from "./survey/listener-probe.ts";
export { surveyProvider } from "./survey/provider-records.ts";
export { timeCommits, timeReads } from "./survey/store.ts";
export { createAdminKey, renewalKeyFor } from "./system/admin-key.ts";
export { FileAuditCopy } from "./system/audit-file.ts";
export {
  createCa,
  extendCertificate,
  issueLeaf,
  type LeafRequest,
  leafValidityMs,
} from "./system/certificate-authority.ts";
export { systemClock } from "./system/clock.ts";
export { findFreePorts, freePort } from "./system/free-port.ts";
export {
  accountFor,
  type CommandDefinition,
  findCommand,
  openHostCommands,
  ownerAdvice,
  parseCommands,
  runCommand,
  socketOf,
} from "./system/host-commands.ts";
export { HostTrust } from "./system/host-trust.ts";
export { FileJournal } from "./system/journal.ts";
export { createLogger } from "./system/logger.ts";
export { anonymousCredentials, operatorConnector } from "./system/operator.ts";
export { loadOrMakePasswords } from "./system/secrets.ts";
export { openSingletons, singletonRefusal } from "./system/singletons.ts";
export { acceptsConnection } from "./system/tcp-probe.ts";
export {
  isTlsRequired,
  leafFileOf,
  makeTrust,
  needsRenewal,
  openCredentials,
  readCa,
  readTrust,
  requestsCertificates,
  trustDirectoryOf,
  trustFiles,
} from "./system/trust-directory.ts";
export { revokeLocally } from "./system/trust-texts.ts";
export { digest, type EtcdStatus, makeId, readEtcdSecrets, readRolePasswords, readToken, SecretsDirectory };

export interface Secrets {
  /** Bearer token between agents, edges and the command line. */
  readonly token: string;
  readonly signingKey: SigningKey;
  /** Key id -> public key (SPKI, DER, base64). */
  readonly publicKeys: Readonly<Record<string, string>>;
  readonly postgres: Passwords;
}

/** Identifies an agent's passwords to other agents. Without the token, a guess cannot be checked against it. */
export function passwordsDigest({ token, postgres }: Pick<Secrets, "token" | "postgres">): string {
  const { admin, replicator, app, app_b } = postgres;
  const text = JSON.stringify([admin, replicator, app, ...(app_b === undefined ? [] : [app_b])]);
  return createHmac("sha256", token).update(text).digest("hex").slice(0, 16);
}

/** Creates the secrets at the first start of the first region; the directory is then copied to the others. */
export function loadOrMakeSecrets(folder: string): Secrets {
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  const { token, signingKey, verifyingKeys, postgres } = new SecretsDirectory(folder);
  return { token, signingKey, publicKeys: publicKeysOf(verifyingKeys), postgres };
}

interface EdgeSecrets extends Pick<Secrets, "token" | "publicKeys"> {
  /** The PEM key of the ACME account. Null if an older version created this directory for an edge. */
  readonly acmeAccount: string | null;
}

/** For an edge: without the private half of the signing key, which only hosts with an agent need. */
export function readEdgeSecrets(folder: string): EdgeSecrets {
  const publicKey = existsSync(join(folder, "holdfast.key"))
    ? null
    : readFileIfAny(join(folder, "holdfast.pub"));
  const token = publicKey === null ? null : readToken(join(folder, "token"));
  if (publicKey === null || token === null) {
    const secrets = loadOrMakeSecrets(folder);
    return { ...secrets, acmeAccount: loadOrMakeAcmeAccount(folder, secrets.signingKey) };
  }
  const acmeAccount = readTextIfAny(join(folder, acmeAccountFile));
  return { token, publicKeys: publicKeysOf([publicKey]), acmeAccount };
}

/** For commands that copy from members. Only agents create secrets. */
export function readReplicatorPassword(folder: string): string {
  return readPasswords(folder).replicator;
}

/** Reads the passwords of Holdfast's own roles. */
export function readOwnPasswords(folder: string): Pick<Passwords, "admin" | "replicator"> {
  return readPasswords(folder);
}

/** For commands that write as a service does: role -> password, second logins too. */
export function readClientPasswords(folder: string): ReadonlyMap<string, string> {
  const { app, app_b } = readPasswords(folder);
  return new Map(Object.entries({ ...readRolePasswords(folder), app, ...(app_b && { app_b }) }));
}

export function signerOf(key: SigningKey): (table: RoutingTable) => SignedTable {
  return (table) => ({ table, keyId: key.keyId, signature: key.sign(canonicalJson(table)) });
}

export function isSignedBy(pems: readonly string[], { table, keyId, signature }: SignedTable): boolean {
  return verifyingKeys(pems).verify(canonicalJson(table), keyId, signature);
}

/** Signs and verifies the records that agents exchange, with the key that all regions have. */
export function recordSignerOf(secrets: Pick<SecretsDirectory, "signingKey" | "verifyingKeys">) {
  return {
    sign: (text: string) => ({ keyId: secrets.signingKey.keyId, signature: secrets.signingKey.sign(text) }),
    verify: (text: string, keyId: string, signature: string) =>
      verifyingKeys(secrets.verifyingKeys).verify(text, keyId, signature),
  };
}

/** For topologies and sessions, which a witness must not sign. They need both keys, so retiring the signing key still revokes them. */
export function adminSignerOf(secrets: SecretsDirectory): RecordSigner {
  const shared = recordSignerOf(secrets);
  return {
    sign: (text) => ({ ...shared.sign(text), ...secrets.admin.sign(text) }),
    verify: (text, keyId, signature, adminSignature) =>
      shared.verify(text, keyId, signature) && secrets.admin.verify(text, adminSignature),
  };
}

/** A router that is not Holdfast's edge. The agent of its region sends it the routing tables. */
export function openForeignRouter(
  topology: Topology,
  router: ThirdPartyRouter,
  secrets: Pick<SecretsDirectory, "verifyingKeys">,
): Router {
  switch (router.kind) {
    case "haproxy":
      return new HaproxyRouter(layoutFor(topology, router), {
        verify: (signed) =>
          isSignedBy(secrets.verifyingKeys, signed)
            ? ""
            : `the signature by ${signed.keyId} does not match the table`,
        accept: (current, next) => accept(current, next, digest),
        order: (table, route) =>
          orderTargets({
            table,
            targets: route.targets,
            allow: route.allow,
            ownRegion: router.region,
            preferred: preferredRegions(route, router.region, false),
            isEjected: () => false,
          }),
      });
    default:
      return router.kind satisfies never;
  }
}

/**
 * Writes the files that HAProxy starts with. `written`: the configuration is new, and a running HAProxy needs one reload to get
 * its slots.
 */
export async function prepareForeignRouter(
  topology: Topology,
  router: ThirdPartyRouter,
): Promise<{ readonly path: string; readonly outcome: "written" | "unchanged" }> {
  switch (router.kind) {
    case "haproxy": {
      const layout = layoutFor(topology, router);
      return { outcome: await prepareFiles(layout), path: configPathOf(layout) };
    }
    default:
      return router.kind satisfies never;
  }
}

/** Rejects with HOLDFAST_STORE_MOVED if the topology's records have moved away, or are incomplete. */
export async function openStore(
  topology: Topology,
  secretsDir: string,
  callTimeoutMs: number | (() => number),
  host?: HostName,
  recovery?: string,
): Promise<Store> {
  const store = await openMarkedStore(topology, secretsDir, callTimeoutMs, host, recovery);
  try {
    await refuseIfMoved(store, describeStore(topology.store), AbortSignal.timeout(openTimeoutMs));
    return store;
  } catch (error) {
    await store.close();
    throw error;
  }
}

/** As long as the stores themselves try to open. */
const openTimeoutMs = 5000;

/** The name of a store, for operators and for comparison: `etcd at http://a:2379, http://b:2379`. */
export function describeStore(store: Topology["store"]): string {
  return store.kind === "embedded" ? store.path : `etcd at ${[...store.endpoints].sort().join(", ")}`;
}

/**
 * Opens a store even if its records have moved away, for the commands that move them. `secretsDir`: the
 * directory in which etcd's files (`etcd-ca.pem`, `etcd-cert.pem`, `etcd-key.pem`, `etcd-user.json` with
 * {user, password}) are read for each connection. `callTimeoutMs`: the caller's deadline for one call, or
 * what tells it for the next one. `region`: the region of the agent. Each region begins with another of the
 * endpoints that are equally near. `recovery`: see `EtcdStoreOptions`.
 */
export async function openMarkedStore(
  { name, store, regions }: Topology,
  secretsDir: string,
  callTimeoutMs: number | (() => number),
  host?: HostName,
  recovery?: string,
): Promise<Store> {
  const index = regions.findIndex((each) => each.name === regionOfHost({ regions }, host ?? ""));
  switch (store.kind) {
    case "embedded":
      mkdirSync(join(store.path, ".."), { recursive: true });
      return openSqliteStore({ path: store.path, topology: name });
    case "etcd": {
      // Loaded on demand, because the client takes 10 MB. The status module is loaded with it, since an
      // upgrade may replace this process's files before it is needed.
      const [{ openEtcdStore }] = await Promise.all([import("./etcd/etcd.ts"), import("./etcd/status.ts")]);
      const spares = recovery ? spareEndpointsOf({ store, regions }) : [];
      return openEtcdStore({
        endpoints: [...rotatedFrom(store.endpoints, Math.max(0, index)), ...spares],
        spares,
        topology: name,
        recovery,
        access: await openAccess(() => readEtcdSecrets(secretsDir)),
        get callTimeoutMs() {
          return etcdAttemptMs(typeof callTimeoutMs === "number" ? callTimeoutMs : callTimeoutMs());
        },
      });
    }
    default:
      return store satisfies never;
  }
}

/** Returns a reader for each member of etcd, and none for another control store. */
export async function openMemberReaders({ name, store, regions }: Topology, secretsDir: string) {
  if (store.kind !== "etcd") return [];
  const { openMemberReader } = await import("./etcd/recovery.ts");
  const access = await openAccess(() => readEtcdSecrets(secretsDir));
  const endpoints = [...store.endpoints, ...spareEndpointsOf({ store, regions })];
  return endpoints.map((endpoint) => openMemberReader(endpoint, name, access));
}

/**
 * Returns each endpoint's status: null if it does not respond, or `refused` if this user may not read its
 * status.
 */
export async function queryEtcdEndpoints(
  endpoints: readonly string[],
  secretsDir: string,
  timeoutMs: number,
): Promise<readonly (EtcdStatus | "refused" | null)[]> {
  const { fetchEtcdStatus } = await import("./etcd/status.ts");
  const access = await openAccess(() => readEtcdSecrets(secretsDir));
  const options = { endpoints, callTimeoutMs: timeoutMs, access };
  return Promise.all(endpoints.map((endpoint) => fetchEtcdStatus(options, endpoint, timeoutMs)));
}
export { readAdoption } from "./postgres/server/storage/adoption.ts";
export { copyScope, dumpFiles } from "./postgres/table-copy/dump-copy.ts";
export { findDatabase, findSchema } from "./postgres/table-copy/find-scope.ts";
