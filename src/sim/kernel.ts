/** Virtual time: the kernel runs all acts of a simulated world, one after the other. */

import { Random } from "../core/model/primitives/random.ts";
import { Queue } from "./queue.ts";

/** Whole microseconds since the start of the world. */
export type Micros = number;

export const millis = (count: number): Micros => Math.round(count * 1000);
export const seconds = (count: number): Micros => Math.round(count * 1_000_000);

/** One line of the story: who (a symbol and a name) did what. */
export interface TraceLine {
  readonly at: Micros;
  readonly who: string;
  readonly text: string;
  /** The source of the line: a fault, a part of the system, or the oracle. */
  readonly voice: "fault" | "part" | "oracle";
}

/** A broken invariant, with the time and the observation. The first one ends the run. */
export interface Violation {
  readonly at: Micros;
  readonly invariant: string;
  readonly text: string;
}

export class Kernel {
  readonly seed: number;
  now: Micros = 0;
  /** Acts performed so far. */
  acts = 0;
  /** Covers the time of every act and the values that the parts mix in: two runs with the same digest are the same run. */
  digest = 0x811c9dc5;
  violation: Violation | null = null;
  /** Events that a set of runs must contain to prove something; name -> number of times. */
  readonly sometimes = new Map<string, number>();
  readonly story: TraceLine[] | null;
  readonly #queue = new Queue();
  readonly #streams = new Map<string, Random>();

  constructor(seed: number, tellStory: boolean) {
    this.seed = seed;
    this.story = tellStory ? [] : null;
  }

  chance(purpose: string): Random {
    let stream = this.#streams.get(purpose);
    if (!stream) {
      stream = new Random(this.seed, purpose);
      this.#streams.set(purpose, stream);
    }
    return stream;
  }

  at(time: Micros, act: () => void): void {
    this.#queue.push(time < this.now ? this.now : time, act);
  }

  after(span: Micros, act: () => void): void {
    this.#queue.push(this.now + span, act);
  }

  /** Runs all acts up to `end`, or to the first violation. */
  run(end: Micros): void {
    const queue = this.#queue;
    while (this.violation === null && queue.nextAt <= end) {
      const time = queue.nextAt;
      this.now = time;
      this.acts++;
      this.mix(time);
      queue.pop()();
    }
    if (this.violation === null) this.now = end;
  }

  mix(value: number): void {
    this.digest = Math.imul(this.digest ^ (value | 0), 0x01000193) ^ (this.digest >>> 15);
  }

  hit(name: string): void {
    this.sometimes.set(name, (this.sometimes.get(name) ?? 0) + 1);
  }

  dispatch(voice: TraceLine["voice"], who: string, text: string): void {
    this.story?.push({ at: this.now, who, text, voice });
  }

  violate(invariant: string, text: string): void {
    if (this.violation !== null) return;
    this.violation = { at: this.now, invariant, text };
    this.dispatch("oracle", invariant, text);
  }
}
