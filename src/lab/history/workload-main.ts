/** `node workload-main.ts --config FILE`: runs until its time is over or its stdin ends, then prints its problems. */
import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { runWorkload } from "./workload.ts";
import type { WorkloadConfig } from "./workload-process.ts";

const { values } = parseArgs({ options: { config: { type: "string" } } });
if (values.config === undefined) {
  console.error("usage: node workload-main.ts --config FILE (JSON, as WorkloadConfig)");
  process.exit(2);
}
const config = JSON.parse(readFileSync(values.config, "utf8")) as WorkloadConfig;
const stopping = new AbortController();
process.stdin.on("end", () => stopping.abort()).resume();
// Ctrl-C reaches the whole process group. The parent decides what happens.
process.on("SIGINT", () => {});
process.once("SIGTERM", () => stopping.abort());

const { problems } = await runWorkload({ ...config, signal: stopping.signal });
process.stdout.write(`${JSON.stringify({ problems })}\n`);
process.stdin.destroy();
