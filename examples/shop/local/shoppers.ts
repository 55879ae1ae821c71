/** Customers who open the shop at a fixed rate, however slowly it responds. Every fifth request is an order. */
import { randomUUID } from "node:crypto";

export interface Visit {
  readonly method: "GET" | "POST";
  /** 0 if there was no response. */
  readonly status: number;
  readonly tookMs: number;
  readonly body: string;
}

/** Returns the cookie of a new session. */
export async function logIn(edge: string): Promise<string> {
  const response = await fetch(`${edge}/login?name=shopper`, { redirect: "manual" });
  if (response.status !== 303) throw new Error(`the login failed: ${await response.text()}`);
  return response.headers.getSetCookie()[0]?.split(";")[0] ?? "";
}

interface Load {
  /** The edges that get the next requests, as DNS would name them. */
  readonly edges: () => readonly string[];
  readonly cookie: string;
  readonly perSecond: number;
  readonly onVisit: (visit: Visit) => void;
}

/** The returned function stops the load, and waits for the last responses. */
export function startShoppers({ edges, cookie, perSecond, onVisit }: Load): () => Promise<unknown> {
  const open = new Set<Promise<unknown>>();
  let count = 0;
  const timer = setInterval(() => {
    const edge = edges()[++count % edges().length] ?? "";
    const done: Promise<unknown> = visit(edge, count % 5 === 0 ? "POST" : "GET", cookie)
      .then(onVisit)
      .finally(() => open.delete(done));
    open.add(done);
  }, 1000 / perSecond);
  return () => {
    clearInterval(timer);
    return Promise.all(open);
  };
}

async function visit(edge: string, method: Visit["method"], cookie: string): Promise<Visit> {
  const sentAt = performance.now();
  const [path, key] = method === "POST" ? ["/orders", { "idempotency-key": randomUUID() }] : ["/", {}];
  const result = await fetch(edge + path, {
    method,
    headers: { cookie, ...key },
    signal: AbortSignal.timeout(30_000),
  })
    .then(async (response) => ({ status: response.status, body: await response.text() }))
    .catch((error: Error) => ({
      status: 0,
      body: String(error.cause instanceof Error ? error.cause : error),
    }));
  return { method, ...result, tookMs: performance.now() - sentAt };
}

export const hasFailed = ({ status }: Visit) => status === 0 || 400 <= status;

export function percentileMs(visits: readonly Visit[], share: number): number {
  const times = visits.map(({ tookMs }) => tookMs).sort((a, b) => a - b);
  return Math.round(times[Math.floor(share * (times.length - 1))] ?? 0);
}

export function describeVisits(visits: readonly Visit[]): string {
  const failures = visits
    .filter(hasFailed)
    .map(
      ({ method, status, body }) =>
        `${method} ${status} ${/"detail":"([^";]*)/.exec(body)?.[1] ?? body.trim().slice(0, 80)}`,
    );
  const kinds = [...new Set(failures)]
    .slice(0, 3)
    .map((kind) => `\n  ${failures.filter((one) => one === kind).length} times ${kind}`);
  return `${visits.length} requests, ${failures.length} failed, median ${percentileMs(visits, 0.5)} ms, longest ${percentileMs(visits, 1)} ms${kinds.join("")}`;
}
