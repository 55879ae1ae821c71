/**
 * Servers that benchmarks start: finding a free port, waiting until it responds, and stopping the process.
 */
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

const answersWithinMs = 20_000;

export async function untilAnswers(port: number): Promise<void> {
  const until = performance.now() + answersWithinMs;
  for (;;) {
    try {
      await (await fetch(`http://127.0.0.1:${port}/`)).text();
      return;
    } catch (cause) {
      if (until < performance.now())
        throw new Error(`nothing answers on port ${port} after ${answersWithinMs / 1000} s`, { cause });
      await sleep(20);
    }
  }
}

/** Like `untilAnswers`, but sends no data. */
export async function untilListens(port: number): Promise<void> {
  const until = performance.now() + answersWithinMs;
  for (;;) {
    const socket = connect({ host: "127.0.0.1", port });
    const listens = await Promise.race([
      once(socket, "connect").then(() => true),
      once(socket, "error").then(() => false),
    ]).catch(() => false);
    socket.destroy();
    if (listens) return;
    if (until < performance.now())
      throw new Error(`nothing listens on port ${port} after ${answersWithinMs / 1000} s`);
    await sleep(20);
  }
}

export async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const gone = once(child, "exit");
  child.kill("SIGTERM");
  await gone;
}
