/** Runs a temporary etcd that only this command uses, to read an old data directory or to fill a new one. */
import { spawn } from "node:child_process";
import { freePort, openMarkedStore, probeListener } from "../../adapters/adapters.ts";
import type { LocalEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { Topology } from "../../core/model/topology.ts";
import { poll } from "../../host/poll.ts";
import type { Store } from "../../ports/store.ts";
import { groupsOption, isInVault } from "../secrets-vault.ts";
import { etcdTlsSettings } from "../setup/etcd-certificates.ts";
import { chownTree, filesIn, type HostDirectories, serviceUserOf } from "../setup/host.ts";

export interface EtcdHost extends HostDirectories {
  readonly topology: Topology;
  readonly own: LocalEtcdMember;
}

const startWithinMs = 60_000;
export const callTimeoutMs = 10_000;

/** Resolves after etcd has exited. It also exits if this process is killed. */
export async function withPrivateEtcd<T>(
  { topology, own, configDir, stateDir }: EtcdHost,
  dataDir: string,
  flags: readonly string[],
  use: (store: Store) => Promise<T>,
): Promise<T> {
  const { secrets } = filesIn(configDir);
  const user = serviceUserOf(stateDir);
  if (user) chownTree(dataDir, user);
  const groups = user && isInVault(secrets) ? groupsOption(String(user.uid)) : "--clear-groups";
  const port = await freePort();
  const url = `${new URL(own.client).protocol}//127.0.0.1:${port}`;
  const args = [
    ...(user ? [`--reuid=${user.uid}`, `--regid=${user.gid}`, groups] : []),
    "--pdeathsig=KILL",
    "env",
    // Without the certificates for peers, a copy of a member cannot contact its cluster.
    ...etcdTlsSettings(secrets, url).filter((setting) => !setting.startsWith("ETCD_PEER_")),
    "etcd",
    `--name=${own.name}`,
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    "--listen-peer-urls=unix://peer:0",
    `--initial-advertise-peer-urls=${own.peer}`,
    `--initial-cluster=${own.name}=${own.peer}`,
    "--heartbeat-interval=20",
    "--election-timeout=200",
    "--logger=zap",
    "--log-level=error",
    ...flags,
  ];
  const { PATH, ETCD_UNSUPPORTED_ARCH } = process.env;
  const child = spawn("setpriv", args, {
    cwd: dataDir,
    env: { PATH, ETCD_UNSUPPORTED_ARCH },
    stdio: ["ignore", "ignore", "pipe"],
  });
  let log = "";
  const append = (text: unknown) => {
    log = `${log}${text}`.slice(0, 20_000);
  };
  child.on("error", append).stderr.on("data", append);
  const exited = new Promise((resolve) => child.once("close", resolve));
  const connect = async () => {
    if (child.exitCode !== null || child.signalCode !== null) return "exited";
    if (!(await probeListener({ host: "127.0.0.1", port }, "tcp", 1000)).ok) return null;
    return openMarkedStore(
      { ...topology, store: { kind: "etcd", endpoints: [url] } },
      secrets,
      callTimeoutMs,
    ).catch(append);
  };
  try {
    const store = await poll(100, startWithinMs, connect);
    if (!store || store === "exited")
      throw new HoldfastError(
        "HOLDFAST_PROCESS_NOT_STARTED",
        `etcd does not start in ${dataDir}: ${reasonIn(log)}`,
      );
    try {
      return await use(store);
    } finally {
      await store.close();
    }
  } finally {
    // etcd has synced every write that it acknowledged.
    child.kill("SIGKILL");
    await exited;
  }
}

function reasonIn(log: string): string {
  const lines = log.trim().split("\n");
  return (lines.find((line) => /fatal|panic/.test(line)) ?? lines.at(-1) ?? "").slice(0, 300);
}
