/** The event queue: a heap ordered by time and then by sequence, so that simultaneous actions keep their order. */

/** Times are whole microseconds. It uses typed arrays, because it handles millions of actions per second. */
export class Queue {
  #times = new Float64Array(1024);
  #sequences = new Float64Array(1024);
  #actions: (() => void)[] = [];
  #size = 0;
  #sequence = 0;

  get size(): number {
    return this.#size;
  }

  /** The time of the earliest action, or Infinity if the queue is empty. */
  get nextAt(): number {
    return this.#size === 0 ? Number.POSITIVE_INFINITY : (this.#times[0] as number);
  }

  push(at: number, action: () => void): void {
    if (this.#size === this.#times.length) this.#grow();
    const times = this.#times;
    const sequences = this.#sequences;
    const actions = this.#actions;
    const sequence = this.#sequence++;
    let hole = this.#size++;
    while (hole > 0) {
      const parent = (hole - 1) >> 2;
      // The new action has the highest sequence, so it comes last among simultaneous ones.
      if ((times[parent] as number) <= at) break;
      times[hole] = times[parent] as number;
      sequences[hole] = sequences[parent] as number;
      actions[hole] = actions[parent] as () => void;
      hole = parent;
    }
    times[hole] = at;
    sequences[hole] = sequence;
    actions[hole] = action;
  }

  pop(): () => void {
    const times = this.#times;
    const sequences = this.#sequences;
    const actions = this.#actions;
    const earliest = actions[0] as () => void;
    const last = --this.#size;
    const at = times[last] as number;
    const sequence = sequences[last] as number;
    const action = actions[last] as () => void;
    actions.length = last;
    if (last === 0) return earliest;
    let hole = 0;
    for (;;) {
      const firstChild = hole * 4 + 1;
      if (firstChild >= last) break;
      let minChild = firstChild;
      const end = Math.min(firstChild + 4, last);
      for (let child = firstChild + 1; child < end; child++) {
        const a = times[child] as number;
        const b = times[minChild] as number;
        if (a < b || (a === b && (sequences[child] as number) < (sequences[minChild] as number)))
          minChild = child;
      }
      const minChildAt = times[minChild] as number;
      if (at < minChildAt || (at === minChildAt && sequence < (sequences[minChild] as number))) break;
      times[hole] = minChildAt;
      sequences[hole] = sequences[minChild] as number;
      actions[hole] = actions[minChild] as () => void;
      hole = minChild;
    }
    times[hole] = at;
    sequences[hole] = sequence;
    actions[hole] = action;
    return earliest;
  }

  #grow(): void {
    const times = new Float64Array(this.#times.length * 2);
    const sequences = new Float64Array(times.length);
    times.set(this.#times);
    sequences.set(this.#sequences);
    this.#times = times;
    this.#sequences = sequences;
  }
}
