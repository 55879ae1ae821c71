/** What a benchmark writes for `--json FILE`: the time, the machine and its load, and every figure. */
import { writeFileSync } from "node:fs";
import { loadavg } from "node:os";
import { describeMachine } from "../../src/lab/report/report.ts";

/** `file`: from the command line; undefined writes nothing. `postgresql`: its version, if one ran. */
export function writeResults(file: string | undefined, figures: object, postgresql = ""): void {
  if (file === undefined) return;
  const load1 = Number((loadavg()[0] ?? 0).toFixed(2));
  const machine = { ...describeMachine(postgresql), load1 };
  writeFileSync(file, `${JSON.stringify({ at: new Date().toISOString(), machine, ...figures }, null, 2)}\n`);
}
