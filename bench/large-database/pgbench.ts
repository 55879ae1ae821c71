/** Loads pgbench's tables, and runs its clients at a fixed rate across changes of primary. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import { postgresPrograms } from "../peers/requirements.ts";

const pgbench = join(postgresPrograms, "pgbench");
const megabytesPerScale = { fullPages: 12.8, index: 2.1 };
const accountsPerScale = 100_000;

/** The transactions of the second that ended `at`. */
export interface Sample {
  readonly at: number;
  readonly perSecond: number;
}

/** Resolves with the number of accounts. */
export async function loadAccounts(
  url: string,
  megabytes: number,
  fillfactor: number,
  signal: AbortSignal,
): Promise<number> {
  const scale = Math.ceil(
    megabytes / ((megabytesPerScale.fullPages * 100) / fillfactor + megabytesPerScale.index),
  );
  await promisify(execFile)(
    pgbench,
    ["--initialize", "--quiet", `--scale=${scale}`, `--fillfactor=${fillfactor}`, url],
    { signal },
  );
  return scale * accountsPerScale;
}

/** Nine of ten transactions read ten of the first `accounts` at random, and the others update one. */
export function startClients(
  url: string,
  accounts: number,
  perSecond: number,
  directory: string,
): Disposable & { readonly samples: readonly Sample[] } {
  const ids = Array.from({ length: 10 }, (_, index) => `a${index}`);
  const draw = ids.map((id) => `\\set ${id} random(1, ${accounts})\n`).join("");
  const [read, write] = [join(directory, "read.sql"), join(directory, "write.sql")];
  writeFileSync(
    read,
    `${draw}select sum(abalance) from pgbench_accounts where aid in (:${ids.join(", :")});`,
  );
  writeFileSync(write, `${draw}update pgbench_accounts set abalance = abalance + 1 where aid = :a0;`);
  // Late transactions are skipped, so that no backlog inflates the rate after an outage.
  const options = `--no-vacuum --client=20 --protocol=prepared --rate=${perSecond} --latency-limit=250 --progress=1 --time=3600`;
  const samples: Sample[] = [];
  let child: ChildProcess | undefined;
  let isStopped = false;
  const start = () => {
    if (isStopped) return;
    const running = spawn(pgbench, [...options.split(" "), `--file=${read}@9`, `--file=${write}@1`, url]);
    child = running;
    createInterface(running.stderr).on("line", (line) => {
      const rate = /^progress: .* s, ([\d.]+) tps/.exec(line)?.[1];
      if (rate !== undefined) samples.push({ at: performance.now(), perSecond: Number(rate) });
      // pgbench does not reconnect a client.
      else if (line.includes("aborted")) running.kill();
    });
    running.once("exit", () => setTimeout(start, 100));
  };
  start();
  return {
    samples,
    [Symbol.dispose]() {
      isStopped = true;
      child?.kill();
    },
  };
}
