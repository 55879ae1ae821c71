/**
 * A simulated process that can be paused and killed. Events queue up while it is paused. Its disk is modelled
 * separately.
 */

export class Process {
  alive = false;
  /**
   * Incremented at each start and kill, so that events for an earlier run of the process do not reach a later
   * one.
   */
  life = 0;
  #pauseDepth = 0;
  #queued: { readonly life: number; readonly act: () => void }[] = [];

  get stopped(): boolean {
    return this.#pauseDepth > 0;
  }

  get running(): boolean {
    return this.alive && this.#pauseDepth === 0;
  }

  start(): void {
    this.alive = true;
    this.life++;
  }

  kill(): void {
    this.alive = false;
    this.life++;
    this.#pauseDepth = 0;
    this.#queued = [];
  }

  /** Runs `action` now, or when the process resumes. It is dropped if the process dies first. */
  deliver(action: () => void): void {
    if (!this.alive) return;
    if (this.#pauseDepth === 0) action();
    else this.#queued.push({ life: this.life, act: action });
  }

  /** Like `deliver`, but only if the process has not been killed or restarted since `life`. */
  deliverTo(life: number, action: () => void): void {
    if (life === this.life) this.deliver(action);
  }

  stop(): void {
    this.#pauseDepth++;
  }

  /** Undoes one `stop`. After the last one, runs `first` and then the queued actions in order. */
  resume(first?: () => void): void {
    if (this.#pauseDepth === 0) return;
    if (--this.#pauseDepth > 0) return;
    if (!this.alive) return;
    const queued = this.#queued;
    this.#queued = [];
    first?.();
    for (const { life, act: action } of queued) if (life === this.life && this.alive) action();
  }
}
