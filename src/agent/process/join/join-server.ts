/**
 * Serves invited hosts while this host has invitations. It also binds the local etcd to its data (MEMBER-1),
 * because hosts must not join a cluster whose member could start empty.
 *
 * A joining host has no certificate yet, so this is a separate TLS listener with a single request type.
 */

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { createServer, type Server } from "node:https";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { queryEtcdEndpoints } from "../../../adapters/adapters.ts";
import { formatAddress } from "../../../core/config/decoding/units.ts";
import type { FeatureLevel } from "../../../core/model/formats.ts";
import { joinRefusal } from "../../../core/model/formats.ts";
import type { RequirementsByStore } from "../../../core/model/host-requirements.ts";
import type { RegionName } from "../../../core/model/id.ts";
import type { Address, Topology } from "../../../core/model/topology.ts";
import { version } from "../../../core/model/version.ts";
import { listenOnAll } from "../../../host/network/listen.ts";
import { isRestricted } from "../../../host/witness-secrets.ts";
import type { Log } from "../../../runtime/log.ts";
import type { Runtime } from "../../../runtime/runtime.ts";
import { bindToData, setTiming } from "../etcd-settings.ts";
import { issueFirstCertificates } from "../keys/issuer.ts";
import { hasManagedEtcd, localEtcdMember } from "../local-etcd-member.ts";
import { readSecretsBundleFor } from "../secrets-bundle.ts";
import {
  claimInvitation,
  findInvitation,
  type Invitation,
  invitationsIn,
  readInvitationClaim,
  readInvitations,
} from "./invitations.ts";
import { inviterCertificate } from "./inviter-certificate.ts";
import { type HostNeeds, type JoinRequest, type JoinResponse, joinRequestSchema } from "./protocol.ts";

export interface InvitingHost {
  /** The current topology, and its source text. */
  readonly topology: Topology;
  readonly topologyText: string;
  readonly region: string;
  readonly stateDir: string;
  readonly secretsDir: string;
  readonly log: Log;
  readonly featureLevel?: () => FeatureLevel | undefined;
  readonly requirements?: () => RequirementsByStore;
  /** Estimates the resources that a host of that region needs, if they are known. */
  readonly needs?: (region: RegionName) => Promise<HostNeeds | null>;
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
    const wanted = first === undefined ? "" : formatAddress(first.listen);
    if (wanted === at) return;
    server?.close();
    server = first === undefined ? null : await listen(host, first.listen);
    at = wanted;
  });
  signal.addEventListener("abort", () => server?.close().closeAllConnections());
}

async function listen(host: InvitingHost, address: Address): Promise<Server> {
  const pem = await inviterCertificate(host.stateDir, host.topology.name, host.region);
  const server = createServer({ key: pem, cert: pem, minVersion: "TLSv1.3" }, (request, response) => {
    const reply = (status: number, payload: JoinResponse): void => {
      response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(payload));
    };
    if (bytesMax < Number(request.headers["content-length"] ?? Number.POSITIVE_INFINITY)) {
      reply(413, { kind: "refused", because: "this is not a valid join request" });
      return;
    }
    text(request)
      .then(async (body) => {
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
  const { stateDir, secretsDir, region, log } = host;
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
  const tooOld = joinRefusal(host.featureLevel?.(), installed);
  if (tooOld !== null) return { kind: "refused", because: tooOld };
  if (installed === undefined && isRestricted(secretsDir))
    return {
      kind: "refused",
      because: "this installation needs Holdfast 0.5.0 or later: install it, then run the same command again",
    };
  if (step !== "take")
    return {
      kind: "seen",
      region: invitation.region,
      version,
      topology: host.topologyText,
      hasOwnEtcd: hasManagedEtcd(secretsDir),
      requirements: host.requirements?.(),
    };
  if (claimInvitation(directory, secret, guest, now).guest !== guest)
    return refuse("another host has just used this invitation, which can be used only once");
  log("info", `a host has joined as ${invitation.region}`, {});
  const bundle = readSecretsBundleFor(host.topology, invitation.region, secretsDir);
  const certificates = await issueFirstCertificates(host.topology, invitation.region, secretsDir, addresses);
  return { kind: "welcome", secrets: { ...bundle, ...certificates } };
}

/** `18:05 UTC`: hosts may have different time zones. */
export function timeOf(at: number): string {
  return `${new Date(at).toISOString().slice(11, 16)} UTC`;
}
