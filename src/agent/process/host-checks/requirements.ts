/** Compares this host with its requirements. Changes nothing. */
import { spawnSync } from "node:child_process";
import { constants, existsSync } from "node:fs";
import { access } from "node:fs/promises";
import {
  findCommand,
  type Installation,
  lacksExtension,
  listInstallations,
  majorOf,
  packageAdvice,
  singletonRefusal,
} from "../../../adapters/adapters.ts";
import { refuseIncrementals } from "../../../core/archive/incremental.ts";
import {
  type Requirement,
  type RequirementsByStore,
  requirementsOf,
} from "../../../core/model/host-requirements.ts";
import { hostOf } from "../../../core/model/hosts.ts";
import type { HostName } from "../../../core/model/id.ts";
import type { Topology } from "../../../core/model/topology.ts";
import { type Account, readAccounts } from "../../../host/accounts.ts";
import { findProgram } from "../../../host/find-program.ts";

export interface CheckedHost {
  readonly name: HostName;
  readonly commandsFile: string;
  readonly runsEtcd: boolean;
  readonly pgBin?: string | undefined;
  /** The agent's account, if this process has another. `secretsGid` is an additional group of the agent. */
  readonly account?: (Pick<Account, "uid" | "gid"> & { readonly secretsGid?: number | null }) | null;
}

export interface UnmetRequirement {
  readonly requirement: Requirement;
  readonly text: string;
  readonly advice: string;
}

export async function findUnmetRequirements(
  topology: Topology,
  data: RequirementsByStore,
  host: CheckedHost,
  isChecked: (requirement: Requirement) => boolean = () => true,
): Promise<readonly UnmetRequirement[]> {
  const all = requirementsOf(topology, host.name, data, host.runsEtcd);
  const installations = all.some(({ kind }) => kind === "postgres")
    ? await listInstallations(host.pgBin)
    : [];
  const unmet: UnmetRequirement[] = [];
  for (const requirement of all.filter(isChecked)) {
    const problem = await check(requirement, host, installations);
    if (problem) unmet.push({ requirement, ...problem });
  }
  return unmet;
}

/** Adds the version of this host's data for the data stores that have no record yet. */
export function withLocalData(
  { dataStores }: Topology,
  host: HostName,
  data: RequirementsByStore,
): RequirementsByStore {
  const all = { ...data };
  for (const { name, members } of dataStores) {
    const member = name in all ? undefined : members.find((one) => hostOf(one) === host);
    const major = member && majorOf(member.dataDir);
    if (major) all[name] = { major, extensions: [] };
  }
  return all;
}

async function check(
  requirement: Requirement,
  host: CheckedHost,
  installations: readonly Installation[],
): Promise<Omit<UnmetRequirement, "requirement"> | null> {
  const { kind, name } = requirement;
  const uid = host.account?.uid ?? process.getuid?.();
  const user = () => readAccounts().find((one) => one.uid === uid)?.name ?? uid;
  const installed = (major?: number) => installations.find((one) => one.major === (major ?? one.major));
  switch (kind) {
    case "postgres": {
      const { major } = requirement;
      if (installed(major)) return null;
      if (major === undefined)
        return { text: `${host.name} lacks PostgreSQL`, advice: "install it on that host" };
      return {
        text: `${host.name} lacks PostgreSQL ${major}, which ${name} needs`,
        advice: packageAdvice(major),
      };
    }
    case "incremental": {
      const installation = installed(requirement.major);
      const refusal = installation && refuseIncrementals(installation.version);
      if (!refusal) return null;
      const fix =
        installation.major < 17
          ? "upgrade the data store (docs/guide/upgrades.md#upgrade-postgresql-to-a-new-major-version)"
          : "update PostgreSQL on that host";
      return {
        text: `${host.name} can take only full backups of ${name}: ${refusal}`,
        advice: `${fix}, or remove archive.fullBackupEvery`,
      };
    }
    case "extension": {
      const { member, major, isDeclared } = requirement;
      const installation = installed(major);
      if (!installation || !lacksExtension(installation, name)) return null;
      return {
        text: `the host of ${member} lacks the extension ${name}, so queries that use it fail there`,
        advice: `install its package for PostgreSQL ${installation.major}${isDeclared ? "" : ", or drop the extension if it is unused"}`,
      };
    }
    case "singleton":
    case "hook": {
      const reason = (kind === "hook" ? findCommand : singletonRefusal)(host.commandsFile, name, uid);
      if (typeof reason !== "string" || reason === "") return null;
      return {
        text: `${host.name} cannot run ${name} (${reason})`,
        advice: "define it on every member's host",
      };
    }
    case "directory":
      if (await canAccess(name, "-w", host)) return null;
      return {
        text: `${host.name} cannot write the archive directory ${name}`,
        advice: `mount its disk, or run "install -d -o ${user()} ${name}"`,
      };
    case "file":
      if (await canAccess(name, "-r", host)) return null;
      return {
        text: `${host.name} cannot read ${name}, which an archive needs`,
        advice: existsSync(name)
          ? `chown ${user()} ${name}`
          : `copy the file to that host, readable by ${user()}`,
      };
    case "tool":
      if (findProgram(name) !== null) return null;
      return {
        text: `${host.name} lacks ${name}, which backs up and restores etcd`,
        advice: 'install it there (Debian and Ubuntu: "apt-get install etcd-client")',
      };
    default:
      return kind satisfies never;
  }
}

async function canAccess(path: string, right: "-r" | "-w", { account }: CheckedHost): Promise<boolean> {
  if (account)
    return [account.gid, account.secretsGid ?? account.gid].some(
      (gid) => spawnSync("test", [right, path], { uid: account.uid, gid }).status === 0,
    );
  try {
    await access(path, right === "-r" ? constants.R_OK : constants.W_OK);
    return true;
  } catch {
    return false;
  }
}
