/** Measures the first try of one exchange for traffic failover, and sends it to another region if it is chosen for a comparison. */
import type { Priority } from "../../core/model/traffic/degradation.ts";
import type { OpenSample } from "../../core/traffic/failover/sampler.ts";
import type { RequestOrigin } from "../../core/traffic/failover/suspicion.ts";
import { kindOf } from "../../core/traffic/pace.ts";
import { hashOf } from "../../core/traffic/rendezvous.ts";
import type { TryEnd } from "../../core/traffic/repeat.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { TargetPicker } from "../upstreams/target-picker.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import { type ExchangeScope, isStream, waitsSince } from "./exchange-world.ts";

export class Measurement {
  readonly #of: ExchangeScope;
  /** The region of the try that is measured; null: there is none, or it has ended. */
  #region: string | null = null;
  #since = 0;
  #key: number | null = null;
  #sample: OpenSample | null = null;
  #wasOverdue = false;
  /** When a gRPC response began whose status is still to come; null: none has. */
  headAt: number | null = null;

  constructor(of: ExchangeScope) {
    this.#of = of;
  }

  /** Returns the upstream for the first try. `key`: of the affinity. `isBound`: the request has a reason to go to `chosen`. */
  begin(chosen: Upstream, picker: TargetPicker, key: number | null, isBound: boolean): Upstream {
    const { plan, request } = this.#of;
    // A canary is judged by its plan, and the client sets the pace of an upload.
    if (plan.versions !== null || isStream(request)) return chosen;
    this.#since = monotonicNow();
    this.#region = chosen.region;
    this.#key = key;
    if (!plan.isDrainedInPart && !plan.sampler.isSuspicious(this.#since)) return chosen;
    // A WebSocket would stay in the other region.
    if (isBound || request.upstream.webSocketKey) return chosen;
    if (this.#of.world.outages.touched(plan.route.dataStores, this.#since)) return chosen;
    const isByChance = picker.spreadsOverRegions(key !== null);
    const other = isByChance || key !== null ? null : otherThan(chosen, picker, this.#of.class.priority);
    const placement = { region: chosen.region, alternative: other?.region ?? null, isByChance };
    this.#sample = plan.sampler.place(this.#origin(), placement, this.#since);
    this.#region = this.#sample?.region ?? chosen.region;
    return other?.region === this.#region ? other : chosen;
  }

  /** The try has had no response for a while. */
  late(): void {
    if (this.#region === null || this.#wasOverdue || this.headAt !== null) return;
    const now = monotonicNow();
    this.#wasOverdue = this.#of.plan.sampler.overdue(this.#region, this.#tookMs(now), this.#origin, now);
  }

  responded(status: number): void {
    this.#end(500 <= status ? "failed" : 400 <= status ? "rejected" : "ok");
  }

  /** `isDatabases`: the try failed because the primary did. The circuit breaker deals with targets that take no connection. */
  failed(end: TryEnd, isDatabases: boolean): void {
    // What is lost on the way to another region may be the fault of the link.
    const isRegions = end.kind === "answered" || this.#region === this.#of.plan.sampler.ownRegion;
    if (isDatabases) this.#end("open");
    else this.#end(isRegions && end.kind !== "not-sent" ? "failed" : "rejected");
  }

  /** The exchange is over, perhaps before the try had a result. */
  over(): void {
    // A client may give up before the edge first looks at a slow try.
    this.late();
    this.#end("open");
  }

  #end(outcome: OpenSample["outcome"]): void {
    const region = this.#region;
    if (region === null) return;
    this.#region = null;
    const now = monotonicNow();
    const tookMs = this.#tookMs(now);
    if (this.#sample !== null) Object.assign(this.#sample, { outcome, tookMs });
    if (outcome === "open") return;
    const end = { tookMs, isFailed: outcome === "failed", wasOverdue: this.#wasOverdue };
    this.#of.plan.sampler.tried(region, end, this.#origin, now);
  }

  #tookMs(now: number): number {
    return Math.max(0, (this.headAt ?? now) - waitsSince(this.#of.request, this.#since));
  }

  readonly #origin = (): RequestOrigin => {
    const { upstream, client } = this.#of.request;
    return { route: hashOf(kindOf(upstream.method, upstream.path)), client: this.#key ?? hashOf(client) };
  };
}

/** The upstream that would get the requests if the region of `chosen` were drained, if it can take one now. */
function otherThan(chosen: Upstream, picker: TargetPicker, priority: Priority): Upstream | null {
  const next = picker.ordered.find(({ region }) => region !== chosen.region);
  return next !== undefined && !next.isEjected && next.hasRoom(priority) ? next : null;
}
