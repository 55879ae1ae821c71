/** `holdfast server store recover` on a real host or in a pod. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import {
  findArchiveReach,
  makeId,
  openDestination,
  openMarkedStore,
  openStore,
  probeListener,
  queryEtcdEndpoints,
  systemClock,
} from "../../adapters/adapters.ts";
import {
  hasManagedEtcd,
  localEtcdMember,
  possibleEtcdMember,
} from "../../agent/process/local-etcd-member.ts";
import { findRecoveries, readMembership } from "../../agent/process/recovery/membership.ts";
import { saveSnapshot, snapshotFile } from "../../agent/process/recovery/snapshots.ts";
import { urlOf } from "../../core/model/address.ts";
import { hostOf, hostsOf } from "../../core/model/hosts.ts";
import type { HostName } from "../../core/model/id.ts";
import { recoverCommand } from "../../core/model/pending-decision.ts";
import { describeNames } from "../../core/model/primitives/describe.ts";
import { recordKeys } from "../../core/model/record.ts";
import { memberAndWalCopyViews } from "../../core/model/status.ts";
import type { Address } from "../../core/model/topology.ts";
import { votersOf } from "../../core/model/voters.ts";
import { isContested, newestOf } from "../../features/store-recovery/decisions.ts";
import type { Records } from "../../features/store-recovery/record.ts";
import { Agent, request } from "../../host/network/undici.ts";
import type { Store } from "../../ports/store.ts";
import { failureOf, writeUntilKnown } from "../../runtime/writes.ts";
import { connect } from "../connect.ts";
import { lockVolume } from "../container/volume.ts";
import { exit, fail } from "../exit.ts";
import { replaceEtcdData, resumeEtcd } from "../setup/etcd-data.ts";
import { restoreSettings } from "../setup/etcd-member.ts";
import {
  chownToServiceUser,
  chownTree,
  filesIn,
  type HostDirectories,
  missingStateProblem,
  regionOf,
  serviceUserOf,
  whyUnwritable,
  withUser,
} from "../setup/host.ts";
import { printStep } from "../setup/print-step.ts";
import { startHost } from "../setup/start.ts";
import { effectiveTopology } from "../topology/effective-topology.ts";
import { callTimeoutMs, withPrivateEtcd } from "./private-etcd.ts";
import { type RecoveryHost, recover } from "./procedure.ts";
import { type LocalHost, salvage, withScratchDirectory } from "./salvage.ts";
import type { WalSources } from "./sources.ts";

export interface RecoverOptions extends HostDirectories {
  readonly confirmOff?: readonly HostName[];
  readonly snapshot?: string;
  readonly reason?: string;
  readonly dryRun?: true;
}

/** Enough for a connection whose first two packets are lost. */
const respondWithinMs = 4000;

export async function recoverStore(options: RecoverOptions): Promise<void> {
  const { configDir, stateDir, confirmOff: off = [] } = options;
  const files = filesIn(configDir);
  const problem = whyUnwritable(options) || missingStateProblem(options, { needsEtcd: true });
  if (problem !== null) fail(problem, exit.refused);
  const name =
    regionOf(configDir) ??
    fail(`${files.region} does not name this host: write REGION=NAME into it`, exit.invalid);
  const { topology } = effectiveTopology(files.topology, stateDir);
  const others = votersOf(topology).filter((host) => host !== name);
  if (!off.every((host) => others.includes(host)))
    fail(`--confirm-off takes the names of other hosts: ${others.join(", ")}`, exit.usage);
  const isManaged = hasManagedEtcd(files.secrets);
  const own = isManaged ? possibleEtcdMember(topology, name) : null;
  if (isManaged && own === null)
    fail(
      `${name} has no member of etcd: run this command on a host that store.endpoints names`,
      exit.refused,
    );
  await lockVolume(
    stateDir,
    () => printStep("waiting", "another recovery runs on this host"),
    new AbortController().signal,
    "recovery.lock",
  );

  const local: LocalHost = { topology, own, configDir, stateDir };
  const host: RecoveryHost = {
    name,
    topology,
    clock: systemClock,
    isContested: isContested(name, readMembership(stateDir)),
    sources: walSourcesOf(local),
    print: printStep,
    findSilent: () => findSilent(local, name),
    findRecovery: async () =>
      newestOf([
        readMembership(stateDir)?.recovery,
        ...(await findRecoveries(topology, files.secrets)).values(),
      ]),
    open: (recovery) => openStore(topology, files.secrets, 2000, name, recovery?.id ?? "").catch(() => null),
    salvage: (live) => salvage(local, live, options.snapshot),
    install: (records) => install(local, name, records),
  };
  const { survivors } = await recover(host, {
    id: makeId(),
    by: process.env.SUDO_USER ?? process.env.USER ?? "an operator",
    why: options.reason ?? "the control store was lost",
    off,
    isDryRun: options.dryRun === true,
  });

  const lost = others.filter((other) => !survivors.includes(other));
  if (options.dryRun) {
    const command = `${recoverCommand(lost)}${options.snapshot ? ` --snapshot ${options.snapshot}` : ""}`;
    return printStep(
      "next",
      `nothing was changed. To recover, ${lost.length > 0 ? `power off ${describeNames(lost)}, and ` : ""}run: ${command}`,
    );
  }
  if (lost.length > 0)
    printStep(
      "next",
      `start ${describeNames(lost)} only with a working link to the etcd of ${name}: without it, the old cluster may accept writes again`,
    );
  const joining = others.filter((other) => lost.includes(other) || (own && localEtcdMember(topology, other)));
  const finish = own && !localEtcdMember(topology, name) ? `, and then on ${name}` : "";
  if (joining.length > 0 && !isContainer(local))
    printStep("next", `to restore redundancy, run "holdfast join" on ${describeNames(joining)}${finish}`);
  if (lost.length > 0 && !isContainer(local))
    printStep(
      "next",
      "replace any host that is gone for good: docs/guide/add-a-region.md#replace-a-lost-host",
    );
}

function walSourcesOf({ configDir }: LocalHost): WalSources {
  const { topology, secrets } = filesIn(configDir);
  return {
    async positionOf(agent, member) {
      try {
        const connection = connect({ topology, agent, tokenFile: join(secrets, "token") }, "host");
        const { dataStores } = await connection.ask((client) => client.status());
        return dataStores.flatMap(memberAndWalCopyViews).find(({ name }) => name === member)?.position ?? 0;
      } catch {
        return 0;
      }
    },
    reachOf: ({ name, archive }, place, from) =>
      findArchiveReach(openDestination(place, name, archive?.keyFile), from, new AbortController().signal),
  };
}

const isContainer = ({ stateDir }: HostDirectories) => existsSync(join(stateDir, "container.lock"));

/** Each probe needs a response in its protocol, because a load balancer accepts connections for a host that is off. */
async function findSilent({ topology, configDir }: LocalHost, self: HostName): Promise<readonly HostName[]> {
  const dispatcher = new Agent({ connect: { timeout: respondWithinMs } });
  const { secrets } = filesIn(configDir);
  const speaksHttp = (address: Address) =>
    request(`${urlOf(address)}/livez`, { dispatcher, signal: AbortSignal.timeout(respondWithinMs) }).then(
      ({ body }) => body.dump().then(() => true),
      () => false,
    );
  const members = topology.dataStores.flatMap((dataStore) => dataStore.members);
  const others = hostsOf(topology).filter(({ name }) => name !== self);
  const responses = await Promise.all(
    others.map(({ name, agent }) => {
      const etcd = hasManagedEtcd(secrets) && possibleEtcdMember(topology, name);
      return Promise.all([
        speaksHttp(agent),
        ...topology.edges.filter((edge) => hostOf(edge) === name).map(({ admin }) => speaksHttp(admin)),
        ...members
          .filter((member) => hostOf(member) === name)
          .map(async ({ address }) => (await probeListener(address, "postgres", respondWithinMs)).ok),
        etcd &&
          queryEtcdEndpoints([etcd.client], secrets, respondWithinMs).then(([status]) => status !== null),
      ]);
    }),
  );
  await dispatcher.destroy();
  return others.filter((_, index) => !responses[index]?.includes(true)).map(({ name }) => name);
}

async function install({ own, ...host }: LocalHost, name: HostName, records: Records): Promise<void> {
  const { topology, configDir, stateDir } = host;
  // If the command is interrupted while there is no complete store, the next run starts from this file.
  await saveSnapshot(stateDir, topology, records, Date.now());
  const user = serviceUserOf(stateDir);
  if (user) chownTree(snapshotFile(stateDir), user);
  if (own === null) {
    const store = await openMarkedStore(topology, filesIn(configDir).secrets, callTimeoutMs).catch(
      (error: Error) =>
        fail(
          `${error.message}\nHoldfast does not run this control store: start an empty one at its address, and run this command again`,
          exit.unreachable,
        ),
    );
    try {
      return await writeRecords(store, records);
    } finally {
      await store.close();
    }
  }
  await withScratchDirectory({ ...host, own }, async (dataDir) => {
    // The token gives the cluster a new ID, so that its member and the old ones reject each other.
    await withPrivateEtcd({ ...host, own }, dataDir, [`--initial-cluster-token=${makeId()}`], (store) =>
      writeRecords(store, records),
    );
    const kept = await replaceEtcdData(host, own, join(dataDir, "member"));
    if (kept !== null) printStep("moved", `the old data of etcd to ${kept}`);
  });
  restoreSettings(configDir, own);
  chownToServiceUser(host);
  if (!isContainer(host)) startHost(topology, name, withUser(host));
  resumeEtcd(host);
}

/** The agents of an external store may write meanwhile, so a conflict is overwritten. */
async function writeRecords(
  store: Store,
  { [recordKeys.recovery]: recovery = "", ...others }: Records,
): Promise<void> {
  const write = async ([key, value]: readonly [string, string]) => {
    const signal = AbortSignal.timeout(callTimeoutMs);
    for (let expect = 0; ;) {
      const outcome = await writeUntilKnown({ clock: systemClock, store }, key, expect, value, signal);
      if (outcome.kind === "succeeded") return;
      if (outcome.kind === "unknown") fail(`${failureOf(outcome)}. Run this command again`, exit.unknown);
      expect = outcome.current?.revision ?? 0;
    }
  };
  for (const queue = Object.entries(others); queue.length > 0;)
    await Promise.all(queue.splice(0, 32).map(write));
  await write([recordKeys.recovery, recovery]);
}
