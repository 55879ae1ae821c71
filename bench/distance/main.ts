/**
 * `npm run bench -- distance`: response times and the write gap with 70, 80 and 140 ms between three regions, around the loss of the primary's.
 *
 *     npm run bench -- distance [--django PYTHON | --gitea BINARY] [--age 10|60] [--etcd-leader REGION] [--seconds 30] [--json FILE]
 *
 * Needs root and etcd. One logged-in user per region visits the application, as in `bench -- applications`. Without an application, only
 * the SQL write gap is measured. With `--age`, agents start as if they had run for so many minutes with no delay above 30 ms.
 * `--etcd-leader eu-west` moves etcd's leader to the primary's region, which is the slower case.
 *
 * Exits 1 if an acknowledged write is lost or duplicated, a p90 is more than 1.5 round trips above that of the primary's region, or a
 * request fails that is not a POST from within half a second after the loss or earlier.
 */
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { writeDelays } from "../../src/agent/history/stored-delays.ts";
import { percentile } from "../../src/core/model/primitives/percentile.ts";
import { monotonicNow } from "../../src/host/monotonic.ts";
import { type Demo, startDemo } from "../../src/lab/demo.ts";
import { dataStoreName, regionNames } from "../../src/lab/layout.ts";
import { dropPackets } from "../../src/lab/net/filter.ts";
import { prepareEnvironment } from "../../src/lab/own-environment.ts";
import { moveEtcdLeader } from "../../src/lab/scenarios/etcd-leader.ts";
import { startApplication, withPlainService } from "../applications/distant.ts";
import { checkWrites } from "../applications/judge.ts";
import { RequestFailed, type User } from "../applications/user.ts";
import { type Application, applications } from "../applications/visits.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";
import { connect, Writers } from "../shared/writers.ts";

const values = benchFlags(import.meta.url, {
  django: { type: "string" },
  gitea: { type: "string" },
  age: { type: "string" },
  "etcd-leader": { type: "string" },
  seconds: { type: "string", default: "30" },
  json: { type: "string" },
});
const name = (["django", "gitea"] as const).find((one) => values[one] !== undefined);
const windowMs = 1000 * numberFlag("seconds", values.seconds);
/** In the order of `regionNames`. */
const roundTripsMs = [
  [0, 70, 80],
  [70, 0, 140],
  [80, 140, 0],
];
const recoveryMs = 10_000;
const stop = new AbortController();
for (const event of ["SIGINT", "SIGTERM"]) process.on(event, () => stop.abort(new Error("interrupted")));
const { signal } = stop;
const pause = (ms: number) => sleep(ms, undefined, { signal });

async function start(folder: string): Promise<Demo> {
  const ranMs = values.age === undefined ? 0 : 60_000 * numberFlag("age", values.age);
  for (const region of regionNames) {
    mkdirSync(join(folder, region, "state"), { recursive: true });
    await writeDelays(join(folder, region, "state"), { hours: [], longestMs: 30, ranMs });
  }
  return startDemo({
    profile: "fitted",
    witness: false,
    store: "etcd",
    rtoMs: 30_000,
    rpoMs: 0,
    folder,
    stateFile: null,
    // Short for a quick start, but long enough for standbys to open warm connections.
    roundTripMs: 12,
    withLoad: false,
    rates: { orders: 0, reads: 0 },
    version: "bench",
    ...(name && { compile: withPlainService(name) }),
    reportProgress: console.error,
    signal,
  });
}

async function visit(application: Application, user: User, isOver: () => boolean): Promise<void> {
  for (let number = 0; !isOver() && !signal.aborted; number++) {
    await application.visit(user, `${user.name}w${number}x`).catch((error) => {
      if (!(error instanceof RequestFailed)) throw error;
    });
    await sleep(Math.random() * 600);
  }
}

/** One row for each region, of the requests that its user sent in the window. */
function timesOf(users: readonly User[], phase: string, from: number, primary: number) {
  const sent = users.map((user) =>
    user.sent.filter(({ sentAt }) => from <= sentAt && sentAt < from + windowMs),
  );
  const p90s = sent.map((all) => {
    const times = all.map(({ sentAt, doneAt }) => doneAt - sentAt).sort((a, b) => a - b);
    return Math.round(percentile(times, 0.9) ?? Number.POSITIVE_INFINITY);
  });
  return p90s.map((p90Ms, at) => ({
    phase,
    region: regionNames[at],
    requests: sent[at]?.length,
    besidePrimary: sent[at]?.filter(({ region }) => region === regionNames[primary]).length,
    p90Ms,
    limitMs: (p90s[primary] ?? 0) + 1.5 * (roundTripsMs[at]?.[primary] ?? 0),
  }));
}

async function measure(): Promise<boolean> {
  await using stack = new AsyncDisposableStack();
  const folder = mkdtempSync(join(tmpdir(), "holdfast-distance-"));
  chmodSync(folder, 0o755);
  stack.defer(() => rmSync(folder, { recursive: true, force: true }));
  const demo = stack.adopt(await start(folder), (started) => started.close());
  const { regions } = demo.world.layout;
  const lease = () => demo.observer.seen.leases.get(dataStoreName);
  const primary = () => regions.findIndex(({ member }) => member?.name === lease()?.holder);
  // An installation makes thousands of queries.
  if (name) demo.setRoundTrips(roundTripsMs.map((row) => row.map(() => 0)));
  const users = name
    ? await startApplication(demo.world, name, resolve(values[name] ?? ""), stack, signal)
    : [];
  const { host, ports } = demo.world.region(regionNames[1]);
  const url = demo.world.databaseUrl(ports.edgeTcp, host);
  const setup = await connect(url);
  await setup.query("create table ticks (id int)");
  await setup.end();
  demo.setRoundTrips(roundTripsMs);
  await pause(15_000);
  if (values["etcd-leader"]) await moveEtcdLeader(demo.world.layout, values["etcd-leader"]);

  const [first, beganAt] = [primary(), monotonicNow()];
  const endAt = beganAt + windowMs + recoveryMs + (name ? windowMs : 0);
  const isOver = (at: number) => (at === first ? beganAt + windowMs - 1000 : endAt) < monotonicNow();
  const visits = users.map((user, at) => name && visit(applications[name], user, () => isOver(at)));
  const writers = new Writers({ central: url });
  await pause(windowMs);
  const places = demo.network?.regions ?? [];
  const directions = places.flatMap((from) => places.map((to) => ({ from, to })));
  const cut = directions.filter(({ from, to }) => (from === places[first]) !== (to === places[first]));
  const [leaseMs, writtenAt] = [lease()?.leaseMs, performance.now() - 1000];
  dropPackets(cut, { kind: "all", port: null }, 600_000);
  const lostAt = monotonicNow();
  await pause(endAt - lostAt);
  const writeGapMs = writers.longestGapMs("central", writtenAt);
  await Promise.all([...visits, writers.stop()]);

  const after = timesOf(users, "after", lostAt + recoveryMs, primary()).toSpliced(first, 1);
  const times = [...timesOf(users, "before", beganAt, first), ...after];
  const failures = users
    .flatMap(({ sent }, at) =>
      sent.filter(({ failure, doneAt }) => failure !== null && (at !== first || doneAt < lostAt)),
    )
    .map(({ method, sentAt, doneAt, failure }) => ({
      method,
      sentAfterLossMs: Math.round(sentAt - lostAt),
      isExpected: method === "POST" && lostAt <= doneAt && sentAt <= lostAt + 500,
      failure,
    }));
  const client = stack.adopt(await connect(url), (open) => open.end());
  const stored = name
    ? (await client.query({ text: applications[name].wordsQuery, rowMode: "array" })).rows
    : [];
  const writes = checkWrites(
    users.flatMap(({ sent }) => sent),
    stored.flat(),
  );
  const lostRows = await writers.lost(client);
  const results = { leaseMs, writeGapMs, primary: regionNames[primary()], lostRows, writes, failures };
  if (name) console.table(times);
  console.log(results);
  writeResults(values.json, { ...results, times });
  const isFast = times.every(({ p90Ms, limitMs }) => Number.isFinite(p90Ms) && p90Ms <= limitMs);
  return (
    isFast &&
    failures.every(({ isExpected }) => isExpected) &&
    lostRows + writes.lost + writes.duplicated === 0
  );
}

prepareEnvironment();
process.exit((await measure()) ? 0 : 1);
