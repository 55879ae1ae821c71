/**
 * The request as the tries of an exchange send it, with headers that inform the service of its region and degradation
 * level.
 */
import type { AffinityRules } from "../../core/model/traffic/traffic.ts";
import { affinityKey } from "../../core/traffic/affinity.ts";
import type { LevelState } from "../../core/traffic/degrade.ts";
import { hashOf } from "../../core/traffic/rendezvous.ts";
import type { RequestAttributes } from "../../core/traffic/sovereignty.ts";
import type { ServiceBackend } from "../upstreams/service-backend.ts";
import type { UpstreamRequest } from "../upstreams/upstream-connection.ts";
import type { ExchangeRequest } from "./exchange-context.ts";

export class OutgoingRequest {
  readonly #request: ExchangeRequest;
  #base: ExchangeRequest["upstream"];
  /** Index in the headers at which the client's fields end and those of the edge begin. */
  #edgeFieldsIndex: number;

  constructor(request: ExchangeRequest) {
    this.#request = request;
    this.#base = request.upstream;
    this.#edgeFieldsIndex = this.#base.headers.length;
  }

  get base(): UpstreamRequest {
    return this.#base;
  }

  /** The request properties that sovereignty and affinity rules match on. */
  get attributes(): RequestAttributes {
    const { host, client } = this.#request;
    const { path, headers } = this.#base;
    return { host, path, headers, client };
  }

  /** The affinity key as a hash for target pickers. Returns null if the request has no affinity key. */
  keyHash(affinity: AffinityRules): number | null {
    const key = affinityKey(affinity, this.attributes);
    return key === null ? null : hashOf(key);
  }

  /** Adds header fields that all tries send. */
  add(fields: readonly string[]): void {
    const headers = [...this.#base.headers, ...fields];
    this.#base = { ...this.#base, headers };
    this.#edgeFieldsIndex = headers.length;
  }

  /** The first try reuses the array of headers; later ones copy the client's part. */
  forRegion(region: string, { backend, level, isFirst }: TryContext): UpstreamRequest {
    const base = this.#base;
    const headers = isFirst ? base.headers : base.headers.slice(0, this.#edgeFieldsIndex);
    headers.push("x-holdfast-region", region, "x-holdfast-mode", level.mode);
    if (backend.route.levels !== undefined) {
      headers.push("x-holdfast-level", String(level.level));
      if (level.flags !== "") headers.push("x-holdfast-flags", level.flags);
    }
    return headers === base.headers ? base : { ...base, headers };
  }
}

interface TryContext {
  readonly backend: ServiceBackend;
  readonly level: LevelState;
  readonly isFirst: boolean;
}
