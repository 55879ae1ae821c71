/** The responses from which one adjustment of a limit follows (OVERLOAD-1). */
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { parameters } from "./parameters.ts";

const { limit } = parameters;

/** A load, and the latency under it as a multiple of the target. */
type Level = { readonly load: number; readonly slowdown: number };

export class LimitWindow {
  loadPeak = 0;
  #beganAt: InstantMs = 0;
  #samples = 0;
  #late = 0;
  #loadSum = 0;
  /** For each of the latest responses, the load that would meet the target. */
  readonly #estimates = new Float64Array(64);
  /** The window with which the current series of cuts began. */
  #beforeCut: Level | null = null;

  /** Returns whether the window is complete. An enforced limit cannot wait for many responses. */
  add(load: number, tookMs: SpanMs, targetMs: SpanMs, isEnforced: boolean, now: InstantMs): boolean {
    this.#estimates[this.#samples++ % this.#estimates.length] = (load * targetMs) / Math.max(0.01, tookMs);
    this.#loadSum += load;
    this.loadPeak = Math.max(this.loadPeak, load);
    if (targetMs < tookMs) this.#late++;
    const spanMs = now - this.#beganAt;
    if (isEnforced && Math.max(limit.longWindow.ms, targetMs / 2) <= spanMs) return true;
    const { samples } = spanMs < limit.longWindow.ms ? limit.shortWindow : limit.longWindow;
    return limit.shortWindow.ms <= spanMs && samples <= this.#samples;
  }

  /** The load to admit instead of `current`. `isQueued`: the latency is above the usual one already. */
  nextLoad(current: number, isEnforced: boolean, isQueued: boolean): number {
    const [estimate, load] = [this.#estimate, this.#loadSum / this.#samples];
    const growth = limit.growth[isEnforced ? (isQueued ? "queued" : "enforced") : "open"];
    // The minimum step and the margin give an edge with few requests its share of an instance that other edges fill.
    const step = isEnforced ? Math.min(1.01, 0.3 + load / 4) : 1.01;
    const wanted = this.#isLate
      ? Math.min(estimate + Math.min(0.3, 0.15 * estimate), isEnforced ? Number.POSITIVE_INFINITY : current)
      : Math.max(Math.min(estimate, growth * load), load + step, current);
    // Few responses move the limit only a part of the way.
    return current * (wanted / current) ** Math.min(1, Math.sqrt(this.#samples / limit.longWindow.samples));
  }

  /** If half the load, or `loadMin`, has the same latency as before the cuts, that latency was no queue. Returns the earlier level then. */
  findNeedlessCut(loadMin: number): Level | null {
    const [before, load] = [this.#beforeCut, this.#loadSum / this.#samples];
    if (this.#isLate && before !== null && Math.max(loadMin, before.load / 2) < load) return null;
    const slowdown = load / this.#estimate;
    const isSame = Math.abs(Math.log(slowdown / (before?.slowdown ?? 0))) < Math.log(limit.sameFactor);
    this.#beforeCut = this.#isLate && !isSame ? { load, slowdown } : null;
    return this.#isLate && isSame ? before : null;
  }

  begin(now: InstantMs): void {
    this.#beganAt = now;
    this.#samples = this.#late = this.#loadSum = this.loadPeak = 0;
  }

  get #isLate(): boolean {
    return this.#samples < 2 * this.#late;
  }

  /** A median, because latencies may differ a hundredfold without any queue. */
  get #estimate(): number {
    const count = Math.min(this.#samples, this.#estimates.length);
    return this.#estimates.subarray(0, count).sort()[count >> 1] as number;
  }
}
