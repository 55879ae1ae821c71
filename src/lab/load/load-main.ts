/**
 * The load generator as a separate process: `node load-main.ts --config FILE`. It reads commands from stdin
 * and writes statistics to stdout, one JSON line each.
 */
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { LoadGenerator } from "./generator.ts";
import type { LoadCommand, LoadReport, LoadRunConfig } from "./load.ts";

const statsEveryMs = 100;

const { values } = parseArgs({ options: { config: { type: "string" } } });
if (values.config === undefined) {
  console.error("usage: node load-main.ts --config FILE (JSON, as LoadRunConfig in load.ts)");
  process.exit(2);
}
const config = JSON.parse(readFileSync(values.config, "utf8")) as LoadRunConfig;

// Ignore a broken pipe, so that the record file is written even if the parent process has exited.
process.stdout.on("error", () => {});
const generator = new LoadGenerator(config);
const statsTimer = setInterval(() => send(generator.takeStats()), statsEveryMs);
const stopped = Promise.withResolvers<void>();
// EOF on stdin means that the parent process has exited, so the load stops.
createInterface(process.stdin)
  .on("line", (line) => handleCommand(JSON.parse(line) as LoadCommand))
  .on("close", () => stopped.resolve());
// Ctrl-C reaches the whole process group. The parent decides what happens.
process.on("SIGINT", () => {});
process.once("SIGTERM", () => stopped.resolve());

await stopped.promise;
const { requests, problems } = await generator.finish(config.recordFile);
clearInterval(statsTimer);
send(generator.takeStats());
send({ kind: "finished", recordFile: config.recordFile, requests, problems });
process.stdin.destroy();

function handleCommand(command: LoadCommand): void {
  switch (command.kind) {
    case "stop":
      stopped.resolve();
      break;
    case "rates":
      generator.setRates(command);
      break;
    default:
      command satisfies never;
  }
}

function send(report: LoadReport): void {
  process.stdout.write(`${JSON.stringify(report)}\n`);
}
