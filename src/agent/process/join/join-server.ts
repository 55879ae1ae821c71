/**
 * Serves joining hosts while this host has invitations or an identity. It also binds the local etcd to its data (MEMBER-1),
 * because hosts must not join a cluster whose member could start empty.
 *
 * A joining host has no certificate of the processes' CA yet, so this is a separate TLS listener.
 */

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { createServer, type Server } from "node:https";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import type { TLSSocket } from "node:tls";
import { queryEtcdEndpoints } from "../../../adapters/adapters.ts";
import { formatAddress } from "../../../core/config/decoding/units.ts";
import { joinRefusal } from "../../../core/model/formats.ts";
import type { RequirementsByStore } from "../../../core/model/host-requirements.ts";
import { hostNamed } from "../../../core/model/hosts.ts";
import type { HostName } from "../../../core/model/id.ts";
import type { Address, Topology } from "../../../core/model/topology.ts";
import { version } from "../../../core/model/version.ts";
import type { Admission } from "../../../features/installation/decisions.ts";
import { loadTextIfAny } from "../../../host/files/text-file.ts";
import { listenOnAll } from "../../../host/network/listen.ts";
import { identityFile } from "../../../host/witness-secrets.ts";
import type { Log } from "../../../runtime/log.ts";
import type { Runtime } from "../../../runtime/runtime.ts";
import { bindToData, setTiming } from "../etcd-settings.ts";
import { issueFirstCertificates } from "../keys/issuer.ts";
import { joinAddressOf } from "../listeners.ts";
import { hasManagedEtcd, localEtcdMember } from "../local-etcd-member.ts";
import { readSecretsBundleFor } from "../secrets-bundle.ts";
import { type Guest, guestOn, identityTls, installServerName } from "./host-identity.ts";
import {
  claimInvitation,
  findInvitation,
  type Invitation,
  invitationsIn,
  readInvitationClaim,
  readInvitations,
} from "./invitations.ts";
import { inviterCertificate } from "./inviter-certificate.ts";
import {
  type HostNeeds,
  type InstallationView,
  type InstallRequest,
  type InstallResponse,
  installRequestSchema,
  type JoinRequest,
  type JoinResponse,
  joinRequestSchema,
} from "./protocol.ts";

export interface InvitingHost {
  /** The current topology, and its source text. */
  readonly topology: Topology;
  readonly topologyText: string;
  readonly region: string;
  readonly stateDir: string;
  readonly secretsDir: string;
  readonly log: Log;
  readonly admit?: (guest: Guest) => Admission;
  /** The oldest version of Holdfast that any host runs. */
  readonly clusterVersion: () => string;
  readonly requirements?: () => RequirementsByStore;
  /** Estimates the resources that a host of that region needs, if they are known. */
  readonly needs?: (host: HostName) => Promise<HostNeeds | null>;
}

const pollEveryMs = 1000;
const bytesMax = 65_536;
const etcdWithinMs = 1500;

export function startJoinServer({ every, signal }: Runtime, host: InvitingHost): void {
  let server: Server | null = null;
  let at = "";
  every("preventing this host's etcd from starting without its data", pollEveryMs, () => {
    const member = localEtcdMember(host.topology, host.region);
    if (member === null) return;
    const settings = join(dirname(host.secretsDir), "etcd");
    bindToData(settings, host.stateDir, member);
    setTiming(settings, host.topology.profile.name);
  });
  every("listening for invited hosts", pollEveryMs, async () => {
    const [first] = readInvitations(invitationsIn(host.stateDir), Date.now());
    const identity = await loadTextIfAny(join(host.secretsDir, identityFile));
    const agent = identity === null ? undefined : hostNamed(host.topology, host.region)?.agent;
    const address = agent ? joinAddressOf(agent) : first?.listen;
    const wanted = address === undefined ? "" : `${formatAddress(address)} ${identity}`;
    if (wanted === at) return;
    server?.close();
    server = address === undefined ? null : await listen(host, address, identity);
    at = wanted;
  });
  signal.addEventListener("abort", () => server?.close().closeAllConnections());
}

async function listen(host: InvitingHost, address: Address, identity: string | null): Promise<Server> {
  const pem = await inviterCertificate(host.stateDir, host.topology.name, host.region);
  // An invited host has no client certificate, so `guestOn` checks that.
  const clients = identity !== null && {
    ca: identityTls(identity).ca,
    requestCert: true,
    rejectUnauthorized: false,
  };
  const options = {
    key: pem,
    cert: pem,
    minVersion: "TLSv1.3",
    handshakeTimeout: 10_000,
    ...clients,
  } as const;
  const server = createServer(options, (request, response) => {
    const reply = (status: number, payload: JoinResponse | InstallResponse): void => {
      response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(payload));
    };
    if (bytesMax < Number(request.headers["content-length"] ?? Number.POSITIVE_INFINITY)) {
      reply(413, { kind: "refused", because: "this is not a valid join request" });
      return;
    }
    text(request)
      .then(async (body) => {
        if (request.url === "/install") {
          const guest = guestOn(request.socket as TLSSocket);
          return reply(
            200,
            await handleInstallRequest(host, guest, installRequestSchema.parse(JSON.parse(body))),
          );
        }
        const joinRequest = joinRequestSchema.parse(JSON.parse(body));
        const result = await handleJoinRequest(host, joinRequest);
        if (result.kind !== "seen") return reply(200, result);
        if (joinRequest.step === "load") return await sendBandwidthTest(response);
        // A host may join while the control store has no majority without it.
        const [needs, etcdVersion] = await Promise.all([
          host.needs?.(result.region).catch(() => null),
          clusterVersion(host).catch(() => undefined),
        ]);
        reply(200, { ...result, ...(needs && { needs }), ...(etcdVersion && { etcdVersion }) });
      })
      .catch((error: Error) => {
        host.log("warning", "could not respond to a joining host", { error: error.message });
        // The client disconnected during the bandwidth test. Sending headers again would throw and crash the
        // agent.
        if (response.headersSent) return void response.destroy();
        reply(500, {
          kind: "refused",
          because: `${host.region} cannot answer: ${error.message.slice(0, 300)}`,
        });
      });
  });
  if (identity !== null) server.addContext(installServerName, identityTls(identity));
  Object.assign(server, { headersTimeout: 5000, requestTimeout: 10_000, maxConnections: 16 });
  await new Promise<void>((resolve, reject) => {
    // The listener stays, so that later errors do not crash the agent.
    listenOnAll(server.on("error", reject), address).then(resolve, reject);
  });
  return server;
}

/** An etcd cluster runs at the version of its oldest member. Returns undefined if no member reports one. */
async function clusterVersion({
  topology: { store },
  secretsDir,
}: InvitingHost): Promise<string | undefined> {
  if (store.kind !== "etcd" || !hasManagedEtcd(secretsDir)) return undefined;
  const members = await queryEtcdEndpoints(store.endpoints, secretsDir, etcdWithinMs);
  const versions = members.flatMap((status) => (status && status !== "refused" ? [status.version] : []));
  return versions.sort((a, b) => a.localeCompare(b, "en", { numeric: true }))[0];
}

/** Long enough for TCP to reach full speed, and short enough not to disturb a serving host. */
const loadForMs = 2000;
const loadMaxBytes = 256 * 2 ** 20;

async function sendBandwidthTest(response: ServerResponse): Promise<void> {
  const piece = randomBytes(2 ** 18);
  const until = performance.now() + loadForMs;
  response.writeHead(200, { "content-type": "application/octet-stream" });
  for (
    let sent = 0;
    sent < loadMaxBytes && performance.now() < until && !response.destroyed;
    sent += piece.length
  )
    if (!response.write(piece)) await once(response, "drain", { signal: AbortSignal.timeout(2 * loadForMs) });
  response.end();
}

async function handleJoinRequest(
  host: InvitingHost,
  { secret, guest, step, version: installed, addresses }: JoinRequest,
): Promise<JoinResponse> {
  const { stateDir, region } = host;
  const directory = invitationsIn(stateDir);
  const refuse = (because: string): JoinResponse => ({
    kind: "refused",
    because: `${because}; to create a new invitation, run on ${region}: holdfast invite ${invitation?.region ?? "REGION"}`,
  });
  const invitation: Invitation | null = findInvitation(directory, secret);
  if (invitation === null) return refuse(`${region} does not know this invitation`);
  const now = Date.now();
  const before = readInvitationClaim(directory, secret);
  if (before !== null && before.guest !== guest)
    return refuse(`this invitation was used at ${timeOf(before.at)}, and can be used only once`);
  if (invitation.until < now) return refuse(`this invitation was valid until ${timeOf(invitation.until)}`);
  const tooOld = joinRefusal(host.clusterVersion(), installed);
  if (tooOld !== null) return { kind: "refused", because: tooOld };
  if (step !== "take") return viewFor(host, invitation.region);
  if (claimInvitation(directory, secret, guest, now).guest !== guest)
    return refuse("another host has just used this invitation, which can be used only once");
  return { kind: "welcome", secrets: await welcome(host, invitation.region, addresses) };
}

async function handleInstallRequest(
  host: InvitingHost,
  guest: Guest | null,
  { step, version: installed, addresses }: InstallRequest,
): Promise<InstallResponse> {
  const admission = guest && host.admit?.(guest);
  if (!admission)
    return {
      kind: "exists",
      because: `${host.region} does not accept this secrets file: check its dates, and the clocks`,
    };
  if (admission.kind !== "admits") return admission;
  const tooOld = joinRefusal(host.clusterVersion(), installed);
  if (tooOld !== null) return { kind: "exists", because: tooOld };
  const installation = viewFor(host, guest.name);
  if (step === "take")
    return { ...admission, installation, secrets: await welcome(host, guest.name, addresses) };
  const etcdVersion = await clusterVersion(host).catch(() => undefined);
  return { ...admission, installation: { ...installation, ...(etcdVersion && { etcdVersion }) } };
}

function viewFor(host: InvitingHost, region: string): InstallationView {
  return {
    kind: "seen",
    region,
    version,
    topology: host.topologyText,
    hasOwnEtcd: hasManagedEtcd(host.secretsDir),
    requirements: host.requirements?.(),
  };
}

/** The secrets of that host's role. */
async function welcome(
  { topology, secretsDir, log }: InvitingHost,
  name: string,
  addresses?: readonly string[],
) {
  log("info", `a host has joined as ${name}`, {});
  const bundle = readSecretsBundleFor(topology, name, secretsDir);
  return { ...bundle, ...(await issueFirstCertificates(topology, name, secretsDir, addresses)) };
}

/** `18:05 UTC`: hosts may have different time zones. */
export function timeOf(at: number): string {
  return `${new Date(at).toISOString().slice(11, 16)} UTC`;
}
