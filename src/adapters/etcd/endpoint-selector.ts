/** Chooses the etcd endpoint to use: the nearest one that is not known to be silent (ETCD-4). Without I/O or a clock. */

/** Endpoints whose distances differ by less than this count as equally near, and keep their given order. */
const stepMs = 5;
/** The distance of an endpoint that has never responded. */
const farthest = Number.MAX_SAFE_INTEGER;
/** An endpoint that falls silent twice within this time had more than one slow response. */
const relapseMs = 10_000;

/**
 * The endpoints in the order for the region with that index. Each region begins with another one of those that are equally
 * near. So if a member is lost with its region, only that region's watch is interrupted.
 */
export function rotatedFrom(urls: readonly string[], index: number): readonly string[] {
  const first = index % urls.length;
  return [...urls.slice(first), ...urls.slice(0, first)];
}

export class EndpointSelector {
  readonly #given: readonly string[];
  /** The quickest round trip of each endpoint, in steps. */
  readonly #steps = new Map<string, number>();
  readonly #silent = new Map<string, number>();
  /**
   * When each endpoint last fell silent, even if it has responded since, and whether that was soon after the
   * previous time.
   */
  readonly #left = new Map<string, { readonly at: number; readonly isAgain: boolean }>();
  /** The nearest endpoint comes first. */
  #order: readonly string[];
  #url: string;

  /** `urls`: at least one. */
  constructor(urls: readonly string[]) {
    this.#given = urls;
    this.#order = urls;
    this.#url = urls[0] as string;
  }

  /** The endpoint in use. */
  get url(): string {
    return this.#url;
  }

  /**
   * Adds measured round trips in milliseconds, where `null` means no response. The quickest one shows the
   * distance. The endpoint in use does not change.
   */
  measured(roundTrips: ReadonlyMap<string, number | null>): void {
    for (const [url, ms] of roundTrips)
      if (ms !== null) this.#steps.set(url, Math.min(this.#stepOf(url), Math.floor(ms / stepMs)));
    this.#order = this.#given.toSorted((a, b) => this.#stepOf(a) - this.#stepOf(b));
  }

  /** Endpoints that have never responded. */
  get unmeasured(): readonly string[] {
    return this.#given.filter((url) => !this.#steps.has(url));
  }

  /** Endpoints that are preferred to the one in use, the best first. */
  get better(): readonly string[] {
    return this.#order.slice(0, this.#order.indexOf(this.#url));
  }

  /** Whether the endpoint in use is preferred to `url`, and is not silent. */
  isBetterThan(url: string): boolean {
    return this.#order.indexOf(this.#url) < this.#order.indexOf(url) && !this.#silent.has(this.#url);
  }

  /** The measured round trip. It extends deadlines, so that a distant endpoint does not count as silent. */
  wayMs(url: string): number {
    return (this.#steps.get(url) ?? 0) * stepMs;
  }

  use(url: string): void {
    this.#url = url;
  }

  /**
   * Whether to return at once to `url`, which responds again. It must be preferred, and have had only one
   * slow response.
   */
  isForgiven(url: string): boolean {
    return this.better.includes(url) && !this.#left.get(url)?.isAgain;
  }

  answered(url: string): void {
    this.#silent.delete(url);
  }

  /**
   * `url` fell silent at `at`, by a monotonic clock. ETCD-4: it is used last, and the one that has been silent longest is the
   * first of the silent ones.
   */
  leave(url: string, at: number): void {
    const before = this.#left.get(url);
    // Several calls may report the same silence.
    if (!this.#silent.has(url))
      this.#left.set(url, { at, isAgain: before !== undefined && at - before.at < relapseMs });
    this.#silent.set(url, at);
    if (url !== this.#url) return;
    const since = this.#order.map((each) => this.#silent.get(each) ?? Number.NEGATIVE_INFINITY);
    this.#url = this.#order[since.indexOf(Math.min(...since))] as string;
  }

  get silent(): readonly string[] {
    return [...this.#silent.keys()];
  }

  /** When `url` fell silent, or undefined if it has responded since. */
  silentSince(url: string): number | undefined {
    return this.#silent.get(url);
  }

  #stepOf(url: string): number {
    return this.#steps.get(url) ?? farthest;
  }
}
