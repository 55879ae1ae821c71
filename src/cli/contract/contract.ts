/**
 * The contract of an external data store's commands (docs/guide/external-databases.md), checked on real members.
 *
 * The first broken rule ends the test. Each command runs twice, because agents may retry it. If the test ends with the
 * primary fenced and no other member promoted, it undoes the fence.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { ExternalStore } from "../../core/model/database/external.ts";
import { covers, hasAllOf, type Observation } from "../../core/model/database/observation.ts";
import type { RegionName } from "../../core/model/id.ts";
import { responds } from "../../features/external-store/decisions/record.ts";
import { progress } from "../output/print.ts";
import type { Members } from "./members.ts";

interface Test {
  readonly store: ExternalStore;
  readonly members: Members;
  readonly signal: AbortSignal;
  print(line: string): void;
  /** The rows that the primary must have: those from before the test, and every acknowledged write. */
  rows: number;
  /** The primary, from the start of its fence until a promotion begins. */
  fenced: RegionName | null;
  /** The member that `--stop` has stopped. */
  stopped: RegionName | null;
}

class BrokenRule extends Error {}

const pollMs = 200;
const quietMs = 3000;

/** Resolves with whether the commands keep the contract. */
export async function checkContract(
  store: ExternalStore,
  members: Members,
  signal: AbortSignal,
  print: Test["print"],
): Promise<boolean> {
  const test: Test = { store, members, signal, print, rows: 0, fenced: null, stopped: null };
  let hasPassed = false;
  try {
    await checkRules(test);
    hasPassed = true;
  } catch (error) {
    if (!signal.aborted && !(error instanceof BrokenRule)) throw error;
    print(signal.aborted ? "interrupted" : `FAILED: ${(error as Error).message}`);
  }
  await finish({ ...test, signal: new AbortController().signal });
  if (hasPassed) print(`The commands of ${store.name} keep the contract.`);
  return hasPassed;
}

async function checkRules(test: Test): Promise<void> {
  const { store, members, print } = test;
  const [first, second] = await findPrimary(test);
  await checkReplication(test, first);

  await fenceUnderLoad(test, first);
  if (members.canStop) {
    await stop(test, first);
    await start(test, first);
    await checkFenced(test, first, "after its restart");
  } else print("skipped: without --stop and --start, no member is restarted or down");
  await promote(test, first);
  await checkReplication(test, first);

  const moves = store.commands.rejoin ? [first, second] : [first];
  for (const from of moves) {
    const to = from === first ? second : first;
    const fenced = await fenceUnderLoad(test, from);
    await until(test, to, `reach the position of ${from}`, ({ position }) =>
      hasAllOf(position === undefined ? {} : { position }, { position: fenced.position ?? "" }),
    );
    if (members.canStop && from === moves.at(-1)) await stop(test, from);
    await promote(test, to);
    if (test.stopped) await start(test, from);
    await refusesWrites(test, from, `after the promotion of ${to}`);
    if (!store.commands.rejoin) return print("skipped: the topology has no rejoin command");
    for (const region of othersThan(test, to)) await twice(test, "rejoin", region);
    await checkReplication(test, to);
  }
}

/** Returns the primary, and the replica to promote. */
async function findPrimary(test: Test): Promise<readonly [RegionName, RegionName]> {
  const all = await Promise.all(
    test.store.members.map(async ({ region }) => ({ region, status: await statusOf(test, region) })),
  );
  for (const { region, status } of all) {
    check(responds(status), `status does not work for ${region}: ${status.problem}`);
    check(status.hasPosition, `status prints no position for ${region}, which every switchover needs`);
    check(
      status.received !== undefined,
      `status prints no "received" for ${region}, so its lag is unverified`,
    );
  }
  const withRole = (role: string) => all.filter(({ status }) => status.role === role);
  const [[primary], replicas] = [withRole("primary"), withRole("replica")];
  check(
    primary && replicas[0] && replicas.length === all.length - 1,
    "the test must begin with one primary, whose other members are replicas",
  );
  test.print(`ok: status finds the primary in ${primary.region}`);
  test.members.route(primary.region);
  test.rows = await count(test, primary.region);
  return [primary.region, replicas[0].region];
}

async function checkReplication(test: Test, primary: RegionName): Promise<void> {
  const { received: before = 0 } = await statusOf(test, primary);
  await write(test, primary);
  const { received: written = 0 } = await until(
    test,
    primary,
    'show a write in "received"',
    ({ received }) => received !== undefined && covers(received, before) && !covers(before, received),
  );
  for (const region of othersThan(test, primary)) {
    await until(
      test,
      region,
      `report a lag as a replica, and receive the write of ${primary}`,
      ({ role, lagMs, received }) =>
        role === "replica" && lagMs !== null && received !== undefined && covers(received, written),
    );
    await until(
      test,
      region,
      `apply ${test.rows} rows`,
      async () => test.rows <= (await count(test, region)),
    );
    await refusesWrites(test, region, "as a replica");
  }
  test.print(`ok: every replica follows ${primary}, and refuses writes`);
}

/** Returns the status right after the first fence, whose position must include every acknowledged write. */
async function fenceUnderLoad(test: Test, region: RegionName): Promise<Observation> {
  const { members, signal } = test;
  let isWriting = true;
  const load = (async () => {
    for (; isWriting && !signal.aborted; await sleep(pollMs / 4))
      if ((await members.probe("write", region, signal)).kind === "done") test.rows += 1;
  })();
  test.fenced = region;
  let status: Observation;
  try {
    await change(test, "fence", region);
    status = await checkFenced(test, region, "after its fence");
  } finally {
    isWriting = false;
    await load;
  }
  await change(test, "fence", region);
  await checkFenced(test, region, "after a second fence");
  return status;
}

async function checkFenced(test: Test, region: RegionName, when: string): Promise<Observation> {
  const status = await statusOf(test, region);
  check(
    (status.role === "fenced" || status.role === "replica") && status.hasPosition,
    `${when}, ${region} must report the role fenced and a position: ${describe(status)}`,
  );
  await refusesWrites(test, region, when);
  test.print(`ok: ${region} refuses writes ${when}`);
  return status;
}

async function promote(test: Test, region: RegionName): Promise<void> {
  if (test.fenced !== region) test.fenced = null;
  await twice(test, "promote", region);
  test.fenced = null;
  await until(test, region, "report the role primary", ({ role }) => role === "primary");
  test.members.route(region);
  const rows = await count(test, region);
  check(test.rows <= rows, `after its promotion, ${region} has ${rows} of ${test.rows} acknowledged rows`);
  // A write that the fence has interrupted may have committed, and must not hide a later loss.
  test.rows = rows;
  await write(test, region);
  test.print(`ok: after its promotion, ${region} has every acknowledged row, and takes writes`);
}

async function stop(test: Test, region: RegionName): Promise<void> {
  test.stopped = region;
  await probe(test, "stop", region);
  await until(test, region, "count as down while it is stopped", ({ role }) => role === "down");
  test.print(`ok: status fails while ${region} is stopped`);
}

async function start(test: Test, region: RegionName): Promise<void> {
  await probe(test, "start", region);
  test.stopped = null;
  await until(test, region, "respond after --start", responds);
}

/** Undoes what is safe to undo, and prints what is left. */
async function finish(test: Test): Promise<void> {
  const { store, print, stopped, fenced } = test;
  const attempt = (work: Promise<void>, what: string) =>
    work.then(
      () => print(`undone: ${what}`),
      (error: Error) => print(`not undone: ${error.message}`),
    );
  if (stopped) await attempt(start(test, stopped), `the stop of ${stopped}`);
  if (fenced) await attempt(change(test, "promote", fenced), `the fence of ${fenced}`);
  for (const { region } of store.members) print(`${region} now: ${describe(await statusOf(test, region))}`);
}

/** Resolves with the first status that `holds`. */
async function until(
  test: Test,
  region: RegionName,
  what: string,
  holds: (status: Observation) => boolean | Promise<boolean>,
): Promise<Observation> {
  const [startedAt, announce] = [performance.now(), progress(test.print)];
  for (const deadline = startedAt + test.store.commandTimeoutMs; ; await sleep(pollMs)) {
    const status = await statusOf(test, region);
    if (await holds(status)) return status;
    if (startedAt + quietMs < performance.now()) announce(`waiting for ${region} to ${what}`);
    check(
      performance.now() < deadline,
      `${region} did not ${what} within commandTimeout: ${describe(status)}`,
    );
  }
}

async function change(test: Test, action: "fence" | "promote" | "rejoin", region: RegionName): Promise<void> {
  const problem = await test.members.change(action, region, test.signal);
  check(problem === "", problem);
}

async function twice(test: Test, action: "promote" | "rejoin", region: RegionName): Promise<void> {
  test.print(`running ${action} for ${region}, twice`);
  await change(test, action, region);
  await change(test, action, region);
}

async function probe(test: Test, kind: Parameters<Members["probe"]>[0], region: RegionName): Promise<string> {
  const outcome = await test.members.probe(kind, region, test.signal);
  check(outcome.kind === "done", `--${kind} failed for ${region} (${outcome.because})`);
  return outcome.output?.trim() ?? "";
}

async function write(test: Test, region: RegionName): Promise<void> {
  await probe(test, "write", region);
  test.rows += 1;
  const rows = await count(test, region);
  check(test.rows <= rows, `--count prints ${rows} for ${region}, but --write has made it ${test.rows}`);
}

async function refusesWrites(test: Test, region: RegionName, when: string): Promise<void> {
  const { kind } = await test.members.probe("write", region, test.signal);
  check(kind === "failed", `${region} accepts a write ${when}`);
}

async function count(test: Test, region: RegionName): Promise<number> {
  const output = await probe(test, "count", region);
  check(/^\d+$/.test(output), `--count must print only a number, but printed ${JSON.stringify(output)}`);
  return Number(output);
}

const statusOf = ({ members, signal }: Test, region: RegionName) => members.status(region, signal);
const othersThan = ({ store }: Test, region: RegionName) =>
  store.members.map((member) => member.region).filter((other) => other !== region);

function describe({ role, position, received, problem }: Observation): string {
  const progress = position === undefined ? "" : ` at ${JSON.stringify({ position, received })}`;
  return `${role}${progress}${problem && ` (${problem})`}`;
}

function check(holds: unknown, otherwise: string): asserts holds {
  if (!holds) throw new BrokenRule(otherwise);
}
