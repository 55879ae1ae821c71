/** The port `router`, implemented by Holdfast's own edge. */

import type { StoreName } from "../../core/model/id.ts";
import type { EdgeFault } from "../../core/model/review/fault.ts";
import type { SignedTable } from "../../core/model/routing.ts";
import type { SignedTrust } from "../../core/model/secrets.ts";
import type { SessionMoveSettings } from "../../core/model/session.ts";
import type {
  Capabilities,
  DataPlaneInspection,
  TableIdentity,
  TrafficCounts,
} from "../../core/model/traffic/data-plane.ts";
import type { ServiceTraffic } from "../../core/model/traffic/traffic-failover.ts";
import { firstVersion, type VersionInfo } from "../../core/model/version.ts";
import type { ApplyOutcome, Router } from "../../ports/router.ts";
import { AdminClient, type EdgeClientOptions } from "./admin-client.ts";
import { countsIn } from "./counts.ts";

const yes = (how: string) => ({ can: "yes", how }) as const;

const abilities: Capabilities = {
  shift: yes("applies a table to new requests as soon as it is on disk"),
  restart: yes("starts with its last table, even if no agent runs"),
  fence: yes("terminates requests and sessions in a fenced or forbidden region"),
  modes: yes("rw, ro, static, off"),
  repeat: yes("retries safe requests within the retry budget"),
  breaker: yes("ejects a target after failures, probes it before it comes back"),
  hold: yes("holds unsafe requests while the primary changes"),
  weights: yes("balances instances of a region by weight, and regions too if configured"),
  choice: yes("by latency, by key, with slow start after a recovery, within bulkheads and deadlines"),
  limits: yes("sends a request only to regions that its tenant, host, path or network allows"),
  classes: yes("rejects the least important class first, and applies degradation levels"),
  stale: yes("serves cached content when every target is unhealthy"),
  tcp: yes("connects clients to the gate of the current primary"),
  gates: yes("runs a gate beside each member of its region"),
};

export class EdgeRouter implements Router {
  readonly abilities = abilities;
  readonly #client: AdminClient;

  constructor(options: EdgeClientOptions) {
    this.#client = new AdminClient(options);
  }

  async apply(table: SignedTable, signal: AbortSignal): Promise<ApplyOutcome> {
    try {
      const answer = await this.#client.call("POST", "/v1/table", table, signal);
      if (isOutcome(answer.body)) return answer.body;
      return { kind: "unknown", because: `the edge answered with status ${answer.status}` };
    } catch (error) {
      return { kind: "unknown", because: (error as Error).message };
    }
  }

  async current(signal: AbortSignal): Promise<SignedTable | null> {
    const { body } = await this.#client.call("GET", "/v1/table", undefined, signal);
    return body as SignedTable | null;
  }

  /** An edge always applies its table. It reports drift only to get a stored one confirmed (EXTERNAL-7). */
  async inspect(signal: AbortSignal): Promise<DataPlaneInspection> {
    const { body } = await this.#client.call("GET", "/v1/state", undefined, signal);
    const {
      table,
      isUnconfirmed,
      version = firstVersion,
      reads = [],
      certificates = [],
      stalledMs,
    } = body as Partial<Pick<VersionInfo, "version" | "reads" | "stalledMs">> & {
      readonly table: TableIdentity | null;
      readonly isUnconfirmed?: boolean;
      readonly certificates?: readonly { readonly certFile: string; readonly notAfter: string | null }[];
    };
    const expiries = certificates.flatMap(({ certFile, notAfter }) =>
      notAfter ? [[certFile, Date.parse(notAfter)] as const] : [],
    );
    const identity = table && { epoch: table.epoch, generation: table.generation, digest: table.digest };
    return {
      table: identity,
      drift: isUnconfirmed ? ["it has restarted, and holds the clients of external data stores"] : [],
      speaks: {
        version,
        reads,
        ...(stalledMs && { stalledMs }),
        ...(expiries.length > 0 && { certificates: Object.fromEntries(expiries) }),
      },
    };
  }

  async counts(signal: AbortSignal): Promise<TrafficCounts> {
    return countsIn(await this.#client.text("/metrics", signal));
  }

  async traffic(signal: AbortSignal): Promise<readonly ServiceTraffic[] | null> {
    const { status, body } = await this.#client.call("GET", "/v1/traffic", undefined, signal);
    return status === 200 ? (body as { readonly services: readonly ServiceTraffic[] }).services : null;
  }

  async trust(notice: SignedTrust, signal: AbortSignal): Promise<string> {
    const { status, body } = await this.#client.call("PUT", "/v1/trust", notice, signal);
    return (body as { readonly because?: string }).because ?? `the edge answered with status ${status}`;
  }

  async setRoleKeys(dataStore: StoreName, settings: SessionMoveSettings, signal: AbortSignal): Promise<void> {
    await this.#client.call("POST", "/v1/roles", { dataStore, ...settings }, signal);
  }

  async inject(fault: EdgeFault, signal: AbortSignal): Promise<void> {
    const { status } = await this.#client.call("PUT", "/v1/fault", fault, signal);
    if (status !== 200) throw new Error(`it responded with status ${status}`);
  }

  async purgeCache(service: string | null, signal: AbortSignal): Promise<void> {
    const { status } = await this.#client.call("POST", "/v1/cache/purge", { service }, signal);
    if (status !== 200) throw new Error(`the edge responded with status ${status}`);
  }

  close(): Promise<void> {
    return this.#client.close();
  }
}

function isOutcome(body: unknown): body is ApplyOutcome {
  if (typeof body !== "object" || body === null || !("kind" in body)) return false;
  return ["applied", "unchanged", "refused", "unknown"].includes(body.kind as string);
}
