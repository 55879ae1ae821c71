/** The request as the tries of an exchange send it, with headers that tell the service its region and degradation level. */
import type { AffinityRules } from "../../core/model/traffic/traffic.ts";
import { affinityKey } from "../../core/traffic/affinity.ts";
import type { Stand } from "../../core/traffic/degrade.ts";
import { hashOf } from "../../core/traffic/rendezvous.ts";
import type { MarkedRequest } from "../../core/traffic/sovereignty.ts";
import type { ServicePlan } from "../upstreams/service-plan.ts";
import type { UpstreamRequest } from "../upstreams/upstream-connection.ts";
import type { ExchangeRequest } from "./exchange-world.ts";

export class OutgoingRequest {
  readonly #request: ExchangeRequest;
  #own: ExchangeRequest["upstream"];
  /** Index in the headers at which the client's fields end and those of the edge begin. */
  #addedAt: number;

  constructor(request: ExchangeRequest) {
    this.#request = request;
    this.#own = request.upstream;
    this.#addedAt = this.#own.headers.length;
  }

  get own(): UpstreamRequest {
    return this.#own;
  }

  /** The request properties that sovereignty and affinity rules match on. */
  get marks(): MarkedRequest {
    const { host, client } = this.#request;
    const { path, headers } = this.#own;
    return { host, path, headers, client };
  }

  /** The affinity key as a hash for target pickers; null: no affinity. */
  keyHash(affinity: AffinityRules): number | null {
    const key = affinityKey(affinity, this.marks);
    return key === null ? null : hashOf(key);
  }

  /** Adds header fields that all tries send. */
  add(fields: readonly string[]): void {
    const headers = [...this.#own.headers, ...fields];
    this.#own = { ...this.#own, headers };
    this.#addedAt = headers.length;
  }

  /** The first try reuses the array of headers; later ones copy the client's part. */
  to(region: string, { plan, stand, isFirst }: Telling): UpstreamRequest {
    const own = this.#own;
    const headers = isFirst ? own.headers : own.headers.slice(0, this.#addedAt);
    headers.push("x-holdfast-region", region, "x-holdfast-mode", stand.mode);
    if (plan.route.levels !== undefined) {
      headers.push("x-holdfast-level", String(stand.level));
      if (stand.flags !== "") headers.push("x-holdfast-flags", stand.flags);
    }
    return headers === own.headers ? own : { ...own, headers };
  }
}

interface Telling {
  readonly plan: ServicePlan;
  readonly stand: Stand;
  readonly isFirst: boolean;
}
