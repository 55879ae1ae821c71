/** Health checks of one upstream, over connections of their own, so that a full pool does not look like a failure. */
import { isHealthyStatus } from "../../core/model/traffic/health.ts";
import type { CheckRules } from "../../core/model/traffic/traffic.ts";
import { nextCheckIn } from "../../core/traffic/health-state.ts";
import { whyNotServing } from "../../host/instances/grpc-health.ts";
import { valuesOf } from "../clients/fields.ts";
import { Attempt, type AttemptListener } from "./attempt.ts";
import { healthRequestOf } from "./health-request.ts";
import { type UpstreamAddress, UpstreamPool } from "./upstream-pool.ts";

/** `failed`: the upstream responded with an error. `timeout`: it accepted the request, and did not respond in time. */
export type CheckResult = "passed" | "failed" | "timeout" | "unreachable";

/** Maximum concurrent checks of one region in this process, so that an unresponsive region delays no other. Further checks queue. */
const concurrentMax = 64;
const queues = new Map<string, { running: number; readonly waiting: (() => void)[] }>();

export class HealthCheck {
  readonly address: UpstreamAddress;
  readonly #region: string;
  #pool: UpstreamPool | null = null;
  #timer: NodeJS.Timeout | null = null;
  #isClosed = false;

  constructor(address: UpstreamAddress, region: string) {
    this.address = address;
    this.#region = region;
  }

  /**
   * Runs checks at the interval of `rules` until the next call, or stops them if `rules` is null. If `isDue` is true, the
   * first check runs immediately.
   */
  schedule(
    rules: CheckRules | null,
    healthPath: () => string,
    onResult: (result: CheckResult) => void,
    isDue = false,
  ): void {
    if (this.#timer) clearTimeout(this.#timer);
    this.#timer = null;
    if (rules === null || this.#isClosed) return;
    const timer = setTimeout(
      () => void this.#runScheduled(rules, healthPath, onResult, timer),
      isDue ? 0 : nextCheckIn(rules, Math.random()),
    );
    timer.unref();
    this.#timer = timer;
  }

  async run(path: string, timeoutMs: number): Promise<CheckResult> {
    if (this.#isClosed) return "unreachable";
    // One connection for the periodic check, one for the probe of the circuit breaker, one for `/.holdfast/servez`.
    this.#pool ??= new UpstreamPool(this.address, { connections: 3, pending: 0, countsStreaming: true });
    const target = { region: this.#region, pool: this.#pool };
    const request = healthRequestOf(this.address, path);
    return new Promise((resolve) => {
      const listener = request.isGrpc
        ? grpcListenerOf(this.address.healthService ?? "", timeoutMs, resolve)
        : listenerOf(resolve);
      new Attempt(target, request, timeoutMs, listener).start();
    });
  }

  close(): void {
    this.#isClosed = true;
    if (this.#timer) clearTimeout(this.#timer);
    this.#pool?.destroy();
  }

  async #runScheduled(
    rules: CheckRules,
    healthPath: () => string,
    onResult: (result: CheckResult) => void,
    timer: NodeJS.Timeout,
  ): Promise<void> {
    const queue = queues.get(this.#region) ?? { running: 0, waiting: [] };
    queues.set(this.#region, queue);
    if (queue.running < concurrentMax) queue.running++;
    else await new Promise<void>((resolve) => queue.waiting.push(resolve));
    const result = await this.run(rules.path ?? healthPath(), rules.timeoutMs);
    const next = queue.waiting.shift();
    if (next) next();
    else queue.running--;
    // The rules have changed or the check was closed, so this result no longer counts.
    if (this.#timer !== timer || this.#isClosed) return;
    onResult(result);
    if (this.#timer === timer) this.schedule(rules, healthPath, onResult);
  }
}

function grpcListenerOf(
  service: string,
  timeoutMs: number,
  onResult: (result: CheckResult) => void,
): AttemptListener {
  let body: Buffer = Buffer.alloc(0);
  let timer: NodeJS.Timeout | undefined;
  const finish = (fields: readonly string[] = []): void => {
    clearTimeout(timer);
    onResult(whyNotServing(service, valuesOf(fields, "grpc-status")[0], body) === "" ? "passed" : "failed");
  };
  return {
    shouldDiscard: () => false,
    ended: (attempt) => onResult(attempt.wasSent ? "timeout" : "unreachable"),
    complete: (_attempt, { headers }) => finish(headers),
    // An attempt has no time limit once its response streams.
    head: (attempt) => {
      timer = setTimeout(() => {
        attempt.abandon();
        finish();
      }, timeoutMs);
    },
    chunk: (_attempt, bytes) => {
      if (body.length < 16) body = Buffer.concat([body, bytes]);
      return true;
    },
    finished: (_attempt, trailers) => finish(trailers),
    truncated: () => finish(),
  };
}

function listenerOf(onResult: (result: CheckResult) => void): AttemptListener {
  const finish = (status: number): void => onResult(isHealthyStatus(status) ? "passed" : "failed");
  return {
    shouldDiscard: () => false,
    ended: (attempt) => onResult(attempt.wasSent ? "timeout" : "unreachable"),
    complete: (_attempt, { status }) => finish(status),
    head: (attempt, { status }) => {
      attempt.abandon();
      finish(status);
    },
    chunk: () => true,
    finished: () => undefined,
    truncated: () => onResult("failed"),
  };
}
