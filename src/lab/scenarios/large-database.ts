/**
 * Gives a round of faults the durations of a large database: every member is in a long checkpoint, and one standby replays a backlog
 * slowly. The work is real. Signals hold the checkpointer and the startup process to a low rate, and both keep making progress.
 */
import { join } from "node:path";
import { findTree } from "../../adapters/adapters.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { textIn } from "../../host/files/best-effort.ts";
import { signalTo } from "../../host/signal.ts";
import { dataStoreName } from "../layout.ts";
import { asAdmin } from "../sql-session.ts";
import { continueLater } from "./inject-fault.ts";
import type { Lab } from "./lab.ts";
import type { Scenario } from "./scenario.ts";

/** Longer than any limit on the time without writes after one fault. */
const slowForMs: SpanMs = 40_000;
const bytesPerMs = 500;
/** After a burst, a process stands still for no longer than this. */
const pauseMaxMs: SpanMs = 2000;
const tickMs: SpanMs = 4;

/** 24 MB of dirty pages for little WAL, and 24 MB of WAL. */
const dirtyPages = `drop table if exists lab_bulk;
  create table lab_bulk with (fillfactor = 10, autovacuum_enabled = off) as select repeat('x', 500) from generate_series(1, 3000)`;
const backlog = `drop table if exists lab_backlog;
  create table lab_backlog with (autovacuum_enabled = off) as select repeat('x', 60) from generate_series(1, 200000)`;

/** A planned change waits for the checkpoint and the replay, while clients are served. No other limit changes. */
export function withPreparationTime(scenario: Scenario): Scenario {
  const faults = scenario.faults.map((one) =>
    one.fault === "request" ? { ...one, for: one.for + slowForMs } : one,
  );
  // The bulk writes, their replay and the rate limits take their share of two cores.
  return { ...scenario, faults, load: { ordersPerSecond: 10, readsPerSecond: 10 } };
}

/** Resolves when the checkpoints and the replay are under way. The limits end by themselves. */
export async function slowDown(
  { world, observer }: Lab,
  chance: () => number,
  report: (text: string) => void,
): Promise<Disposable> {
  const members = world.layout.regions.flatMap(({ name, member }) =>
    member ? { ...member, host: name } : [],
  );
  const primary = members.find(({ name }) => name === observer.seen.leases.get(dataStoreName)?.holder);
  const standbys = members.filter((member) => member !== primary);
  const slow = standbys[Math.floor(chance() * standbys.length)];
  if (!primary || !slow) throw new Error("the round needs a primary and a standby");
  // A standby writes a restartpoint only after it has replayed a checkpoint.
  await asAdmin(world, primary.host, "checkpoint");
  await asAdmin(world, primary.host, dirtyPages);
  const limits = [limitRate(slow.dataDir, "startup")];
  await asAdmin(world, primary.host, backlog);
  for (const { host, dataDir } of members) {
    limits.push(limitRate(dataDir, "checkpointer"));
    // The checkpoint outlasts this session.
    void asAdmin(world, host, "checkpoint").catch(() => undefined);
  }
  report(
    `for up to ${slowForMs / 1000} s, every member writes a checkpoint, and ${slow.name} replays slowly`,
  );
  return {
    [Symbol.dispose]() {
      for (const end of limits) end();
    },
  };
}

/** Limits what the process reads or writes, also after a restart of its server. Returns the function that ends the limit early. */
function limitRate(dataDir: string, type: "startup" | "checkpointer"): () => void {
  const counter = type === "startup" ? /^rchar: (\d+)/m : /^wchar: (\d+)/m;
  const bytesOf = (pid: number) => Number(counter.exec(textIn(`/proc/${pid}/io`))?.[1]);
  const endAt = performance.now() + slowForMs;
  const find = () => {
    const [postmaster, ...children] = findTree({ dataDir, pidFile: join(dataDir, "postmaster.pid") });
    const pid = children.find((one) => textIn(`/proc/${one.pid}/cmdline`).includes(`: ${type}`))?.pid;
    if (pid === undefined) return null;
    // SAFE-15
    const cancelGuard = continueLater([pid], 2 * slowForMs);
    return { pid, parent: postmaster?.pid, cancelGuard, bytes: bytesOf(pid), resumeAt: 0, isStopped: false };
  };
  let [target, searchAt] = [find(), 0];
  const setStopped = (isStopped: boolean) => {
    if (!target || target.isStopped === isStopped) return;
    // A fault that has paused the whole server also resumes it.
    if (!/\) T /.test(textIn(`/proc/${target.parent}/stat`)))
      signalTo(target.pid, isStopped ? "SIGSTOP" : "SIGCONT");
    target.isStopped = isStopped;
  };
  const release = () => {
    setStopped(false);
    target?.cancelGuard();
    target = null;
  };
  const end = () => {
    clearInterval(timer);
    release();
  };
  const timer = setInterval(() => {
    const now = performance.now();
    if (endAt < now) return end();
    if (!target && searchAt < now) [target, searchAt] = [find(), now + 500];
    if (!target) return;
    const bytes = bytesOf(target.pid);
    if (Number.isNaN(bytes)) return release();
    target.resumeAt = Math.min(
      now + pauseMaxMs,
      Math.max(target.resumeAt, now - 200) + (bytes - target.bytes) / bytesPerMs,
    );
    target.bytes = bytes;
    setStopped(now < target.resumeAt);
  }, tickMs);
  return end;
}
