/** Sends steady traffic to a service from two dozen clients, and records each request's outcome. */
import { monotonicNow } from "../../host/monotonic.ts";
import { errorInPage } from "./error-page.ts";
import { isWrite, routeOf } from "./request-template.ts";
import { isGood, type Route } from "./routes.ts";
import type { Visitor, VisitorResponse } from "./visitor.ts";

/** The outcome of one request. */
export interface Visit {
  readonly route: string;
  /** By CLOCK_MONOTONIC, in milliseconds. */
  readonly at: number;
  readonly ms: number;
  /** The HTTP status, or 0 without a response. */
  readonly status: number;
  readonly failure: string;
  /** The region that responded, or "" if none did. */
  readonly region: string;
  readonly heldMs: number;
  /** The error code of a response that the edge generated, such as `HOLDFAST_OUTCOME_UNKNOWN`. */
  readonly code: string | null;
  /** The marker in the request's row, or null if no row can be traced. */
  readonly word: string | null;
  /** Error text in a response with a success status. Null if there is none, or the body was not read. */
  readonly complaint: string | null;
}

const readsPerWrite = 2;
/** Three instances share this machine with everything else: a slow route gets fewer requests. */
const pacingFactor = 1;
/** Exceeds the number of workers that a service of this size has. */
const inFlightMax = 400;

export class Traffic {
  readonly visits: Visit[] = [];
  readonly #routes: readonly Route[];
  readonly #visitors: readonly Visitor[];
  readonly #word: (number: number) => string;
  readonly #timer: NodeJS.Timeout;
  readonly #inFlight = new Set<Promise<void>>();
  #reads = 0;
  #writes = 0;

  constructor(
    routes: readonly Route[],
    visitors: readonly Visitor[],
    { perSecond, word }: { readonly perSecond: number; readonly word: (number: number) => string },
  ) {
    this.#routes = routes.filter(({ isEndless }) => !isEndless);
    this.#visitors = visitors;
    this.#word = word;
    const meanLatencyMs =
      this.#routes.reduce((sum, { firstMs }) => sum + firstMs, 0) / Math.max(1, this.#routes.length);
    this.#timer = setInterval(() => this.#send(), Math.max(1000 / perSecond, pacingFactor * meanLatencyMs));
  }

  /** Resolves when all requests have ended. */
  async stop(): Promise<readonly Visit[]> {
    clearInterval(this.#timer);
    while (this.#inFlight.size > 0) await Promise.all(this.#inFlight);
    return this.visits;
  }

  #send(): void {
    const number = this.#reads + this.#writes;
    const writes = this.#routes.filter(({ template }) => isWrite(template));
    const reads = this.#routes.filter(({ template }) => !isWrite(template));
    const isWriting = reads.length === 0 || (writes.length > 0 && number % (readsPerWrite + 1) === 0);
    const candidates = isWriting ? writes : reads;
    const turn = isWriting ? this.#writes++ : this.#reads++;
    const [round, at] = [Math.floor(turn / candidates.length), turn % candidates.length];
    const route = candidates[at];
    // Each route comes from each visitor in turn, and so reaches every region.
    const visitor = this.#visitors[(round + at * 7) % this.#visitors.length];
    if (!route || !visitor || inFlightMax <= this.#inFlight.size) return;
    const visit = this.#visit(route, visitor, this.#word(number));
    this.#inFlight.add(visit);
    void visit.finally(() => this.#inFlight.delete(visit));
  }

  async #visit(
    { name, template, rows, needsKey, isIdempotent }: Route,
    visitor: Visitor,
    word: string,
  ): Promise<void> {
    const response = await visitor.request(template, {
      word,
      ...((needsKey || isIdempotent === true) && { key: word }),
      onPage: (path, page) => this.#record(routeOf("GET", path), page, null),
    });
    if (!response.isOfPage) this.#record(name, response, rows === null ? null : word);
  }

  #record(route: string, response: VisitorResponse, word: string | null): void {
    this.visits.push({ route, at: monotonicNow() - response.ms, ...outcomeOf(response), word });
  }
}

function outcomeOf(response: VisitorResponse): Omit<Visit, "route" | "at" | "word"> {
  const { ms, status, failure, headers, text } = response;
  const type = String(headers["content-type"]);
  const region = String(headers["x-holdfast-region"] ?? "");
  // The SDK has codes too, and its responses come from a region.
  const isOfEdge = type.includes("problem+json") && region === "";
  return {
    ms,
    status,
    failure,
    region,
    heldMs: Number(headers["x-holdfast-held-ms"] ?? 0),
    code: isOfEdge && !isGood(response) ? (/"code":"(HOLDFAST_\w+)"/.exec(text)?.[1] ?? null) : null,
    complaint: isGood(response) ? errorInPage(text, type) : null,
  };
}
