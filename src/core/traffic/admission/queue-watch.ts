/**
 * OVERLOAD-2: Tells from the outside whether requests queue in an instance, in periods of about a second.
 *
 * A period is suspicious if most requests are late, and prompt responses have become rarer. A client that adds slow requests of its own
 * does not cause that. While the suspicion lasts, a period is compared with the first one, and one of three things follows:
 * - The load and the latency have grown together: there is a queue.
 * - Clients give up at several times the calm load: there is a queue. A shared processor shows only this, as its short requests finish.
 * - Neither happens for some seconds: the responses keep up with the requests, and the instance has only become slower.
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { parameters } from "./parameters.ts";

const { limit, queue } = parameters;

export type QueueVerdict = "none" | "queue" | "slower";

type Period = ReturnType<typeof newPeriod>;

export class QueueWatch {
  isSuspicious = false;
  #period = newPeriod(0);
  /** The first period of the current suspicion, with all responses since. */
  #first: (Period & { readonly load: number; readonly meanMs: SpanMs }) | null = null;
  #usualPromptPerMs = 0;

  /** `unwanted` is a response whose client had left. */
  responded(tookMs: SpanMs, usualMs: SpanMs, outcome: "prompt" | "late" | "unwanted"): void {
    this.#period.responses++;
    this.#period.sumMs += tookMs;
    this.#period.usualSumMs += usualMs;
    if (outcome !== "unwanted") this.#period[outcome]++;
  }

  abandoned(): void {
    this.#period.late++;
  }

  /** Ends the period if it is complete. `load`: the requests in the instance. `calmLoad`: their mean while none queues. */
  review(load: number, calmLoad: number, abandonedShare: number, now: InstantMs): QueueVerdict {
    const { beganAt, prompt, late } = this.#period;
    const spanMs = now - beganAt;
    const { samples } = spanMs < queue.longPeriod.ms ? queue.shortPeriod : queue.longPeriod;
    if (spanMs < queue.shortPeriod.ms || prompt + late < samples) return "none";
    const [promptPerMs, usual] = [prompt / spanMs, this.#usualPromptPerMs];
    this.isSuspicious = queue.lateShare * (prompt + late) <= late && promptPerMs <= usual / 2;
    const next = usual + (promptPerMs - usual) * Math.min(1, spanMs / queue.promptRateOverMs);
    this.#usualPromptPerMs = Math.max(next, promptPerMs / 2);
    if (!this.isSuspicious) this.#first = null;
    const isSwamped =
      queue.abandonedShare <= abandonedShare &&
      exceeds(load, queue.calmLoadFactor * calmLoad, queue.abandonedDeviations);
    const verdict = this.isSuspicious ? (isSwamped ? "queue" : this.#compare(load, now)) : "none";
    this.#period = newPeriod(now);
    return verdict;
  }

  #compare(load: number, now: InstantMs): QueueVerdict {
    const { responses, sumMs, usualSumMs } = this.#period;
    const meanMs = sumMs / Math.max(1, responses);
    // While a service that has become slower fills up, its load and its latency grow too, but so does its rate of responses.
    if (this.#first === null || this.#respondsMoreOften(this.#first, now))
      this.#first = { ...this.#period, load, meanMs, responses: 0 };
    const first = this.#first;
    first.responses += responses;
    const hasGrown =
      exceeds(load, first.load, queue.loadDeviations) && limit.sameFactor * first.meanMs <= meanMs;
    if (hasGrown && queue.delayMinMs * responses < sumMs - usualSumMs) return "queue";
    if (now < first.beganAt + Math.max(queue.steadyAfterMs, 3 * meanMs)) return "none";
    this.#first = null;
    // A latency that falls is that of a backlog.
    return limit.sameFactor * meanMs < first.meanMs ? "none" : "slower";
  }

  #respondsMoreOften(first: Period, now: InstantMs): boolean {
    const { beganAt, responses } = this.#period;
    const expected = (first.responses * (now - beganAt)) / (beganAt - first.beganAt);
    return 1.2 * expected < responses && exceeds(responses, expected, 1.5);
  }
}

function newPeriod(beganAt: InstantMs) {
  return { beganAt, responses: 0, sumMs: 0, usualSumMs: 0, prompt: 0, late: 0 };
}

/** Whether a count is above `expected` by more than chance. A random count varies by about its square root. */
function exceeds(count: number, expected: number, deviations: number): boolean {
  return expected + deviations * Math.sqrt(expected + 2) <= count;
}
