/**
 * The load generator as a separate process: `node load-main.ts --config FILE`. It reads orders from stdin and writes statistics
 * to stdout, one JSON line each.
 */
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { deferred } from "../../host/deferred.ts";
import { raiseOwnPriority } from "../../host/priority.ts";
import { LoadGenerator } from "./generator.ts";
import type { LoadOrder, LoadReport, LoadRunConfig } from "./load.ts";

const statsEveryMs = 100;

const { values } = parseArgs({ options: { config: { type: "string" }, remote: { type: "boolean" } } });
if (values.config === undefined) {
  console.error("usage: node load-main.ts [--remote] --config FILE (JSON, as LoadRunConfig in load.ts)");
  process.exit(2);
}
const config = JSON.parse(readFileSync(values.config, "utf8")) as LoadRunConfig;
// Users on other machines do not wait for the agents and fencers of hosts that start, which raise their own priority.
if (values.remote) raiseOwnPriority(-15);

// The reader may be gone. The record is written all the same.
process.stdout.on("error", () => {});
const generator = new LoadGenerator(config);
const statistics = setInterval(() => send(generator.takeStats()), statsEveryMs);
const stopped = deferred<void>();
// The end of stdin stops the load, because the parent process is gone.
createInterface(process.stdin)
  .on("line", (line) => handleOrder(JSON.parse(line) as LoadOrder))
  .on("close", () => stopped.resolve());
// Ctrl-C reaches the whole process group. The parent decides what happens.
process.on("SIGINT", () => {});
process.once("SIGTERM", () => stopped.resolve());

await stopped.promise;
const { requests, problems } = await generator.finish(config.recordFile);
clearInterval(statistics);
send(generator.takeStats());
send({ kind: "finished", recordFile: config.recordFile, requests, problems });
process.stdin.destroy();

function handleOrder(order: LoadOrder): void {
  switch (order.kind) {
    case "stop":
      stopped.resolve();
      break;
    case "rates":
      generator.setRates(order);
      break;
    default:
      order satisfies never;
  }
}

function send(report: LoadReport): void {
  process.stdout.write(`${JSON.stringify(report)}\n`);
}
