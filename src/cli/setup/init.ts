/** The steps of `holdfast init`. Each is idempotent, so the command can be retried after an interruption. */

import { lookup } from "node:dns/promises";
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import {
  createAdminKey,
  loadOrMakeSecrets,
  makeTrust,
  probeListener,
  requestsCertificates,
  trustDirectoryOf,
} from "../../adapters/adapters.ts";
import { ownAddresses } from "../../agent/process/addresses.ts";
import { kitNoteFile } from "../../agent/process/host-checks/kit-note.ts";
import { hasManagedEtcd, localEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { writeSecretsBundle } from "../../agent/process/secrets-bundle.ts";
import { missingVolumeProblem } from "../../agent/volumes.ts";
import { formatAddress } from "../../core/config/decoding/units.ts";
import { hostNamed, hostOf, hostsOf } from "../../core/model/hosts.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { Address, Topology } from "../../core/model/topology.ts";
import { votersOf } from "../../core/model/voters.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { readTextFile } from "../../host/files/text-file.ts";
import { localHost } from "../../host/network/nat.ts";
import { exit, reportError } from "../exit.ts";
import { statusOf } from "../fetch-status.ts";
import { markKeysForDeletion } from "../secrets/restrict.ts";
import { effectiveTopology } from "../topology/effective-topology.ts";
import { saveHostNetwork } from "../topology/host-network.ts";
import { requireValid } from "../topology/topology-file.ts";
import { type AwaitComponent, awaitComponents } from "./await-component.ts";
import { compose, ignoredOptions, optionsMismatch } from "./compose.ts";
import { createEtcdCa, makeEtcdCertificate } from "./etcd-certificates.ts";
import { writeFirstMember } from "./etcd-member.ts";
import { absentAgents, follow, isProtected } from "./follow.ts";
import { hardenNewHost } from "./harden.ts";
import {
  chownToServiceUser,
  filesIn,
  type HostArguments,
  type HostOptions,
  prepareHost,
  regionOf,
  serviceUserOf,
  whyUnwritable,
  withUser,
  writeRegion,
} from "./host.ts";
import { surveyAndInstall } from "./install.ts";
import type { Choices } from "./interview.ts";
import { invite } from "./invite.ts";
import { bindingRequirements, makeKit, readKit, unpackKit } from "./kit.ts";
import { noteKit, writeKit } from "./kit-file.ts";
import { presentCosts } from "./layout-costs.ts";
import { emptyStore, nextSteps } from "./next-steps.ts";
import { previousInstallationProblem } from "./previous-installation.ts";
import { printStep } from "./print-step.ts";
import { canAsk } from "./questions.ts";
import { reportUnmet } from "./requirements.ts";
import { startHost } from "./start.ts";
import type { HostSurvey } from "./survey.ts";

export interface InitArguments extends HostArguments, Choices {
  readonly here?: string;
  /** File with the recovery kit of the hosts that were lost. */
  readonly kit?: string;
  readonly start: boolean;
}

/** The total timeout for the agent, the control store, the edge and the invitation listener. */
const startupTimeoutMs = 60_000;

type InitOptions = InitArguments & HostOptions;

export async function init(given: InitArguments): Promise<void> {
  const { configDir, stateDir } = given;
  const unusable = whyUnwritable(given) ?? missingVolumeProblem(given.configDir);
  if (unusable !== null) return reportError(unusable, exit.refused);
  const files = filesIn(configDir);
  const isNew = !existsSync(files.topology);
  const regions = [...(given.region ?? []), ...(given.witness ?? [])];
  const kit = isNew && given.kit !== undefined ? readKit(given.kit, regions) : null;
  const composed = isNew && !kit ? await compose(given) : null;
  const text = composed?.text ?? kit?.topology ?? "";
  const topology = isNew
    ? requireValid(text, files.topology)
    : effectiveTopology(files.topology, stateDir).topology;
  const other = isNew && !kit ? null : optionsMismatch(topology, given);
  if (other !== null)
    return reportError(
      kit
        ? `${given.kit} ${other}. Nothing was changed.`
        : `${files.topology} exists already, and ${other}. To change a running topology, edit the output of "holdfast config apply --print", and apply it. To start over, stop Holdfast on this host, and move ${configDir} and ${stateDir} away. Nothing was changed.`,
      exit.refused,
    );
  const ignored = composed ? [] : ignoredOptions(topology, given);
  if (ignored.length > 0)
    process.stderr.write(
      `warning: ${ignored.join(", ")} had no effect, because the topology exists already; to change it, edit the output of "holdfast config apply --print", and apply it\n`,
    );
  const region = regionOf(configDir) ?? given.here ?? (await regionHere(topology));
  if (region === null || ![...topology.regions, ...hostsOf(topology)].some(({ name }) => name === region))
    return reportError(
      `no region has an address of this host, which has ${ownAddresses().join(", ") || "no address"}: name its region with --here, or behind NAT add --listen ADVERTISED=LOCAL`,
      exit.usage,
    );
  const isOurEtcd = kit
    ? kit.secrets["etcd-ca.key"] !== undefined
    : isNew
      ? given.etcd === undefined
      : hasManagedEtcd(files.secrets);
  const member = isOurEtcd ? localEtcdMember(topology, region) : null;
  if (isNew && isOurEtcd && member === null) {
    const hosts = votersOf(topology).filter((name) => localEtcdMember(topology, name));
    return reportError(
      `the first host starts etcd, and ${region} has no member of it: run this command on ${hosts.join(" or ")}. Nothing was changed.`,
      exit.refused,
    );
  }
  const usedBefore = isNew ? previousInstallationProblem(given, topology, region, member) : null;
  if (usedBefore !== null) return reportError(`${usedBefore}. Nothing was changed.`, exit.refused);
  if (composed) await presentCosts(topology, region, composed.wasAsked);
  const { found, obstacles, clusters } = await surveyAndInstall(topology, region, member, given, {
    requirements: await bindingRequirements(kit),
  });
  for (const line of found) printStep("found", line);
  if (obstacles.length > 0)
    return reportError(
      `${obstacles.join("\n")}\nThen run this command again. Nothing was changed.`,
      exit.refused,
    );

  const options = withUser(given);
  prepareHost(options);
  if (kit) unpackKit(kit, files.secrets, serviceUserOf(options.stateDir));
  const hadSecrets = existsSync(files.token);
  loadOrMakeSecrets(files.secrets);
  writeSecretsBundle(files.secrets, composed?.secrets ?? {});
  if (isNew) {
    createAdminKey(files.secrets);
    markKeysForDeletion(topology, region, files.secrets);
  }
  const trust = trustDirectoryOf(files.secrets);
  if (!requestsCertificates(trust)) await makeTrust(trust, topology.name);
  if (isNew) hardenNewHost(topology, region, options);
  // Written before the topology, so that a retry after an interruption knows that Holdfast manages this etcd.
  if (member !== null) await createEtcdCa(files.secrets, topology);
  if (!isNew) printStep("kept", files.topology);
  else {
    replaceFile(files.topology, text, 0o644);
    printStep("written", `${files.topology}: regions, data and services, with comments`);
  }
  writeRegion(options, region);
  saveHostNetwork(configDir);
  printStep(hadSecrets ? "kept" : "created", `the secrets in ${files.secrets}`);
  if (member !== null) {
    await makeEtcdCertificate(files.secrets, topology, region);
    writeFirstMember(configDir, member);
  }
  chownToServiceUser(options);
  if (kit) noteKit(topology, files.secrets);
  else if (isNew || given.archive) writeFirstKit(topology, configDir);
  await reportUnmet(topology, region, kit ?? {}, member !== null, options);
  if (options.start) printStep("started", startHost(topology, region, options));
  await inviteOthers(topology, region, clusters, options);
}

/** Without it, the key of a new archive would exist only on the hosts whose loss the archive should survive. */
function writeFirstKit(topology: Topology, configDir: string): void {
  const { topology: topologyFile, secrets: secretsDir } = filesIn(configDir);
  const isKeyHere = topology.dataStores.some(
    ({ archive }) => archive?.keyFile && existsSync(archive.keyFile),
  );
  if (!isKeyHere || existsSync(kitNoteFile(secretsDir))) return;
  const usual = join(configDir, `${topology.name}.kit`);
  // The kit of an earlier installation may have the only key of its archive.
  const file = existsSync(usual) ? join(configDir, `${topology.name}-${Date.now()}.kit`) : usual;
  const sources = { secretsDir, commandsFile: join(configDir, "commands.yaml"), requirements: {} };
  writeKit(file, makeKit(topology, readTextFile(topologyFile), sources), topology, secretsDir);
  printStep("written", `${file}: the recovery kit, with the key of the archive`);
  printStep(
    "next",
    `move ${file} off this host, to a place outside all regions: without it, the archive is unreadable once the hosts are lost`,
  );
}

/** The host of the topology whose address this host has. */
async function regionHere(topology: Topology): Promise<string | null> {
  const own = new Set(["127.0.0.1", "::1", ...ownAddresses()]);
  for (const { name, agent } of hostsOf(topology)) {
    if (localHost(agent.host) !== agent.host) return name;
    const resolved = await lookup(agent.host, { all: true }).catch(() => []);
    if (resolved.some(({ address }) => own.has(address) || address === "127.0.1.1")) return name;
  }
  return null;
}

/** Invites the other hosts. In a terminal, it also shows their progress. */
async function inviteOthers(
  topology: Topology,
  own: string,
  clusters: HostSurvey["clusters"],
  options: InitOptions,
): Promise<void> {
  const { token } = filesIn(options.configDir);
  const awaitPart = awaitComponents({
    withinMs: startupTimeoutMs,
    host: options,
    report: (text) => printStep("waiting", text),
  });
  const view = options.start ? await untilUp(topology, own, token, awaitPart) : null;
  const others = votersOf(topology).filter(
    (name) => name !== own && (view === null || absentAgents(view).includes(name)),
  );
  if (others.length > 0 && requestsCertificates(trustDirectoryOf(dirname(token))))
    return printStep(
      "next",
      `a witness cannot invite ${others.join(", ")}: run "holdfast invite" on a database host`,
    );
  const invitations = [];
  for (const region of others)
    invitations.push({ region, ...(await invite(topology, region, own, options)) });
  const [first] = invitations;
  const untilEdgesUp = async () => {
    for (const edge of topology.edges)
      if (options.start && hostOf(edge) === own) await awaitListener(edge.name, edge.admin, awaitPart);
  };
  if (first === undefined) return untilEdgesUp();
  for (const { name, port, isEmpty } of clusters)
    printStep(
      "found",
      isEmpty
        ? `PostgreSQL ${name} on port ${port}: it is empty, and nothing needs it ("pg_dropcluster --stop ${name.replace("/", " ")}")`
        : `PostgreSQL ${name} on port ${port}, which stays as it is`,
    );
  if (options.start) await awaitListener("the port for invited hosts", first.listen, awaitPart);
  const store = emptyStore(
    topology.dataStores.map(({ name }) => name),
    view,
  );
  process.stdout.write(
    nextSteps({
      store,
      clusters: clusters.filter(({ isEmpty }) => !isEmpty),
      invitations,
      isStarted: options.start,
      until: first.until,
    }),
  );
  // After the invitations: an edge that fails to start must not delay a recovery.
  await untilEdgesUp();
  if (!options.start || !canAsk()) return;
  process.stdout.write("Ctrl-C ends only this view of the joining hosts' progress.\n\n");
  const end = await follow(topology, own, token, first.forMs, isProtected, (text) =>
    printStep("waiting", text),
  );
  if (end.view !== null) process.stdout.write(`\n${end.view.servedBy}\n`);
}

/** The agent has just been started, and its etcd too. */
async function untilUp(
  topology: Topology,
  own: string,
  token: string,
  awaitPart: AwaitComponent,
): Promise<StatusView> {
  const address = hostNamed(topology, own)?.agent;
  if (address !== undefined) await awaitListener("the agent of this host", address, awaitPart);
  return awaitPart("the control store", async () => {
    const view = await statusOf(topology, token);
    const isUp = view !== null && (address === undefined || !absentAgents(view).includes(own));
    return isUp ? view : null;
  });
}

async function awaitListener(part: string, address: Address, awaitPart: AwaitComponent): Promise<void> {
  await awaitPart(`${part} (${formatAddress(address)})`, async () => {
    const { ok } = await probeListener(address, "tcp", 1000);
    return ok || null;
  });
}
