/** Probes an endpoint that has several instances, private ones, or ones that speak HTTP/2. It is healthy while any instance is. */
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { connect, type IncomingHttpHeaders } from "node:http2";
import type { Socket } from "node:net";
import type { SpanMs } from "../../core/model/time.ts";
import { groupKey, type Instance, type RegionalGroup } from "../../core/model/traffic/instances.ts";
import { Discovery } from "../../host/instances/discovery.ts";
import { healthMethod, healthRequest, whyNotServing } from "../../host/instances/grpc-health.ts";
import { dialInstance, hostFieldOf, type InstanceAddress } from "../../host/instances/instance-dialer.ts";
import { RelayClient } from "../../host/instances/relay-client.ts";
import { describeServiceError } from "../../host/network/certificate-authorities.ts";
import { request } from "../../host/network/http.ts";
import type { LiveTrust } from "../../host/trust/live-trust.ts";
import { statusProblem } from "./health-status.ts";

/** Instances that one probe tries at once when the last healthy one has failed. The next probe tries the next ones. */
const othersMax = 32;

export interface Vantage {
  readonly region: string;
  readonly trust: LiveTrust;
}

export class InstanceProber {
  readonly #relay: RelayClient | null;
  readonly #discovery: Discovery;
  /** By group: the instance that passed last, and where the search for another one goes on. */
  readonly #healthy = new Map<string, string>();
  readonly #turns = new Map<string, number>();
  readonly #probes = new Set<AbortController>();

  constructor(vantage: Vantage | null) {
    this.#relay = vantage && new RelayClient(vantage.trust);
    this.#discovery = new Discovery({ ownRegion: vantage?.region ?? "", relay: this.#relay });
  }

  /**
   * Resolves with an empty string if an instance is healthy. Normally it costs one request, to the instance
   * that passed last. Never rejects.
   */
  async problemOf(
    group: RegionalGroup,
    timeoutMs: SpanMs,
    path?: string,
    onAccepted?: () => void,
  ): Promise<string> {
    const probe = new AbortController();
    this.#probes.add(probe);
    const timer = setTimeout(() => probe.abort(new Error(`no response within ${timeoutMs} ms`)), timeoutMs);
    const aborted = once(probe.signal, "abort").then(() => (probe.signal.reason as Error).message);
    try {
      return await Promise.race([this.#search(group, timeoutMs, probe.signal, path, onAccepted), aborted]);
    } finally {
      clearTimeout(timer);
      probe.abort();
      this.#probes.delete(probe);
    }
  }

  /** The address of the instance that passed last, or of any. Null if there is none. */
  addressOf(group: RegionalGroup): InstanceAddress | null {
    const instances = this.#discovery.find(group).instances ?? [];
    const instance = instances.find(({ url }) => url === this.#healthy.get(groupKey(group))) ?? instances[0];
    return instance ? this.#locate(group, instance) : null;
  }

  async close(): Promise<void> {
    for (const probe of this.#probes) probe.abort(new Error("the prober is closed"));
    await this.#discovery.close();
  }

  async #search(
    group: RegionalGroup,
    timeoutMs: SpanMs,
    signal: AbortSignal,
    path?: string,
    onAccepted?: () => void,
  ): Promise<string> {
    const { instances, problem, isUnlisted } = await this.#discovery.findSoon(group, timeoutMs);
    // The routing table is published last in a rollout. Until then only the region's own agent can judge the instances.
    if (isUnlisted) return "";
    if (!instances?.length) return `no instance is known: ${problem || "it has no DNS records"}`;
    const key = groupKey(group);
    let failure = "";
    const check = async (found: Instance): Promise<void> => {
      const instance = { ...found, healthPath: path ?? found.healthPath };
      const why = await this.#check(group, instance, signal, onAccepted).catch((error) =>
        describeServiceError(error, timeoutMs),
      );
      if (why === "") return void this.#healthy.set(key, instance.url);
      failure ||= `${instance.url}${group.protocol === "grpc" ? "" : instance.healthPath}: ${why}`;
      throw new Error(why);
    };
    const last = instances.find(({ url }) => url === this.#healthy.get(key));
    const checks = last ? [check(last)] : [];
    // A silent instance must leave time for the others.
    if (checks[0] && (await passesWithin(checks[0], timeoutMs / 4))) return "";
    const others = instances.filter((instance) => instance !== last);
    const turn = (this.#turns.get(key) ?? 0) % Math.max(1, others.length);
    this.#turns.set(key, turn + othersMax);
    checks.push(...[...others.slice(turn), ...others.slice(0, turn)].slice(0, othersMax).map(check));
    return Promise.any(checks).then(
      () => "",
      () =>
        instances.length === 1 ? failure : `none of ${instances.length} instances is healthy; ${failure}`,
    );
  }

  #locate(group: RegionalGroup, { url, serverName }: Instance): InstanceAddress {
    const relay = this.#discovery.isRelayed(group) ? this.#relay : null;
    return { url, serverName, ...(relay && { tunnel: () => relay.tunnel(group, url) }) };
  }

  async #check(
    group: RegionalGroup,
    instance: Instance,
    signal: AbortSignal,
    onAccepted?: () => void,
  ): Promise<string> {
    const address = this.#locate(group, instance);
    const socket = await dialInstance(address, group.protocol ? "h2" : "http/1.1", signal);
    onAccepted?.();
    const { healthPath: path } = instance;
    if (group.protocol) return checkHttp2(socket, address, group, path);
    const asked = request({ path, headers: { host: hostFieldOf(address) }, createConnection: () => socket });
    asked.on("error", () => undefined).end();
    const [response] = (await once(asked, "response")) as [IncomingMessage];
    response.on("error", () => undefined).resume();
    return statusProblem(response.statusCode, hostFieldOf(address));
  }
}

function passesWithin(check: Promise<void>, withinMs: SpanMs): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, withinMs, false);
    void check
      .then(
        () => resolve(true),
        () => resolve(false),
      )
      .finally(() => clearTimeout(timer));
  });
}

function checkHttp2(
  socket: Socket,
  address: InstanceAddress,
  { protocol, healthService = "" }: RegionalGroup,
  path: string,
): Promise<string> {
  return new Promise((resolve, reject) => {
    const session = connect(address.url, { createConnection: () => socket }).on("error", reject);
    const isGrpc = protocol === "grpc";
    const call = {
      ":method": "POST",
      ":path": healthMethod,
      "content-type": "application/grpc",
      te: "trailers",
    };
    const stream = session.request({
      ":authority": hostFieldOf(address),
      ...(isGrpc ? call : { ":path": path }),
    });
    let fields: IncomingHttpHeaders = {};
    let body: Buffer = Buffer.alloc(0);
    stream
      .on("response", (head) => {
        fields = head;
        if (!isGrpc) resolve(statusProblem(head[":status"], hostFieldOf(address)));
      })
      .on("trailers", (trailers: IncomingHttpHeaders) => {
        fields = trailers;
      })
      .on("data", (bytes: Buffer) => {
        if (body.length < 16) body = Buffer.concat([body, bytes]);
      })
      .on("error", reject)
      .on("close", () => resolve(whyNotServing(healthService, fields["grpc-status"]?.toString(), body)));
    if (isGrpc) stream.end(healthRequest(healthService));
  });
}
