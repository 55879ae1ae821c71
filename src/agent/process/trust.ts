/**
 * The certificates that an agent process manages: its own, those of its local members, and those that it
 * sends to its edges. They are kept across topology changes.
 */

import {
  checkCertificates,
  EdgeCertifier,
  HostTrust,
  issueLeaf,
  needsRenewal,
  readCa,
  readTrust,
  requestsCertificates,
  type SecretsDirectory,
  trustDirectoryOf,
} from "../../adapters/adapters.ts";
import type { ClusterVersions } from "../../core/model/formats.ts";
import { isTlsRequired } from "../../core/model/formats.ts";
import { hostOf, hostsOf } from "../../core/model/hosts.ts";
import type { CertificateView, RevocationListView } from "../../core/model/status.ts";
import type { WallMs } from "../../core/model/time.ts";
import type { Edge, Member, Topology } from "../../core/model/topology.ts";
import { edgesManagedBy } from "../../core/model/voters.ts";
import { type Connector, connectorTo } from "../../host/trust/connector.ts";
import type { TrustTexts } from "../../host/trust/credentials.ts";
import { agentOf } from "../../host/trust/identity.ts";
import type { ClientTrust } from "../../host/trust/known-servers.ts";
import type { LiveTrust } from "../../host/trust/live-trust.ts";
import { overlapOf } from "../../host/trust/overlap.ts";
import type { ExpectedPeer } from "../../host/trust/peer.ts";
import type { Log } from "../../runtime/log.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import type { Certificates } from "../parts.ts";
import { certificatesOf, edgeCertificate } from "./keys/entitlements.ts";
import { renewByRequest, requestCertificate } from "./keys/requests.ts";
import {
  fetchRemoteLists,
  overdueRemoteLists,
  type RemoteRevocationLists,
  revocationListsIn,
} from "./revocation-lists.ts";

const connectWithinMs = 2000;
const toEdgeWithinMs = 1000;
const lookEveryMs = 3000;
/** A handshake with each takes two milliseconds of a core. */
const lookAtOthersEveryMs = 15_000;
/** Revocation lists are valid for hours at least. */
const askForListsEveryMs = 600_000;

/** Covers several rounds of edge checks. */
const overlapMs = 15_000;

const believedIn = ({ authorities, revoked }: Omit<TrustTexts, "leaf">) => `${authorities}\n${revoked}`;

interface TendedEdge {
  readonly edge: Edge;
  readonly certifier: EdgeCertifier;
  /** The last problem, kept so that it is logged only once. */
  trouble: string;
  /** The CAs and revocations that the edge has. */
  believes: string;
  /** When the edge's certificate expires, or null if not yet known. */
  endsAt: number | null;
}

export class AgentTrust implements Certificates {
  readonly #host: HostTrust;
  readonly #region: string;
  readonly #secrets: SecretsDirectory;
  readonly #log: Log;
  readonly #members = new Map<string, HostTrust>();
  /**
   * A revoked edge gets its next certificate, and until then its orders, over connections that still trust
   * the old one.
   */
  readonly #overlap: ClientTrust;
  #topology: Topology;
  #edges: readonly TendedEdge[] = [];
  /** The expiry time of the certificate that each other region's agent presents. */
  readonly #others = new Map<string, WallMs>();
  /** The expiry times of the certificates that were already reported as expired. */
  readonly #endedAt = new Map<string, WallMs>();
  #othersAt = Number.NEGATIVE_INFINITY;
  readonly #lists: RemoteRevocationLists = new Map();
  #listsAt = Number.NEGATIVE_INFINITY;

  private constructor(
    host: HostTrust,
    topology: Topology,
    region: string,
    secrets: SecretsDirectory,
    log: Log,
  ) {
    this.#host = host;
    this.#region = region;
    this.#secrets = secrets;
    this.#log = log;
    this.#topology = topology;
    this.#overlap = overlapOf(host.live, overlapMs);
    this.follow(topology);
  }

  static async open(
    topology: Topology,
    region: string,
    secrets: SecretsDirectory,
    log: Log,
  ): Promise<AgentTrust> {
    const own = hostsOf(topology).find(({ name }) => name === region)?.agent;
    const wish = { identity: agentOf(topology.name, region), hosts: own ? [own.host] : [] };
    const folder = trustDirectoryOf(secrets.directory);
    if (requestsCertificates(folder) && needsRenewal(folder, wish))
      await renewByRequest(topology, secrets.directory, wish).catch((error: Error) =>
        log("warning", `cannot renew the certificate of this agent yet: ${error.message}`),
      );
    const host = await HostTrust.open(folder, wish, (text) => log("warning", text));
    return new AgentTrust(host, topology, region, secrets, log);
  }

  get live(): LiveTrust {
    return this.#host.live;
  }

  /** Uses another topology from now on. */
  follow(topology: Topology): void {
    this.#topology = topology;
    const regions = new Set<string>(hostsOf(topology).map(({ name }) => name));
    for (const name of this.#lists.keys()) if (!regions.has(name)) this.#lists.delete(name);
    for (const name of this.#others.keys())
      if (!regions.has(name.replace(/^agent /, ""))) this.#others.delete(name);
    const secrets = this.#secrets;
    for (const { certifier } of this.#edges) void certifier.close();
    this.#edges = edgesManagedBy(topology, this.#region).map((edge) => ({
      edge,
      certifier: new EdgeCertifier({
        admin: edge.admin,
        connector: this.toEdge(edge, { isForRenewal: true }),
        get token() {
          return secrets.token;
        },
      }),
      trouble: "",
      believes: "",
      endsAt: null,
    }));
  }

  get toAgents(): Connector {
    const { name: topology } = this.#topology;
    const agents = hostsOf(this.#topology);
    const regionAt = new Map(agents.map(({ name, agent }) => [`${agent.host}:${agent.port}`, name]));
    return connectorTo(this.live, connectWithinMs, (host, port) => {
      const expected = regionAt.get(`${host}:${port}`);
      return { topology, roles: ["agent"], ...(expected && { regions: [expected] }) };
    });
  }

  toEdge({ name }: Pick<Edge, "name">, purpose: Pick<ExpectedPeer, "isForRenewal"> = {}): Connector {
    const { name: topology } = this.#topology;
    return connectorTo(this.#overlap, toEdgeWithinMs, () => ({
      topology,
      roles: ["edge"],
      name,
      ...purpose,
    }));
  }

  /** Returns the TLS credentials of a local PostgreSQL member. */
  async ofMember({ name, address }: Pick<Member, "name" | "address">): Promise<LiveTrust> {
    const identity = { topology: this.#topology.name, region: this.#region, role: "member", name } as const;
    const wish = { identity, hosts: [address.host] };
    const own = await HostTrust.open(this.#host.folder, wish, (text) => this.#log("warning", text));
    this.#members.set(name, own);
    return own.live;
  }

  views(): readonly CertificateView[] {
    const { credentials } = this.live;
    if (credentials === null) return [];
    const now = Date.now();
    const found = [
      { process: `agent ${this.#region}`, endsAt: credentials.endsAt },
      ...this.#edges.flatMap(({ edge, endsAt }) =>
        endsAt === null ? [] : [{ process: `edge ${edge.name}`, endsAt }],
      ),
      ...[...this.#members].flatMap(([name, { live }]) =>
        live.credentials === null ? [] : [{ process: `member ${name}`, endsAt: live.credentials.endsAt }],
      ),
      ...[...this.#others].map(([process, endsAt]) => ({ process, endsAt })),
    ];
    return found.map((one) => ({ ...one, ...(one.endsAt < now && { hasEnded: true as const }) }));
  }

  revocationLists(): readonly RevocationListView[] {
    const now = Date.now();
    const own = revocationListsIn(this.live.credentials?.texts.revoked ?? "", now);
    return [...own, ...overdueRemoteLists(this.#lists, now)];
  }

  lag(): readonly string[] {
    const { authorities, revoked } = readTrust(this.#host.folder);
    if (authorities === null) return [];
    const newest = believedIn({ authorities, revoked });
    const { credentials } = this.live;
    const { folder } = this.#host;
    const awaitsRenewal =
      requestsCertificates(folder) &&
      certificatesOf(this.#topology, this.#region).some((wanted) => needsRenewal(folder, wanted));
    const isCurrent = !awaitsRenewal && credentials !== null && believedIn(credentials.texts) === newest;
    const others = this.#certifiedEdges()
      .filter(({ believes }) => believes !== newest)
      .map(({ edge }) => edge.name);
    return [...(isCurrent ? [] : [`the agent of ${this.#region}`]), ...others].map(
      (name) => `${name} does not have the newest CAs and revocations yet`,
    );
  }

  /** Watches the trust directory and the agents' reports until the runtime stops. */
  keep(state: () => ClusterVersions, runtime: Runtime): void {
    runtime.every("renewing the certificates of this host", lookEveryMs, () => this.#look(state));
    const close = () => {
      for (const { certifier } of this.#edges) void certifier.close();
    };
    runtime.signal.addEventListener("abort", close, { once: true });
  }

  async #look(state: () => ClusterVersions): Promise<void> {
    await this.#host.look();
    this.#host.require(this.live.isRequired || isTlsRequired(state()));
    for (const member of this.#members.values()) {
      await member.look();
      member.require(this.live.isRequired);
    }
    await Promise.all([
      ...this.#certifiedEdges().map((tended) => this.#certify(tended)),
      ...(this.#othersAt + lookAtOthersEveryMs < performance.now() ? [this.#lookAtOthers()] : []),
    ]);
  }

  /** An agent whose certificate has expired is refused, and cannot report it itself. */
  async #lookAtOthers(): Promise<void> {
    this.#othersAt = performance.now();
    if (this.live.credentials === null) return;
    const others = hostsOf(this.#topology).filter(({ name }) => name !== this.#region);
    // The revocation lists of Holdfast's own CA reach every region automatically.
    const isOurs = readCa(this.#host.folder) !== null || requestsCertificates(this.#host.folder);
    if (!isOurs && this.#listsAt + askForListsEveryMs < performance.now()) {
      this.#listsAt = performance.now();
      await fetchRemoteLists(this.#lists, others, this.#secrets.token, this.toAgents);
    }
    const places = others.map(({ name, agent }) => ({ name: `agent ${name}`, address: agent }));
    for (const { name, shows } of await checkCertificates(places)) {
      if (shows === null) continue;
      const { endsAt } = shows;
      if (endsAt < Date.now() && this.#endedAt.get(name) !== endsAt)
        this.#log(
          "warning",
          `the certificate of ${name} has expired: the process is running, but its connections are refused until the certificate is renewed`,
        );
      if (endsAt < Date.now()) this.#endedAt.set(name, endsAt);
      this.#others.set(name, endsAt);
    }
  }

  /** A witness gets no certificate for the edge of another host, and leaves that edge to the database hosts. */
  #certifiedEdges(): readonly TendedEdge[] {
    return this.#edges.filter(
      ({ edge }) => hostOf(edge) === this.#region || !requestsCertificates(this.#host.folder),
    );
  }

  async #certify(tended: TendedEdge): Promise<void> {
    const { edge, certifier } = tended;
    const authority = readCa(this.#host.folder);
    const { credentials, isRequired } = this.live;
    if (credentials === null) return;
    const { authorities, revoked } = credentials.texts;
    const { name } = edge;
    const wish = edgeCertificate(this.#topology, edge);
    const issue = requestsCertificates(this.#host.folder)
      ? (publicKey: string) => requestCertificate(this.#topology, this.#secrets.directory, wish, publicKey)
      : authority &&
        (async (publicKey: string) => (await issueLeaf(authority, { ...wish, publicKey })).certificate);
    const { because, endsAt } = await certifier
      .certify({ authorities, revoked, isRequired, number: this.#secrets.number }, issue, (text) =>
        this.#sign(text),
      )
      .catch((error: Error) => ({ because: error.message, endsAt: tended.endsAt }));
    tended.endsAt = endsAt;
    if (because !== "" && because !== tended.trouble)
      this.#log("warning", `the edge ${name} has no current certificate: ${because}`);
    tended.trouble = because;
    if (because === "") tended.believes = believedIn(credentials.texts);
  }

  #sign(text: string) {
    const { keyId, sign } = this.#secrets.signingKey;
    return { trust: text, keyId, signature: sign(text) };
  }
}
