/** Chooses the nearest etcd endpoint that is not known to be unresponsive (ETCD-4). It uses no I/O and no clock. */

/** Round trips are rounded down to multiples of this. Endpoints that tie keep their configured order. */
const stepMs = 5;
/** A route has changed if two round trips in a row exceed the shortest by this many steps. */
const fartherSteps = 6;
/** The distance of an endpoint that has never responded. */
const farthest = Number.MAX_SAFE_INTEGER;
/** Two outages of an endpoint within this time count as a repeated failure. */
const relapseMs = 10_000;

/**
 * Rotates the endpoints by a region's index, so that each region prefers a different one of those that are
 * equally near. If a member is lost with its region, only that region's watch is interrupted.
 */
export function rotatedFrom(urls: readonly string[], index: number): readonly string[] {
  const first = index % urls.length;
  return [...urls.slice(first), ...urls.slice(0, first)];
}

export class EndpointSelector {
  readonly #configuredUrls: readonly string[];
  /** The shortest round trip to each endpoint, in units of `stepMs`. */
  readonly #roundTripSteps = new Map<string, number>();
  readonly #lastSteps = new Map<string, number>();
  readonly #unresponsiveSince = new Map<string, number>();
  /** When each endpoint's last outage began, and whether that was within `relapseMs` of the previous one. */
  readonly #lastOutages = new Map<string, { readonly at: number; readonly isAgain: boolean }>();
  /** The nearest endpoint comes first. */
  #order: readonly string[];
  #url: string;

  /** `urls` must not be empty. */
  constructor(urls: readonly string[]) {
    this.#configuredUrls = urls;
    this.#order = urls;
    this.#url = urls[0] as string;
  }

  /** The endpoint in use. */
  get url(): string {
    return this.#url;
  }

  /**
   * Records round trips in milliseconds (null for no response), and ranks endpoints by their shortest on the
   * current route. The endpoint in use does not change.
   */
  measured(roundTrips: ReadonlyMap<string, number | null>): void {
    for (const [url, ms] of roundTrips) {
      if (ms === null) continue;
      const steps = Math.floor(ms / stepMs);
      const lately = Math.min(steps, this.#lastSteps.get(url) ?? steps);
      const shortest = Math.min(steps, this.#stepOf(url));
      this.#roundTripSteps.set(url, shortest + fartherSteps <= lately ? lately : shortest);
      this.#lastSteps.set(url, steps);
    }
    this.#order = this.#configuredUrls.toSorted((a, b) => this.#stepOf(a) - this.#stepOf(b));
  }

  /** Endpoints that have never responded. */
  get unmeasured(): readonly string[] {
    return this.#configuredUrls.filter((url) => !this.#roundTripSteps.has(url));
  }

  /** Endpoints that are preferred to the one in use, the best first. */
  get preferredUrls(): readonly string[] {
    return this.#order.slice(0, this.#order.indexOf(this.#url));
  }

  /** Whether the endpoint in use is responsive and preferred to `url`. */
  isBetterThan(url: string): boolean {
    return (
      this.#order.indexOf(this.#url) < this.#order.indexOf(url) && !this.#unresponsiveSince.has(this.#url)
    );
  }

  /** The measured round trip. It extends deadlines, so that a distant endpoint does not time out. */
  roundTripMs(url: string): number {
    return (this.#roundTripSteps.get(url) ?? 0) * stepMs;
  }

  use(url: string): void {
    this.#url = url;
  }

  /**
   * Whether to fail back to the recovered `url` immediately. It must be preferred, and not have failed
   * repeatedly.
   */
  canFailBackTo(url: string): boolean {
    return this.preferredUrls.includes(url) && !this.#lastOutages.get(url)?.isAgain;
  }

  answered(url: string): void {
    this.#unresponsiveSince.delete(url);
  }

  /**
   * Marks `url` as unresponsive at the monotonic time `at`. Unresponsive endpoints are used last, starting
   * with the one whose failure is oldest (ETCD-4).
   */
  leave(url: string, at: number): void {
    const lastOutage = this.#lastOutages.get(url);
    // Several calls may report the same outage.
    if (!this.#unresponsiveSince.has(url))
      this.#lastOutages.set(url, { at, isAgain: lastOutage !== undefined && at - lastOutage.at < relapseMs });
    this.#unresponsiveSince.set(url, at);
    if (url !== this.#url) return;
    const failureTimes = this.#order.map(
      (each) => this.#unresponsiveSince.get(each) ?? Number.NEGATIVE_INFINITY,
    );
    this.#url = this.#order[failureTimes.indexOf(Math.min(...failureTimes))] as string;
  }

  get silent(): readonly string[] {
    return [...this.#unresponsiveSince.keys()];
  }

  /** When `url` last failed to respond, or undefined if it has responded since. */
  silentSince(url: string): number | undefined {
    return this.#unresponsiveSince.get(url);
  }

  #stepOf(url: string): number {
    return this.#roundTripSteps.get(url) ?? farthest;
  }
}
