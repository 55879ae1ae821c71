/** Random numbers from a seed. Each purpose has its own stream, so that removing one fault does not change the others. */

/** The generator sfc32 of PractRand (Chris Doty-Humphrey), with 128 bits of state; it passes BigCrush. */
export class Random {
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  constructor(seed: number, purpose: string) {
    let hash = 0x811c9dc5;
    for (let index = 0; index < purpose.length; index++)
      hash = Math.imul(hash ^ purpose.charCodeAt(index), 0x01000193);
    this.#a = seed >>> 0;
    this.#b = Math.floor(seed / 2 ** 32) >>> 0;
    this.#c = hash >>> 0;
    for (let round = 0; round < 15; round++) this.next();
  }

  /** A whole number, 0 to 2^32 - 1. */
  next(): number {
    const result = (this.#a + this.#b + this.#counter++) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = ((this.#c << 21) | (this.#c >>> 11)) + result;
    return result >>> 0;
  }

  /** 0 <= x < 1. */
  fraction(): number {
    return this.next() / 2 ** 32;
  }

  /** A whole number, 0 <= x < `end`. */
  below(end: number): number {
    return Math.floor(this.fraction() * end);
  }

  /** A whole number, `min` <= x <= `max`. */
  between(min: number, max: number): number {
    return min + this.below(max - min + 1);
  }

  /** A log-uniform value between the bounds, which suits delays and fault durations. */
  skewed(min: number, max: number): number {
    return Math.floor(min * (max / min) ** this.fraction());
  }

  chance(probability: number): boolean {
    return this.fraction() < probability;
  }

  pick<T>(list: readonly T[]): T {
    return list[this.below(list.length)] as T;
  }

  shuffled<T>(list: readonly T[]): T[] {
    const result = [...list];
    for (let index = result.length - 1; index > 0; index--) {
      const other = this.below(index + 1);
      const swapped = result[index] as T;
      result[index] = result[other] as T;
      result[other] = swapped;
    }
    return result;
  }
}

/** Fractions, 0 <= x < 1, that are the same for the same seed and purpose. */
export function seededRandom(seed: number, purpose: string): () => number {
  const random = new Random(seed, purpose);
  return () => random.fraction();
}
