/** A real gunicorn behind an edge and behind HAProxy, with users who give up and retry. The service sleeps, so all fronts run at once. */
import { spawn } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { freePort } from "../../src/adapters/system/free-port.ts";
import { percentile } from "../../src/core/model/primitives/percentile.ts";
import { benchTable, startEdge } from "../shared/edge.ts";
import { end, untilAnswers } from "../shared/server.ts";

export const fronts = ["edge", "edge, protection off", "HAProxy, maxconn 8", "HAProxy, no limit"] as const;
/** The users per second, by the seconds since the event began. */
export const events = {
  "130 % load": (second: number) => (second < 0 ? calmPerSecond : 1.3 * capacity),
  "8 s stall": () => calmPerSecond,
  "10 s spike": (second: number) => (0 <= second && second < 10 ? 3 : 1) * calmPerSecond,
};

const workers = 8;
const capacity = 40;
const calmPerSecond = 24;
const users = { givesUpAfterMs: 2000, tries: 3, pauseMs: 1000 };
const seconds = { calm: 10, judgedFrom: 20, after: 45 };

export interface FrontOutcome {
  readonly front: (typeof fronts)[number];
  readonly event: keyof typeof events;
  /** The users served from 20 s after the event began, as a share of the most that was possible. */
  readonly servedShare: number;
  /** The time of their successful request. Null if none was served. */
  readonly p50Ms: number | null;
}

export async function playEvent(
  folder: string,
  front: FrontOutcome["front"],
  event: FrontOutcome["event"],
): Promise<FrontOutcome> {
  await using stack = new AsyncDisposableStack();
  mkdirSync(folder, { recursive: true });
  const stallFile = join(folder, "stall");
  const servicePort = await freePort();
  const env = { ...process.env, PYTHONDONTWRITEBYTECODE: "1", STALL_FILE: stallFile };
  const options = [
    `-w${workers}`,
    `-b127.0.0.1:${servicePort}`,
    `--pythonpath=${import.meta.dirname}`,
    "--log-level=error",
  ];
  const gunicorn = spawn("gunicorn", [...options, "--graceful-timeout=0", "wsgi"], { stdio: "inherit", env });
  stack.defer(() => end(gunicorn));
  await untilAnswers(servicePort);
  const port = await startFront(stack, folder, front, servicePort);

  const results: Promise<{ second: number; tookMs: number | null }>[] = [];
  const beganAt = performance.now() + 1000 * seconds.calm;
  if (event === "8 s stall") {
    setTimeout(() => writeFileSync(stallFile, ""), 1000 * seconds.calm);
    setTimeout(() => rmSync(stallFile), 1000 * (seconds.calm + 8));
  }
  // The users of the last seconds are not judged, because their retries find an idle service.
  const judgedUntil = seconds.after - (users.tries * users.givesUpAfterMs) / 1000;
  for (let second = -seconds.calm; second < seconds.after; second += 1 / events[event](second)) {
    await pause(beganAt + 1000 * second - performance.now());
    results.push(user(port).then((tookMs) => ({ second, tookMs })));
  }
  const judged = (await Promise.all(results)).filter(
    ({ second }) => seconds.judgedFrom <= second && second < judgedUntil,
  );
  const timesMs = judged.flatMap(({ tookMs }) => tookMs ?? []).sort((a, b) => a - b);
  const possible = Math.min(judged.length, capacity * (judgedUntil - seconds.judgedFrom));
  return { front, event, servedShare: timesMs.length / possible, p50Ms: percentile(timesMs, 0.5) ?? null };
}

async function startFront(
  stack: AsyncDisposableStack,
  folder: string,
  front: FrontOutcome["front"],
  servicePort: number,
): Promise<number> {
  if (front.startsWith("edge")) {
    const edge = await startEdge(folder);
    stack.defer(() => edge.stop());
    await edge.apply(
      benchTable({ west: servicePort, healthPath: "/healthz", allowsOverload: front !== "edge" }),
    );
    return edge.httpPort;
  }
  const port = await freePort();
  const file = join(folder, "haproxy.cfg");
  const limit = front === "HAProxy, maxconn 8" ? ` maxconn ${workers}` : "";
  const timeouts = ["connect 5s", "queue 1s", "client 60s", "server 60s"].map((one) => ` timeout ${one}`);
  const listen = ["listen web", ` bind 127.0.0.1:${port}`, ` server one 127.0.0.1:${servicePort}${limit}`];
  const lines = [
    "global",
    " maxconn 2000",
    " nbthread 1",
    "defaults",
    " mode http",
    " option abortonclose",
    ...timeouts,
    ...listen,
  ];
  writeFileSync(file, `${lines.join("\n")}\n`);
  const haproxy = spawn("haproxy", ["-db", "-q", "-f", file], { stdio: "inherit" });
  stack.defer(() => end(haproxy));
  await untilAnswers(port);
  return port;
}

/** Returns the time of the request that succeeded, or null. */
async function user(port: number): Promise<number | null> {
  for (let attempt = 0; attempt < users.tries; attempt++) {
    const sentAt = performance.now();
    const status = await new Promise<number | undefined>((resolve) => {
      const signal = AbortSignal.timeout(users.givesUpAfterMs);
      get({ host: "127.0.0.1", port, path: "/page", agent: false, signal }, (response) =>
        resolve(response.resume().statusCode),
      ).on("error", () => resolve(undefined));
    });
    if (status === 200) return Math.round(performance.now() - sentAt);
    if (status !== undefined) await pause(users.pauseMs);
  }
  return null;
}
