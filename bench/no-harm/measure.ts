/** Runs troubles one after the other on one twin. */
import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { processesIn } from "../../src/lab/net/network.ts";
import { tryTool } from "../../src/lab/net/tool.ts";
import { ask } from "../peers/peer-database.ts";
import { type ClientResults, request, startClients } from "./clients.ts";
import { Sessions } from "./sessions.ts";
import { history, troubles } from "./troubles.ts";
import type { Twin, TwinOptions } from "./twin.ts";

export interface Result extends ClientResults {
  readonly changesOfPrimary: number;
  /** The last text of each diagnostic that the status had during the trouble. */
  readonly diagnostics: readonly string[];
}

export interface MeasureOptions extends TwinOptions {
  readonly rows: readonly string[];
  readonly forMs: number;
  readonly backends: number;
  /** A directory for the logs of each deployment. */
  readonly evidence: string | undefined;
}

const lastCore = availableParallelism() - 1;
/** A failover that a trouble has set off needs this long to show. */
const aftermathMs = 3000;

/** A deployment whose primary has changed is replaced, because its hold-down would hide the next change. */
export async function measure(start: (options: TwinOptions) => Promise<Twin>, options: MeasureOptions) {
  const { rows, evidence, reportProgress } = options;
  const results = new Map<string, Result>();
  while (results.size < rows.length) {
    const remaining = rows.slice(results.size);
    pin([process.pid], `0-${lastCore}`);
    const twin = await start(options);
    try {
      await prepare(twin, options.signal);
      for (const row of remaining) {
        assignCores(twin, troubles[row]?.isLoad === true);
        await twin.settled();
        reportProgress(`${row} begins`);
        const result = await measureRow(twin, row, options);
        results.set(row, result);
        for (const line of detailsOf(result)) reportProgress(`  ${line}`);
        if (0 < result.changesOfPrimary) break;
      }
    } finally {
      if (evidence !== undefined) twin.keepLogs(join(evidence, `from-${remaining[0]}`));
      await twin.close();
    }
  }
  return results;
}

async function prepare(twin: Twin, signal: AbortSignal): Promise<void> {
  await ask(twin.entries[0].sql, history);
  const limit = AbortSignal.any([signal, AbortSignal.timeout(60_000)]);
  for (const { http } of twin.entries)
    while (await request(http, true).catch(() => true)) await sleep(200, undefined, { signal: limit });
}

/** Processes that start later inherit the cores of their parent. */
function assignCores(twin: Twin, isDivided: boolean): void {
  // The hub, which carries all packets, is one of the children.
  const children = readFileSync(`/proc/${process.pid}/task/${process.pid}/children`, "utf8").split(" ");
  const all = [process.pid, ...children.filter(Boolean).map(Number), ...processesIn(twin.network.record)];
  pin(all, `${isDivided ? 1 : 0}-${lastCore}`);
  if (isDivided) pin(twin.postgres(), "0");
}

async function measureRow(twin: Twin, row: string, options: MeasureOptions): Promise<Result> {
  const { signal } = options;
  const finish = await startClients(twin.entries);
  const diagnostics = new Map<string, string>();
  const sample = async () => {
    for (const text of await twin.diagnostics()) diagnostics.set(text.split(":")[0] ?? "", text);
  };
  using _ = setInterval(() => void sample(), 3000);
  await sleep(1000, undefined, { signal });
  let loadErrors: readonly string[];
  {
    using load = new Sessions();
    await troubles[row]?.cause({ ...options, twin, load });
    await load.finish(40_000);
    loadErrors = [...load.errors];
  }
  await sleep(aftermathMs, undefined, { signal });
  const { errors, ...seen } = await finish();
  return {
    ...seen,
    errors: [...errors, ...loadErrors],
    changesOfPrimary: twin.changesOfPrimary(),
    diagnostics: [...diagnostics.values()],
  };
}

/** A process may have exited meanwhile. */
function pin(pids: readonly number[], cores: string): void {
  for (const pid of pids) tryTool("taskset", ["-apc", cores, String(pid)]);
}

function detailsOf({ changesOfPrimary, freedLocks, errors, pauseMs, diagnostics }: Result): string[] {
  return [
    `${changesOfPrimary} changes of primary, ${errors.length} errors, longest pause ${Math.round(pauseMs)} ms`,
    ...freedLocks.map((lock) => `freed the lock of: ${lock}`),
    ...[...Map.groupBy(errors, String)].map(([text, { length }]) => `${length} x ${text}`),
    ...diagnostics.map((text) => `status: ${text}`),
  ];
}
