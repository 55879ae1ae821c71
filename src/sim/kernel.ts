/** The discrete-event scheduler: runs all actions of a simulated world sequentially, in virtual time. */

import { Random } from "../core/model/primitives/random.ts";
import { Queue } from "./queue.ts";

/** Whole microseconds since the start of the world. */
export type Micros = number;

export const millis = (count: number): Micros => Math.round(count * 1000);
export const seconds = (count: number): Micros => Math.round(count * 1_000_000);

/** One line of a run's trace (`story`). `who` names the component. */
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
  /** The number of actions run so far. */
  acts = 0;
  /** A hash of every action's time and of the values that components mix in. Equal digests mean identical runs. */
  digest = 0x811c9dc5;
  violation: Violation | null = null;
  /** Counts of named events, which a set of runs must cover (`sometimes.ts`). */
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

  at(time: Micros, action: () => void): void {
    this.#queue.push(time < this.now ? this.now : time, action);
  }

  after(span: Micros, action: () => void): void {
    this.#queue.push(this.now + span, action);
  }

  /** Runs all actions up to `end`, or to the first violation. */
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
