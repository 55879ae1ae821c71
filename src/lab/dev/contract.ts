/** Checks a service against the requirements for surviving a regional outage, and reports what would fail. */
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { responseTimeoutOf } from "../../core/model/traffic/rules.ts";
import type { Dev } from "./dev.ts";
import { type DevFault, drill } from "./drill.ts";
import { filesWrittenSince } from "./local-files.ts";
import { unloggedTables } from "./marked-rows.ts";
import { isWrite, type RequestTemplate, routeOf } from "./request-template.ts";
import { isGood, type Route } from "./routes.ts";
import { jobFindings } from "./sql-findings.ts";
import type { Finding, Verdict } from "./verdict.ts";
import { Visitor } from "./visitor.ts";

/** Conventional health check paths. */
const healthPaths = [
  "/healthz",
  "/health",
  "/up",
  "/livez",
  "/readyz",
  "/healthcheck",
  "/api/health",
  "/actuator/health",
];
const healthMaxChars = 500;
const slowStartMs = 10_000;
const slowMs = 2000;
/** Edges cannot replay a longer body (`client-limits.ts`). */
const replayableBodyLimit = "1 MiB";
/** Service managers allow at least this long for a shutdown. */
const shutdownTimeoutMs = 10_000;
/** Edges and agents check health about once a second. */
const drainMinMs = 3000;
/** More sequential queries make a route noticeably slow in a distant region. */
const roundTripsMax = 5;
/** Shows jobs that run every few seconds, such as the polling of a scheduler. */
const idleMs = 5000;

export async function checkContract(dev: Dev, fault: DevFault): Promise<Verdict> {
  const { report } = dev.options;
  const { routes, refused, uploads } = await dev.routes();
  report("checking health, idempotency keys, sessions, files, jobs and speed");
  const [other = ""] = dev.places.layout.regions
    .map(({ name }) => name)
    .filter((name) => name !== dev.primaryRegion);
  const health = dev.options.healthPath ?? (await findHealthPath(dev, other));
  const findings = [
    ...checkStartup(dev),
    ...(await checkUnloggedTables(dev)),
    ...routes.flatMap((route) => checkRoute(route)),
    ...(await checkRoundTrips(dev, routes, other)),
    ...uploads.map(
      (name): Finding =>
        note(
          name,
          `${name} accepts uploads. Edges retry a body of up to ${replayableBodyLimit}; a longer one that is in progress when its region is lost fails, and the client has to send it again`,
        ),
    ),
    ...refused
      .filter((one) => /in time/.test(one))
      .map((one) => {
        const [name = ""] = one.split(": ");
        return note(
          name,
          `${name} does not begin to answer within 10 s. If it waits on purpose, the request restarts when its region is lost; edges wait ${responseTimeoutOf({ tryTimeoutMs: 0 }) / 1000} s (rules.answerTimeout)`,
        );
      }),
    ...(await checkSessions(dev, routes)),
    ...checkLocalFiles(dev),
    ...(await checkJobs(dev)),
    ...(health === null
      ? [
          failure(
            "the service has no health check path (GET /healthz is the usual one): edges detect a hung instance only when requests fail",
          ),
        ]
      : []),
  ];
  const watch = health === null ? null : watchHealth(dev, health);
  const verdict = await drill(dev, fault, { checksFiles: false });
  findings.push(...(watch?.stop() ?? []), ...verdict.findings, ...(await checkShutdown(dev, routes, other)));
  const survived = verdict.survived && findings.every(({ kind }) => kind !== "hurt");
  const order = ["hurt", "note", "good"];
  return {
    survived,
    headline: survived
      ? "your service meets the requirements for failover"
      : "your service does not meet the requirements for failover",
    findings: findings.sort((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind)),
  };
}

function note(route: string | null, text: string): Finding {
  return { kind: "note", route, text };
}

function failure(text: string, route: string | null = null): Finding {
  return { kind: "hurt", route, text };
}

function checkStartup(dev: Dev): readonly Finding[] {
  const longest = Math.max(...dev.startMs.values());
  const text = `an instance answers ${(longest / 1000).toFixed(1)} s after its start`;
  return [
    longest < slowStartMs
      ? { kind: "good", route: null, text }
      : note(null, `${text}: a region that comes back is unavailable for that long`),
  ];
}

async function checkUnloggedTables(dev: Dev): Promise<readonly Finding[]> {
  const tables = await unloggedTables(dev.databaseUrls);
  if (tables.length === 0) return [];
  return [failure(`unlogged tables are empty after each change of primary: ${tables.join(", ")}`)];
}

function checkRoute({ name, firstMs, isEndless, isIdempotent }: Route): readonly Finding[] {
  const seconds = (firstMs / 1000).toFixed(1);
  return [
    ...(isIdempotent === false
      ? [
          note(
            name,
            `${name} does not support Idempotency-Keys: a request that is retried is executed again, or refused. Edges do not retry such requests without a key, so those that are in progress when a region is lost fail`,
          ),
        ]
      : []),
    ...(isIdempotent === true
      ? [
          {
            kind: "good" as const,
            route: name,
            text: `${name} executes a request once for each Idempotency-Key`,
          },
        ]
      : []),
    ...(slowMs < firstMs
      ? [
          note(
            name,
            `${name} takes ${seconds} s to answer. When its region is lost, a read begins again in another one, and a write fails`,
          ),
        ]
      : []),
    ...(isEndless
      ? [note(name, `${name} is a stream. It ends with its region, and the client has to connect again`)]
      : []),
  ];
}

/** Counts each route's database round trips, which cross regions wherever the primary is not local. */
async function checkRoundTrips(
  dev: Dev,
  routes: readonly Route[],
  region: string,
): Promise<readonly Finding[]> {
  const found: Finding[] = [];
  const visitor = directClient(dev, region);
  for (const { name, template, isEndless } of routes) {
    if (isWrite(template) || isEndless) continue;
    await visitor.request(template);
    const before = (await dev.proxyState(region))?.waits ?? 0;
    await visitor.request(template);
    const count = ((await dev.proxyState(region))?.waits ?? 0) - before;
    if (roundTripsMax < count)
      found.push(
        note(
          name,
          `${name} waits for its database ${count} times, one after the other: ${count * 40} ms more from a region that is 40 ms away`,
        ),
      );
  }
  visitor.close();
  return found;
}

/** Returns null if no candidate path can be distinguished from a nonexistent one. */
async function findHealthPath(dev: Dev, region: string): Promise<string | null> {
  const visitor = directClient(dev, region);
  try {
    const absent = await visitor.request(pageAt("/no-such-path-anywhere"));
    for (const path of healthPaths) {
      const { status, text } = await visitor.request(pageAt(path));
      // Some services respond to every path with their home page or a listing.
      const isDistinct = absent.status !== 200 || (text !== absent.text && text.length < healthMaxChars);
      if (status === 200 && isDistinct) return path;
    }
    return null;
  } finally {
    visitor.close();
  }
}

function pageAt(path: string): RequestTemplate {
  return { method: "GET", path, headers: {}, body: null };
}

/** Creates a client that bypasses the edges. */
function directClient(dev: Dev, region: string): Visitor {
  return new Visitor(dev.places.proxies[region]?.http ?? 0, 0, dev.options.headers);
}

/**
 * Detects a health check that depends on the database. It would fail in every region at once during a
 * failover.
 */
function watchHealth(dev: Dev, path: string): { stop(): readonly Finding[] } {
  const failureCounts = new Map<string, number>();
  const everyMs = 250;
  const visitors = dev.places.layout.regions.map(({ name }) => [name, directClient(dev, name)] as const);
  const timer = setInterval(() => {
    for (const [name, visitor] of visitors) {
      if (dev.expectedExits.has(name)) continue;
      void visitor.request(pageAt(path), { withinMs: 1000 }).then((response) => {
        if (!isGood(response) && !dev.expectedExits.has(name))
          failureCounts.set(name, (failureCounts.get(name) ?? 0) + 1);
      });
    }
  }, everyMs);
  return {
    stop() {
      clearInterval(timer);
      for (const [, visitor] of visitors) visitor.close();
      const regions = [...failureCounts].filter(([, count]) => count > 2);
      return regions.length === 0
        ? [
            {
              kind: "good",
              route: null,
              text: `GET ${path} reports healthy, even while the primary changes`,
            },
          ]
        : [
            failure(
              `GET ${path} failed in ${regions.map(([name]) => name).join(" and ")}, which were healthy, while the primary changed. It must not query the database: edges would eject all instances at once`,
              routeOf("GET", path),
            ),
          ];
    },
  };
}

async function checkJobs(dev: Dev): Promise<readonly Finding[]> {
  const before = await dev.sqlSnapshot();
  await sleep(idleMs, undefined, { signal: dev.options.signal });
  return jobFindings(before, await dev.sqlSnapshot(), idleMs);
}

/** An instance may accept an unknown cookie as an anonymous session, so a cookie that stays proves nothing. */
const sessionsUnchecked = note(
  null,
  "not checked: logins. Sessions in an instance's memory are unprotected, and their users are logged out when its region is lost. Keep sessions in the database, or in a signed cookie",
);

/** If a second instance replaces the first one's cookie, the session is probably stored in memory. */
async function checkSessions(dev: Dev, routes: readonly Route[]): Promise<readonly Finding[]> {
  const [first, second] = dev.places.layout.regions.map(({ ports }) => ports.service);
  const page = routes.find(({ template, isEndless }) => !isWrite(template) && !isEndless);
  if (!page || first === undefined || second === undefined) return [sessionsUnchecked];
  const firstClient = new Visitor(first, 0, dev.options.headers);
  const secondClient = new Visitor(second, 0, dev.options.headers);
  try {
    await firstClient.request(page.template);
    const issuedCookies = new Map(firstClient.cookies);
    if (issuedCookies.size === 0) return [sessionsUnchecked];
    await firstClient.request(page.template);
    for (const [name, value] of issuedCookies) secondClient.cookies.set(name, value);
    await secondClient.request(page.template);
    const lost = [...issuedCookies].filter(
      ([name, value]) => firstClient.cookies.get(name) === value && secondClient.cookies.get(name) !== value,
    );
    return lost.length === 0
      ? [sessionsUnchecked]
      : [
          failure(
            `the cookie ${lost.map(([name]) => name).join(", ")} of one region is unknown in another: users are logged out when their region is lost. Keep sessions in the database, or in a signed cookie`,
          ),
        ];
  } finally {
    firstClient.close();
    secondClient.close();
  }
}

/** Stricter than a drill: any file since the start fails the check. */
function checkLocalFiles({ options, startedAt }: Dev): readonly Finding[] {
  const found = filesWrittenSince(options.folder, startedAt, options.ignoredFiles).map(({ path }) => path);
  if (found.length === 0)
    return [
      note(
        null,
        "not checked: files outside the service's directory, and in its temporary and cache directories. Local files are unprotected: Holdfast replicates none",
      ),
    ];
  const shown = `${found.slice(0, 3).join(", ")}${found.length > 3 ? `, and ${found.length - 3} more` : ""}`;
  return [
    failure(
      `the service has written files (${shown}), and on real hosts each region has its own: keep what users need in the database, or in an object store. If these files are replicated or disposable, add --ignore-files PATH`,
    ),
  ];
}

/** Checks that in-flight requests complete after SIGTERM, as a rolling deployment requires. */
async function checkShutdown(
  dev: Dev,
  routes: readonly Route[],
  region: string,
): Promise<readonly Finding[]> {
  const path = routes.find(({ template }) => isWrite(template))?.template.path ?? "/";
  const service = dev.world.one(region, "service");
  dev.expectedExits.add(region);
  dev.options.report(`stopping the service in ${region} (SIGTERM)`);
  const socket = connect(dev.places.proxies[region]?.http ?? 0, "127.0.0.1");
  let response = "";
  let isClosed = false;
  socket.on("data", (chunk: Buffer) => {
    response += chunk.toString("latin1");
  });
  socket
    .on("error", () => undefined)
    .on("close", () => {
      isClosed = true;
    });
  socket.write(
    `POST ${path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: text/plain\r\ncontent-length: 2\r\nconnection: close\r\n\r\na`,
  );
  await sleep(300);
  const pids = service.pids;
  const signalledAt = performance.now();
  const isRunning = () => service.pids.some((pid) => pids.includes(pid));
  service.signal("SIGTERM");
  await sleep(500);
  socket.write("b");
  while (isRunning() && performance.now() - signalledAt < shutdownTimeoutMs) await sleep(50);
  const ignoredSignal = isRunning();
  const tookMs = performance.now() - signalledAt;
  while (!isClosed && performance.now() - signalledAt < shutdownTimeoutMs) await sleep(50);
  socket.destroy();
  if (ignoredSignal) service.signal("SIGKILL");
  return [
    response.startsWith("HTTP/")
      ? { kind: "good", route: null, text: "after SIGTERM the service finishes requests in progress" }
      : note(
          null,
          "after SIGTERM the service drops requests that are in progress: each deploy fails some. Stop accepting connections, finish open requests, then exit",
        ),
    ...(ignoredSignal
      ? [
          note(
            null,
            `${shutdownTimeoutMs / 1000} s after SIGTERM the service was still running, and was killed`,
          ),
        ]
      : []),
    ...(!ignoredSignal && response !== "" && tookMs < drainMinMs
      ? [
          note(
            null,
            "after SIGTERM the service stops accepting connections at once. Fail the health check first, and keep serving for 5 s, so that edges notice",
          ),
        ]
      : []),
  ];
}
