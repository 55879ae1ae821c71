/** Makes invitations for other hosts. */

import { setTimeout as sleep } from "node:timers/promises";
import { bindToData } from "../../agent/process/etcd-settings.ts";
import {
  invitationsIn,
  invitationValidityMs,
  writeInvitation,
} from "../../agent/process/join/invitations.ts";
import { inviterCertificate } from "../../agent/process/join/inviter-certificate.ts";
import { timeOf } from "../../agent/process/join/join-server.ts";
import { joinAddressOf } from "../../agent/process/listeners.ts";
import { localEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { timing } from "../../core/machine/timing.ts";
import { hostNamed } from "../../core/model/hosts.ts";
import { hostViews, type StatusView } from "../../core/model/status.ts";
import type { Topology } from "../../core/model/topology.ts";
import { votersOf } from "../../core/model/voters.ts";
import { isRestricted, isWitness, whyNoPasswords } from "../../host/witness-secrets.ts";
import { exit, reportError } from "../exit.ts";
import { statusOf } from "../fetch-status.ts";
import { effectiveTopology } from "../topology/effective-topology.ts";
import {
  chownToServiceUser,
  filesIn,
  type HostDirectories,
  missingStateProblem,
  regionOf,
  whyUnwritable,
} from "./host.ts";
import { pinIn } from "./inviter.ts";
import { makeSecret, writeToken } from "./token.ts";

/**
 * Returns the command for the new host, its expiry time, and the address at which this host's agent listens
 * for it.
 */
export async function invite(topology: Topology, region: string, own: string, options: HostDirectories) {
  const { stateDir } = options;
  const agent = hostNamed(topology, own)?.agent;
  if (agent === undefined) throw new Error(`${own} has no agent to respond to the new host`);
  const listen = joinAddressOf(agent);
  const secret = makeSecret();
  const pin = pinIn(await inviterCertificate(stateDir, topology.name, own));
  const until = Date.now() + invitationValidityMs;
  writeInvitation(invitationsIn(stateDir), secret, { region, listen, until });
  const member = localEtcdMember(topology, own);
  if (member !== null) bindToData(filesIn(options.configDir).etcd, options.stateDir, member);
  chownToServiceUser(options);
  return {
    command: `holdfast join ${writeToken({ address: listen, secret, pin })}`,
    until: timeOf(until),
    forMs: invitationValidityMs,
    listen,
  };
}

export async function inviteOne(region: string, options: HostDirectories): Promise<void> {
  const unwritable = whyUnwritable(options);
  if (unwritable !== null) return reportError(unwritable, exit.refused);
  const files = filesIn(options.configDir);
  const own = regionOf(options.configDir);
  if (own === null)
    return reportError(
      `Holdfast is not set up on this host, so it cannot invite others: run this command on a host that runs Holdfast, or "holdfast init" for a new installation`,
      exit.refused,
    );
  const stateless = missingStateProblem(options);
  if (stateless !== null) return reportError(stateless, exit.refused);
  const { topology } = effectiveTopology(files.topology, options.stateDir);
  const voters = votersOf(topology);
  if (!voters.includes(region)) return reportError(unknownHostMessage(topology, region), exit.invalid);
  if (region === own) return reportError(`this is the host of ${own}: name the other host`, exit.refused);
  const lacking =
    isWitness(topology, region) && !isRestricted(files.secrets) ? null : whyNoPasswords(files.secrets);
  if (lacking !== null)
    return reportError(
      `${lacking}, so it cannot invite ${region}: run this command on a host with a database`,
      exit.refused,
    );
  const view = await statusAfterStop(topology, files.token, region);
  if (hasLiveAgent(view, region))
    return reportError(
      `${region} already has a running agent: stop that agent first if another host is to replace it`,
      exit.refused,
    );
  const { command, until } = await invite(topology, region, own, options);
  process.stdout.write(`${command}\n`);
  process.stderr.write(
    `\nType this as root on the host of ${region}, where Holdfast is installed. It works once, until ${until}.\n${
      view === null
        ? `The agent of ${own} does not answer yet: it must run, since it admits the new host.\n`
        : ""
    }`,
  );
}

/** All agents must count the same voters, so a region must be in every host's topology before its own host joins. */
function unknownHostMessage(topology: Topology, region: string): string {
  const { hosts } = topology.regions.find(({ name }) => name === region) ?? {};
  if (hosts) return `${region} lists hosts: invite one of ${hosts.map(({ name }) => name).join(", ")}`;
  const known = [...new Set([...topology.regions.map(({ name }) => name), ...votersOf(topology)])];
  const what = known.includes(region)
    ? `${region} has no agent, so it cannot vote: set its listen address in spec.agent`
    : `no region ${region}; known regions and hosts: ${known.join(", ")}. To add one, define a Region with its agent, or extend the hosts of a Region. If it has a database, also add its member and edge`;
  return [
    what,
    "  1. holdfast config apply --print > next.yaml, and add it to that file",
    "  2. holdfast config apply next.yaml",
    `  3. holdfast invite ${region}`,
  ].join("\n");
}

const hasLiveAgent = (view: StatusView | null, host: string): boolean =>
  view !== null && hostViews(view).some(({ name, agentAlive }) => name === host && agentAlive);

/** An agent that has just been stopped still counts as alive for some seconds, so this waits that long. */
async function statusAfterStop(
  topology: Topology,
  tokenFile: string,
  host: string,
): Promise<StatusView | null> {
  for (const silentAt = performance.now() + timing(topology.profile).silentMs; ; await sleep(500)) {
    const isLastCheck = silentAt < performance.now();
    const view = await statusOf(topology, tokenFile);
    if (isLastCheck || !hasLiveAgent(view, host)) return view;
  }
}
