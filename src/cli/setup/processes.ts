/** The processes that a region needs on its host, and how to start each of them without a service manager. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { preparedConfigFile } from "../../agent/prepared-edge.ts";
import { hasManagedEtcd, localEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { agentEnvironment, membersIn } from "../../agent/units.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { Topology } from "../../core/model/topology.ts";
import { votersOf } from "../../core/model/voters.ts";
import { noInspector } from "../../host/exec.ts";
import { readEnvironment } from "../../host/files/text-file.ts";
import { packageDirectory } from "../../host/program-file.ts";
import { groupsOption, isInVault } from "../secrets-vault.ts";
import { edgeArguments, edgeUser } from "../systemd-units.ts";
import {
  filesIn,
  findUser,
  type HostDirectories,
  isHardened,
  type ServiceUser,
  serviceUserOf,
} from "./host.ts";

export const processNames = ["etcd", "fencer", "edge", "agent"] as const;
export type ProcessName = (typeof processNames)[number];

export interface HostProcess {
  readonly name: ProcessName;
  readonly command: string;
  readonly args: readonly string[];
  /** Read for each start, as systemd does: "holdfast join" may have changed it. */
  readonly env: () => Readonly<Record<string, string>>;
  /** It runs only while this is true. */
  readonly isWanted?: () => boolean;
  /** Defaults to the host's user. */
  readonly account?: ServiceUser;
  /** Runs before each start. The process starts even if this fails. */
  readonly prepare?: HostProcess;
}

/**
 * Returns the processes in start order. It omits those that the region lacks, such as a witness's fencer,
 * which would restart forever.
 */
export function processesIn(topology: Topology, region: string): readonly Exclude<ProcessName, "etcd">[] {
  return [
    ...(membersIn(topology, region).length > 0 ? (["fencer"] as const) : []),
    ...(topology.edges.some((edge) => hostOf(edge) === region) ? (["edge"] as const) : []),
    ...(votersOf(topology).includes(region) ? (["agent"] as const) : []),
  ];
}

/** `etcd` is among them if this host has a member of it, or "holdfast join" may give it one. */
export function commandsOf(
  topology: Topology,
  region: string,
  { configDir, stateDir }: HostDirectories,
  hasEdgeContainer = false,
): readonly HostProcess[] {
  const files = filesIn(configDir);
  const place = ["--topology", files.topology, "--region", region, "--state-dir", stateDir];
  const secrets = ["--secrets-dir", files.secrets];
  const args = {
    fencer: ["fencer", ...place],
    edge: ["edge", "run", ...place, ...secrets],
    agent: ["agent", ...place, ...secrets],
  };
  const program = join(packageDirectory, "bin", "holdfast.mjs");
  const runner = isHardened(configDir) ? serviceUserOf(stateDir) : null;
  const edge = findUser(edgeUser);
  const prepare: HostProcess = {
    name: "edge",
    command: process.execPath,
    args: [noInspector, program, "edge", "prepare", ...place, ...secrets],
    env: () => ({}),
  };
  const prepared = { args: edgeArguments(preparedConfigFile(stateDir)), prepare };
  // As in the sandboxed unit.
  const ownAccount = runner &&
    edge && {
      ...prepared,
      account: edge,
      prepare: { ...prepare, account: { uid: runner.uid, gid: edge.gid } },
    };
  const processes = [
    ...(existsSync(files.etcd) || hasManagedEtcd(files.secrets)
      ? [
          {
            name: "etcd" as const,
            command: "etcd",
            args: etcdArguments(stateDir),
            env: () => {
              if (existsSync(files.etcd))
                return { ...etcdDefaults, ...readEnvironment(files.etcd), ...noProxy };
              throw new Error('this host has not joined yet: run "holdfast join" again');
            },
            isWanted: () =>
              !existsSync(etcdPauseFile(stateDir)) &&
              (existsSync(files.etcd) || localEtcdMember(topology, region) !== null),
          },
        ]
      : []),
    ...processesIn(topology, region).map((name) => ({
      name,
      command: process.execPath,
      args: [noInspector, program, ...args[name]],
      env: () => ({
        HOLDFAST_RESTART_HUNG: process.env.HOLDFAST_RESTART_HUNG ?? "true",
        ...(name === "agent" && agentEnvironment),
      }),
      ...(name === "edge" && (hasEdgeContainer ? prepared : ownAccount)),
    })),
  ];
  return runner && isInVault(files.secrets)
    ? processes.map((one) => withSecretsGroup(one, runner))
    : processes;
}

/**
 * Node cannot give a child supplementary groups, so setpriv switches the account. The edge gets them only for
 * its preparation step.
 */
function withSecretsGroup(one: HostProcess, runner: ServiceUser): HostProcess {
  if (one.prepare) return { ...one, prepare: withSecretsGroup(one.prepare, runner) };
  const { uid, gid } = one.account ?? runner;
  const args = [`--reuid=${uid}`, `--regid=${gid}`, groupsOption(String(uid)), one.command, ...one.args];
  return { ...one, command: "setpriv", args, account: { uid: 0, gid: 0 } };
}

/** Exists while a command replaces the data of etcd. */
export const etcdPauseFile = (stateDir: string) => join(stateDir, "etcd.paused");

/** As in the unit. etcd before 3.6 keeps 100,000 log entries in memory. A flag would conflict with an operator's own setting. */
const etcdDefaults = { ETCD_SNAPSHOT_COUNT: "5000" };

/** etcd would reach its peers through a proxy. */
const noProxy = { NO_PROXY: "*", no_proxy: "*" };

/** As in the unit. */
function etcdArguments(stateDir: string): readonly string[] {
  return ["--data-dir", join(stateDir, "etcd"), "--pre-vote", "--auto-compaction-retention", "5m"];
}
