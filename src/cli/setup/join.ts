/** The steps of `holdfast join`. Each is idempotent, so the command can be retried after an interruption. */

import { existsSync, rmSync } from "node:fs";
import { join as pathOf } from "node:path";
import { makeId } from "../../adapters/adapters.ts";
import { ownAddresses } from "../../agent/process/addresses.ts";
import type { JoinResponse } from "../../agent/process/join/protocol.ts";
import {
  hasManagedEtcd,
  type LocalEtcdMember,
  localEtcdMember,
  possibleEtcdMember,
} from "../../agent/process/local-etcd-member.ts";
import { writeSecretsBundle } from "../../agent/process/secrets-bundle.ts";
import { missingVolumeProblem } from "../../agent/volumes.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { Topology } from "../../core/model/topology.ts";
import { version } from "../../core/model/version.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { readTextFile } from "../../host/files/text-file.ts";
import { exit, fail, reportError } from "../exit.ts";
import { statusOf } from "../fetch-status.ts";
import { effectiveTopology } from "../topology/effective-topology.ts";
import { saveHostNetwork } from "../topology/host-network.ts";
import { requireValid } from "../topology/topology-file.ts";
import { makeEtcdCertificate } from "./etcd-certificates.ts";
import { isMemberRunning, joinCluster, joinRecovery, promoteLearner } from "./etcd-member.ts";
import { hardenNewHost } from "./harden.ts";
import {
  chownToServiceUser,
  filesIn,
  type HostArguments,
  type HostDirectories,
  isOnNewDisk,
  prepareHost,
  regionOf,
  whyUnwritable,
  withUser,
  writeRegion,
} from "./host.ts";
import { surveyAndInstall } from "./install.ts";
import { callInviter } from "./inviter.ts";
import { followJoin } from "./join-progress.ts";
import { describeLastLogError } from "./last-log-error.ts";
import { previousInstallationProblem, setEarlierWalAside } from "./previous-installation.ts";
import { printStep } from "./print-step.ts";
import { closedPorts } from "./reachability.ts";
import { type ExistingInstallation, reportUnmet } from "./requirements.ts";
import { retireSpareMember } from "./spare-member.ts";
import { startHost } from "./start.ts";
import { readToken, type Token, wrongToken } from "./token.ts";

export interface JoinArguments extends HostArguments {
  readonly start: boolean;
}

/** etcd copies a few megabytes. */
const voteWithinMs = 60_000;
const respondWithinMs = 30_000;
/** Shorter waits are not reported. */
const quietMs = 1000;
const repeatMs = 15_000;

/** Without a token, on a host that has joined: starts what the topology has given it since, such as a member of etcd. */
export async function join(text: string | undefined, given: JoinArguments): Promise<void> {
  const token = text === undefined ? undefined : readToken(text);
  if (token === null) return reportError(wrongToken, exit.usage);
  const unusable = whyUnwritable(given) ?? missingVolumeProblem(given.configDir);
  if (unusable !== null) return reportError(unusable, exit.refused);
  const { configDir } = given;
  const files = filesIn(configDir);
  const isKnown = existsSync(files.topology) && !existsSync(guestFile(configDir));
  if (!isKnown && !token)
    return reportError('this host has not joined yet, and needs a token from "holdfast invite"', exit.usage);
  const host = token && !isKnown ? await acceptInvitation(token, given) : await knownHost(token, given);
  await bringUp(host, given);
  if (given.start) await followJoin(host.topology, host.region, given);
}

/** For a host that has its topology and secrets: adds or replaces its member of etcd, and starts its processes. */
export async function bringUp(
  host: KnownHost,
  given: JoinArguments,
  chown = chownToServiceUser,
): Promise<void> {
  const options = withUser(given);
  const { configDir, stateDir } = given;
  const files = filesIn(configDir);
  const { topology, region } = host;
  // The state directory was on a disk that was lost.
  if (!existsSync(stateDir) || isOnNewDisk(given)) prepareHost(options);
  saveHostNetwork(configDir);

  const member = hasManagedEtcd(files.secrets) ? localEtcdMember(topology, region) : null;
  await makeEtcdCertificate(files.secrets, topology, region);
  const current = await joinRecovery(options, topology, region);
  if (member !== null) await addMember(options, current, member);
  else if (hasManagedEtcd(files.secrets)) await retireSpareMember(options, topology, current, region);
  chown(options);
  await reportUnmet(topology, region, host, member !== null, options);
  if (!options.start) {
    if (member !== null)
      printStep(
        "waiting",
        "etcd of this host becomes a voting member when you run this command again, without --no-start",
      );
    return;
  }
  printStep("started", startHost(topology, region, options));
  if (member !== null && !(await awaitMember(options, current, member, chown))) {
    const problem = () =>
      `etcd of this host has not responded within ${respondWithinMs / 1000} s: ${describeLastLogError(options, "holdfast-etcd")}`;
    printStep("found", problem());
    await addMember(options, current, member, { isDamaged: true });
    startHost(topology, region, options);
    if (!(await awaitMember(options, current, member, chown)))
      throw new HoldfastError(
        "HOLDFAST_STORE_UNREACHABLE",
        `${problem()}\nIts data is new, so look for another cause, and run this command again`,
      );
  }
}

async function addMember(...args: Parameters<typeof joinCluster>): Promise<void> {
  const kept = await whileWaiting("the other etcd members must accept this host", joinCluster(...args));
  if (kept !== null) printStep("moved", `the old data of etcd to ${kept}`);
}

/** Returns whether this host's member has its vote and responds. */
async function awaitMember(
  host: HostDirectories,
  topology: Topology,
  member: LocalEtcdMember,
  chown: typeof chownToServiceUser,
): Promise<boolean> {
  const text = `etcd of this host is replicating the control store; waiting at most ${voteWithinMs / 1000} s`;
  await whileWaiting(text, promoteLearner(host, topology, member, voteWithinMs));
  chown(host);
  return await whileWaiting(
    "etcd of this host does not respond yet",
    isMemberRunning(host, member, respondWithinMs),
  );
}

interface KnownHost extends ExistingInstallation {
  readonly topology: Topology;
  readonly region: string;
}

/**
 * Holds the ID by which the inviter knows this host, until this host has received everything from the
 * invitation.
 */
const guestFile = (configDir: string) => pathOf(configDir, "joining");

export async function knownHost(token: Token | undefined, given: JoinArguments): Promise<KnownHost> {
  const { configDir, stateDir } = given;
  const files = filesIn(configDir);
  const { topology } = effectiveTopology(files.topology, stateDir);
  const region = regionOf(configDir);
  if (region === null)
    fail(
      `${files.topology} already exists, and ${files.region} does not name the region of this host: write REGION=NAME into that file to keep this configuration, or move ${configDir} away to join as a new host. Nothing was changed.`,
      exit.refused,
    );
  // The inviting host may be gone, and is no longer needed.
  const seen = token && (await callInviter(token, { guest: makeId(), step: "look" }).catch(() => null));
  if (seen?.kind === "seen" && seen.region !== region)
    fail(
      `this is the host of ${region}, and the token is for ${seen.region}: type the command on the host of ${seen.region}. Nothing was changed.`,
      exit.refused,
    );
  printStep("kept", `${files.topology}: this host is ${region} of ${topology.name} already`);
  // The topology may have given it a member of etcd or PostgreSQL since.
  const requirements = (await statusOf(topology, files.token))?.requirements;
  const member = hasManagedEtcd(files.secrets) ? possibleEtcdMember(topology, region) : null;
  if (given.install) await surveyAndInstall(topology, region, member, given, { requirements });
  return { topology, region, requirements };
}

/** Uses up the invitation only if this host has all that it needs. */
async function acceptInvitation(token: Token, given: JoinArguments): Promise<KnownHost> {
  const { configDir } = given;
  const files = filesIn(configDir);
  const guest = existsSync(guestFile(configDir))
    ? readTextFile(guestFile(configDir)).trim()
    : makeId() + makeId();
  const seen = await callInviter(token, { guest, step: "look" });
  if (seen.kind !== "seen") return refused(seen);
  const { region } = seen;
  const topology = requireValid(seen.topology, files.topology);
  if (seen.version !== version)
    process.stderr.write(`warning: this is Holdfast ${version}, and the other host has ${seen.version}\n`);
  const isOurEtcd = seen.hasOwnEtcd !== false;
  const member = isOurEtcd ? possibleEtcdMember(topology, region) : null;
  const usedBefore = previousInstallationProblem(given, topology, region, member);
  if (usedBefore !== null)
    fail(`${usedBefore}. Nothing was changed, and the invitation is still valid.`, exit.refused);
  const { found, obstacles: own } = await surveyAndInstall(topology, region, member, given, seen);
  for (const line of found) printStep("found", line);
  const obstacles = [...own, ...(await closedPorts(topology, region, token.address.host, isOurEtcd))];
  if (obstacles.length > 0)
    fail(
      `${obstacles.join("\n")}\nThen run this command again: the invitation is still valid.`,
      exit.refused,
    );
  prepareHost(withUser(given));
  replaceFile(guestFile(configDir), `${guest}\n`);
  const welcome = await callInviter(token, { guest, step: "take", addresses: [...ownAddresses()] });
  if (welcome.kind !== "welcome") return refused(welcome);
  for (const moved of setEarlierWalAside(topology, region)) printStep("moved", moved);
  writeSecretsBundle(files.secrets, welcome.secrets);
  hardenNewHost(topology, region, given);
  writeRegion(given, region);
  replaceFile(files.topology, seen.topology, 0o644);
  rmSync(guestFile(configDir));
  printStep(
    "joined",
    `${topology.name} as ${region}, with its topology, secrets and certificates in ${configDir}`,
  );
  return { topology, region, requirements: seen.requirements };
}

function refused(response: JoinResponse): never {
  fail(
    response.kind === "refused" ? response.because : "the other host gave an unexpected answer",
    exit.refused,
  );
}

/** Prints the text if the work is slow. */
async function whileWaiting<T>(text: string, work: Promise<T>): Promise<T> {
  const report = () => {
    printStep("waiting", text);
    timer = setTimeout(report, repeatMs);
  };
  let timer = setTimeout(report, quietMs);
  return await work.finally(() => clearTimeout(timer));
}
