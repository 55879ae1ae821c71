/** What a request passes on to the services that it calls: its chain of callers, its deadline, and the positions of its user's writes. */

const fields = {
  chain: "x-holdfast-chain",
  deadline: "x-holdfast-deadline-ms",
  positions: "x-holdfast-positions",
} as const;

/** Beyond this many positions of one data store, `unknown` replaces them, so that the header stays small. */
const positionsMax = 8;

export const isSafe = (method: string) => /^(GET|HEAD|OPTIONS)$/i.test(method);

export class CallState {
  readonly #chain: string;
  readonly #endsAt: number;
  readonly #received: string | null;
  /** Data store -> the positions that calls have returned. Only edges can compare them. */
  readonly #written = new Map<string, Set<string>>();
  /** Sets a header of the request's response. */
  onPositions: ((name: string, value: string) => void) | null = null;

  /** Work that continues after the response has no deadline, and its positions may be outdated. */
  hasResponded = () => false;

  /** Returns null unless the request came through an edge of a topology with `internalNetworks`. */
  static of(get: (name: string) => string | null): CallState | null {
    const chain = get(fields.chain);
    return chain === null ? null : new CallState(chain, get(fields.deadline), get(fields.positions));
  }

  private constructor(chain: string, deadlineMs: string | null, positions: string | null) {
    this.#chain = chain;
    this.#endsAt = performance.now() + Number(deadlineMs ?? Number.NaN);
    this.#received = positions;
  }

  get requestHeaders(): Record<string, string> {
    if (this.hasResponded()) return { [fields.chain]: this.#chain };
    const positions = [...(this.#received ? [this.#received] : []), ...this.#entries].join();
    const leftMs = Math.max(0, Math.floor(this.#endsAt - performance.now()));
    return {
      [fields.chain]: this.#chain,
      ...(Number.isFinite(leftMs) && { [fields.deadline]: String(leftMs) }),
      ...(positions !== "" && { [fields.positions]: positions }),
    };
  }

  /** Replaces the context that a gateway has copied from its request. Only a shorter deadline stays. */
  applyTo(headers: Headers, method: string): void {
    const { [fields.deadline]: leftMs, [fields.positions]: positions } = this.requestHeaders;
    headers.set(fields.chain, this.#chain);
    if (leftMs !== undefined && !(Number(headers.get(fields.deadline) ?? leftMs) < Number(leftMs)))
      headers.set(fields.deadline, leftMs);
    // A redirect would carry the positions from before this write to the next read.
    if (positions !== undefined && isSafe(method)) headers.set(fields.positions, positions);
    else headers.delete(fields.positions);
  }

  /** For a call that may have written, but whose response headers were not seen. */
  recordUnknown(): void {
    this.record(() => this.requestHeaders[fields.positions]?.replaceAll(/=[\w.-]+/g, "=unknown") ?? null);
  }

  get responseHeaders(): Record<string, string> {
    return this.#written.size === 0 ? {} : { [fields.positions]: this.#entries.join() };
  }

  record(get: (name: string) => string | null): void {
    const entries = [...(get(fields.positions) ?? "").matchAll(/([\w.-]+)=([\w.-]+)/g)];
    for (const [, store = "", position = ""] of entries) {
      const known = (this.#written.get(store) ?? new Set<string>()).add(position);
      this.#written.set(store, known.size <= positionsMax ? known : new Set(["unknown"]));
    }
    if (0 < entries.length) this.onPositions?.(fields.positions, this.#entries.join());
  }

  get #entries(): readonly string[] {
    return [...this.#written].flatMap(([store, positions]) => [...positions].map((one) => `${store}=${one}`));
  }
}
