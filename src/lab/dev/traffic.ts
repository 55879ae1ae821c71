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

const readsEach = 2;
/** Three instances share this machine with everything else: a slow route gets fewer requests. */
const restEach = 1;
/** Exceeds the number of workers that a service of this size has. */
const underWayMax = 400;

export class Traffic {
  readonly visits: Visit[] = [];
  readonly #routes: readonly Route[];
  readonly #visitors: readonly Visitor[];
  readonly #word: (number: number) => string;
  readonly #timer: NodeJS.Timeout;
  readonly #underWay = new Set<Promise<void>>();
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
    const usualMs =
      this.#routes.reduce((sum, { firstMs }) => sum + firstMs, 0) / Math.max(1, this.#routes.length);
    this.#timer = setInterval(() => this.#send(), Math.max(1000 / perSecond, restEach * usualMs));
  }

  /** Resolves when all requests have ended. */
  async stop(): Promise<readonly Visit[]> {
    clearInterval(this.#timer);
    while (this.#underWay.size > 0) await Promise.all(this.#underWay);
    return this.visits;
  }

  #send(): void {
    const number = this.#reads + this.#writes;
    const writes = this.#routes.filter(({ shape }) => isWrite(shape));
    const reads = this.#routes.filter(({ shape }) => !isWrite(shape));
    const isWriting = reads.length === 0 || (writes.length > 0 && number % (readsEach + 1) === 0);
    const among = isWriting ? writes : reads;
    const turn = isWriting ? this.#writes++ : this.#reads++;
    const [round, at] = [Math.floor(turn / among.length), turn % among.length];
    const route = among[at];
    // Each route comes from each visitor in turn, and so reaches every region.
    const visitor = this.#visitors[(round + at * 7) % this.#visitors.length];
    if (!route || !visitor || underWayMax <= this.#underWay.size) return;
    const visit = this.#visit(route, visitor, this.#word(number));
    this.#underWay.add(visit);
    void visit.finally(() => this.#underWay.delete(visit));
  }

  async #visit(
    { name, shape, rows, needsKey, keepsKeys }: Route,
    visitor: Visitor,
    word: string,
  ): Promise<void> {
    const told = await visitor.ask(shape, {
      word,
      ...((needsKey || keepsKeys === true) && { key: word }),
      onPage: (path, page) => this.#keep(routeOf("GET", path), page, null),
    });
    if (!told.isOfPage) this.#keep(name, told, rows === null ? null : word);
  }

  #keep(route: string, told: VisitorResponse, word: string | null): void {
    this.visits.push({ route, at: monotonicNow() - told.ms, ...endOf(told), word });
  }
}

function endOf(told: VisitorResponse): Omit<Visit, "route" | "at" | "word"> {
  const { ms, status, failure, headers, text } = told;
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
    code: isOfEdge && !isGood(told) ? (/"code":"(HOLDFAST_\w+)"/.exec(text)?.[1] ?? null) : null,
    complaint: isGood(told) ? errorInPage(text, type) : null,
  };
}
