/** Decides what happens to a request that has no try in flight: it is sent to a target, held, or responded to by the edge. */

import type { DegradationAction } from "../../core/model/traffic/degradation.ts";
import { parameters } from "../../core/traffic/admission/parameters.ts";
import { degradationActionOf, isRefusedByOrder } from "../../core/traffic/degrade.ts";
import { admitByMode } from "../../core/traffic/mode.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { defaultBackendRules } from "../upstreams/backend-rules.ts";
import { DownTargets } from "../upstreams/down-targets.ts";
import type { ServiceBackend } from "../upstreams/service-backend.ts";
import type { TargetPicker } from "../upstreams/target-picker.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import { deadlineOf, timeLeftMs } from "./budgets.ts";
import type { Delivery } from "./delivery.ts";
import { divertedPicker } from "./divert.ts";
import {
  type ExchangeContext,
  type ExchangeRequest,
  type ExchangeScope,
  isPlainRead,
} from "./exchange-context.ts";
import type { ExchangeParts } from "./exchange-parts.ts";
import { HeldRequest } from "./held-request.ts";
import { type Hold, holds, restartHold, serviceHold } from "./hold-reasons.ts";
import type { Measurement } from "./measurement.ts";
import type { OutgoingRequest } from "./outgoing-request.ts";
import type { ReadAfterWrite } from "./own-writes.ts";
import {
  atCapacity,
  classDisabled,
  deadlineExceeded,
  jurisdictionUnavailable,
  noAllowedRegion,
  optionalCallRefused,
  overloaded,
  readOnlyWithoutPrimary,
  unavailable,
} from "./refusals.ts";
import type { RequestAccounting } from "./request-accounting.ts";
import {
  hasStableAlternative,
  isOverloaded,
  pinnedTarget,
  shedsLoad,
  targetWithCapacity,
} from "./target-choice.ts";
import type { Tries } from "./tries.ts";
import { checkResponsiveness } from "./unresponsive-region.ts";
import type { UserRegion } from "./user-region.ts";

export class Dispatch {
  readonly #scope: ExchangeScope;
  readonly #context: ExchangeContext;
  readonly #backend: ServiceBackend;
  readonly #request: ExchangeRequest;
  readonly #accounting: RequestAccounting;
  readonly #outgoing: OutgoingRequest;
  readonly #tries: Tries;
  readonly #user: UserRegion;
  readonly #measurement: Measurement;
  readonly #afterWrite: ReadAfterWrite | null;
  readonly #delivery: Delivery;
  picker: TargetPicker;
  /** Whether the request is unsafe, or a try has failed for lack of a primary. */
  needsPrimary: boolean;
  /** When the request first found all targets full. */
  #overloadedAt: number | null = null;
  /** OVERLOAD-4. Null until the request finds the service overloaded. */
  #refuseAt: number | null = null;

  constructor(parts: ExchangeParts, delivery: Delivery) {
    this.#scope = parts.scope;
    this.#context = parts.scope.context;
    this.#backend = parts.scope.backend;
    this.#request = parts.scope.request;
    this.#accounting = parts.accounting;
    this.#outgoing = parts.outgoing;
    this.#tries = parts.tries;
    this.#user = parts.user;
    this.#measurement = parts.measurement;
    this.#afterWrite = parts.afterWrite;
    this.#delivery = delivery;
    this.picker = this.#backend.picker;
    this.needsPrimary = !this.#request.safe;
  }

  /** Starts the exchange, and resumes it after each hold and each try without a response. */
  proceed(): void {
    if (this.#delivery.isFinished) return;
    this.#delivery.allowed = null;
    this.picker = this.#backend.picker;
    const hasRules = this.#backend.rules !== defaultBackendRules || this.#request.caller !== null;
    if (hasRules && !this.#applyRules()) return;
    const degradationAction = degradationActionOf(this.#scope.level.current, this.#scope.class.name);
    if (this.#admit(degradationAction)) this.#chooseTarget(degradationAction);
  }

  /** Whether the request may go to a service now. If not, this method has served, refused or held it. */
  #admit(degradationAction: DegradationAction): boolean {
    const { route } = this.#backend;
    const { safe } = this.#request;
    const { current: level } = this.#scope.level;
    this.#accounting.isExcused = isRefusedByOrder(route, this.#scope.class.name, safe);
    if (degradationAction === "refuse") {
      this.#delivery.fail(classDisabled(this.#scope.class.name, level));
      return false;
    }
    const admission = admitByMode(level.mode, safe);
    if (admission.kind === "refuse") {
      const isStatic = level.mode === "static";
      if (isStatic && (this.#delivery.serveStale(admission.because) || this.#delivery.servePage()))
        return false;
      if (degradationAction === "queue" && level.mode !== "off") this.hold({ because: admission.because });
      else this.#delivery.fail(unavailable(admission.code, admission.because));
      return false;
    }
    if (degradationAction === "stale" && this.#delivery.serveStale(`level ${level.level}`)) return false;
    if (this.#delivery.serveFresh(this.picker)) return false;
    if (this.#context.readOnly.includesAny(route.dataStores)) {
      if (!safe) this.#delivery.fail(readOnlyWithoutPrimary);
      return safe;
    }
    const hold = serviceHold(this.#scope, this.needsPrimary);
    if (hold?.onlyPaces && this.#skipsPacing) return true;
    if (hold !== null) this.hold(hold);
    return hold === null;
  }

  /** An optional call cannot wait (HOLD-5), and pacing is no reason to refuse it. */
  get #skipsPacing(): boolean {
    return this.#request.caller?.isOptional === true || this.#delivery.held?.skipsPacing === true;
  }

  /** Chooses a target with free capacity and starts a try there, or holds the request. */
  #chooseTarget(degradationAction: DegradationAction): void {
    if (degradationAction === "divert")
      this.picker = divertedPicker(this.#backend, this.#scope.class, this.#delivery.allowed) ?? this.picker;
    if (!this.#request.safe || this.#afterWrite?.prefersPrimary) this.picker = this.picker.forWrites;
    if (this.#holdIfDown()) return;
    const { affinity } = this.#backend.rules;
    const key =
      (affinity && this.#outgoing.keyHash(affinity)) ?? this.#request.upstream.login?.affinityHash ?? null;
    const { tried } = this.#tries;
    const arrival = this.#accounting;
    const facts = { scope: this.#scope, picker: this.picker, user: this.#user, tried, key, arrival };
    const pinned = pinnedTarget(facts);
    const drawn = pinned ?? this.picker.choose(tried, key);
    if (!drawn) {
      this.#handleExhaustion();
      return;
    }
    const preferred = key === null ? this.picker.avoidBusy(drawn, tried) : drawn;
    const upstream = targetWithCapacity(preferred, facts, this.#skipsPacing);
    if (!upstream) {
      this.#handleOverload(degradationAction, preferred);
      return;
    }
    const action = checkResponsiveness(this.#scope, upstream, arrival);
    if (action === "hold") {
      this.hold(holds.silentRegion, upstream.region);
      return;
    }
    if (action === "avoid" || hasStableAlternative(upstream, facts)) {
      this.#tries.skip(upstream);
      this.proceed();
      return;
    }
    const replay = this.#afterWrite?.check(upstream.region) ?? "send";
    if (replay !== "send") {
      if (replay === "hold") this.hold(holds.laggingStandby, upstream.region);
      else void replay.then(() => this.proceed());
      return;
    }
    // The standby has caught up, so the next request may find out too.
    if (this.#delivery.held?.isPaced) this.#context.holdQueues.wake(this.#backend);
    if (!this.#tries.mayBegin) {
      this.hold(holds.retryBudget, this.#tries.budgetLane);
      return;
    }
    const isPinned = upstream !== preferred || pinned !== null || this.#afterWrite !== null;
    const isFirst = this.#accounting.tries === 0;
    if (isFirst && this.#request.caller?.isOptional && !this.#passesBreaker()) return;
    const target = isFirst ? this.#measurement.begin(upstream, this.picker, key, isPinned) : upstream;
    if (this.#delivery.held !== null) this.#delivery.held.skipsPacing = false;
    this.#tries.begin(target, this.picker, this.#afterWrite === null);
  }

  /** Returns false if it refused the optional call. A read that tests a hung service does so without its caller. */
  #passesBreaker(): boolean {
    if (this.#scope.class.isLongRunning || this.#request.upstream.webSocketKey || this.#accounting.lacksTime)
      return true;
    const verdict = this.#backend.optionalBreaker.admit(
      this.#backend.route.rules.tryTimeoutMs,
      monotonicNow(),
    );
    if (verdict === "refuse") this.hold(holds.hungService);
    else if (verdict === "trial" && isPlainRead(this.#request) && this.#request.upstream.body === null)
      this.#delivery.dismissClient(optionalCallRefused(holds.hungService.because));
    return verdict !== "refuse";
  }

  /** Handles a request that has tried every target. */
  #handleExhaustion(): void {
    if (!this.#tries.hasReachedTarget) downTargetsOf(this.#scope).add(this.#tries.tried);
    if (this.#holdIfDown()) return;
    this.#tries.clearTried();
    this.#backend.suspectRegions();
    this.hold(holds.failedTargets);
  }

  /** HOLD-3. Returns true if every target is known to be down. The request is then held or refused. */
  #holdIfDown(): boolean {
    const downSince = this.#backend.downTargets?.since(this.picker.ordered) ?? null;
    if (downSince === null) return false;
    this.#tries.clearTried();
    this.#backend.suspectRegions();
    this.hold(restartHold(this.#scope, downSince));
    return true;
  }

  /** Handles a request that finds all targets at capacity: sheds it if it is sheddable and not queued, otherwise holds it. */
  #handleOverload(degradationAction: DegradationAction, preferred: Upstream): void {
    if (this.#overloadedAt === null) this.#scope.level.countRejection();
    const now = monotonicNow();
    this.#overloadedAt ??= now;
    this.#accounting.wasQueued = true;
    if (preferred.concurrency.isEnforced(now)) this.#backend.benefit.withheld(now);
    const { priority, latencyTargetMs = Number.POSITIVE_INFINITY } = this.#scope.class;
    if (priority === "sheddable" && degradationAction !== "queue") {
      this.#delivery.fail(atCapacity);
      return;
    }
    const isNewestFirst = isOverloaded(this.#scope);
    if (isNewestFirst) this.#refuseAt ??= this.#refusalTime(preferred, degradationAction, now);
    if (isNewestFirst && (this.#refuseAt as number) <= now)
      this.#refuseAt = this.#accounting.arrivedAt + this.#backend.overload.beginTrial(now);
    if (isNewestFirst && (this.#refuseAt as number) <= now) {
      if (!this.#delivery.serveStale(holds.fullTargets.because)) this.#delivery.fail(overloaded);
      return;
    }
    const regions = new Set(this.#tries.tried.map(({ region }) => region));
    const hold = {
      ...holds.fullTargets,
      // The latency target counts from here, so that a request that was held for a primary still gets its full wait.
      until: this.#overloadedAt + latencyTargetMs,
      onlyPaces: !shedsLoad(this.#scope) && !isNewestFirst,
      isNewestFirst,
      ...(isNewestFirst && { reviewAt: this.#refuseAt as number }),
    };
    this.hold(hold, [preferred.region, isNewestFirst, ...regions].join());
  }

  /** OVERLOAD-4. A client that has already waited for longer is a patient one, and so is a class that is declared to queue. */
  #refusalTime({ concurrency }: Upstream, degradationAction: DegradationAction, now: number): number {
    const { arrivedAt, route } = this.#accounting;
    const { overload } = this.#backend;
    const expectedMs = concurrency.expectedMs(concurrency.routes.of(route));
    const at = arrivedAt + overload.waitMaxMs(expectedMs);
    const isPatient = at <= now || degradationAction === "queue" || this.#scope.class.isLongRunning;
    const mayClear =
      overload.stateAt(now) !== "refusing" ||
      this.#context.outages.sawOutageSince(
        this.#backend.neededStores,
        now,
        parameters.overload.refusesAfterMs,
      );
    return isPatient || mayClear ? Number.POSITIVE_INFINITY : at;
  }

  /** Applies the region restrictions and the deadline. Returns false if it refused the request. */
  #applyRules(): boolean {
    const { rules } = this.#backend;
    this.#delivery.allowed = rules.allowedRegionsOf?.(this.#outgoing.attributes) ?? null;
    if (this.#delivery.allowed !== null) this.picker = this.#backend.pickerWithin(this.#delivery.allowed);
    if (this.#delivery.allowed?.size === 0) this.#delivery.fail(noAllowedRegion);
    else if (this.#delivery.allowed !== null && this.picker.ordered.length === 0)
      this.#delivery.fail(jurisdictionUnavailable(this.#delivery.allowed));
    else if (timeLeftMs(this.#backend, this.#accounting) <= 0)
      this.#delivery.fail(deadlineExceeded(deadlineOf(this.#backend, this.#accounting)));
    return !this.#delivery.isFinished;
  }

  /** `cause` separates requests that have the same reason but wait for different things, such as different regions. */
  hold(hold: Hold, cause = ""): void {
    if (this.#delivery.serveStale(hold.because)) return;
    if (this.#request.caller?.isOptional) {
      // HOLD-5
      this.#delivery.fail(optionalCallRefused(hold.because));
      return;
    }
    this.#delivery.held ??= new HeldRequest(this.#scope, this.#accounting, (refusal) => {
      if (refusal === null) this.proceed();
      else this.#delivery.fail(refusal);
    });
    const regions = [...(this.#delivery.allowed ?? [])];
    const lane = [
      hold.because,
      cause,
      this.#scope.class.name,
      this.#request.safe,
      this.needsPrimary,
      this.#request.caller?.chain,
      ...regions,
    ].join();
    const refusal = this.#delivery.held.wait(hold, lane);
    if (refusal !== null) this.#delivery.fail(refusal);
  }
}

function downTargetsOf({ context, backend }: ExchangeScope): DownTargets {
  backend.downTargets ??= new DownTargets(() => {
    if (0 < context.holdQueues.heldOf(backend)) backend.release.begin("recovery", monotonicNow());
    context.holdQueues.wake(backend);
  });
  return backend.downTargets;
}
