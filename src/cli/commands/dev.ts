/**
 * `holdfast dev`: run your own service in three regions on this machine, and see how the loss of a region
 * affects it.
 */

import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { type Command, InvalidArgumentError, Option } from "commander";
import { isPortUnused, reservePort } from "../../host/network/free-ports.ts";
import { packageDirectory } from "../../host/program-file.ts";
import { writeReport } from "../../lab/demo.ts";
import { checkContract } from "../../lab/dev/contract.ts";
import { Dev, DevError } from "../../lab/dev/dev.ts";
import { type DevFault, drill } from "../../lab/dev/drill.ts";
import { parseRequest, type RequestTemplate } from "../../lab/dev/request-template.ts";
import { describeRouteTimes, measureRoutes } from "../../lab/dev/route-times.ts";
import type { Finding, Verdict } from "../../lab/dev/verdict.ts";
import { whyNoHungDisk } from "../../lab/hung-disk.ts";
import { type ExitCode, exit, exitWith, reportError } from "../exit.ts";
import { distanceOption } from "../lab/distance-option.ts";
import { beginSession, scheduleExit, untilAborted } from "../lab/session.ts";
import { type Colour, paintFor } from "../output/paint.ts";
import { defaultFile, requireTopology } from "../topology/topology-file.ts";

interface Options {
  readonly once?: boolean;
  readonly check?: boolean;
  readonly fault: DevFault;
  readonly port?: number;
  readonly request?: readonly RequestTemplate[];
  readonly header?: Readonly<Record<string, string>>;
  readonly health?: string;
  readonly dump?: readonly string[];
  readonly ignoreFiles?: readonly string[];
  readonly distance?: number;
  readonly rate: number;
  readonly json?: string;
}

const keys: Readonly<Record<string, DevFault>> = {
  k: "region-kill",
  f: "region-freeze",
  l: "link-slow",
  e: "region-errors",
  s: "region-slow",
  d: "disk-hang",
  w: "switchover",
  o: "overload",
};
const portsFrom = 8080;

export function register(program: Command): void {
  program
    .command("dev")
    .description(
      "run your own service in three regions on this machine, and see what the loss of one does to it",
    )
    .argument("[command...]", "the command that starts your service, after --")
    .option("--once", "inject one regional fault, print the verdict and exit")
    .option("--check", "like --once, and also check the service against all requirements for failover")
    .addOption(
      new Option(
        "--fault <name>",
        "with --once or --check: what happens to the region of the primary. region-kill: everything in it dies, and starts again after 8 s. region-freeze: it is frozen for 8 s. link-slow: its database is 80 ms away from the other regions for 8 s. region-errors, region-slow: your service there fails, or takes 500 ms longer, while its health check passes. disk-hang: the volume of its database hangs for 20 s (needs root). switchover: the primary moves to another region in a planned way. overload: your service gets twice its measured capacity, from users who give up and retry",
      )
        .choices(Object.values(keys))
        .default("region-kill"),
    )
    .option(
      "--port <number>",
      `where your service can be reached; default: ${portsFrom}, or the next free one`,
      parsePort,
    )
    .option(
      "--request <text>",
      "a request to send during the test, such as GET /todos; may be repeated. Default: the requests found in your service's OpenAPI document, links and forms",
      (text, others?: readonly RequestTemplate[]) => [...(others ?? []), requestFrom(text)],
    )
    .option(
      "--header <text>",
      "a header to send with every request, such as Authorization; may be repeated",
      (text, others?: object) => ({ ...others, ...headerFrom(text) }),
    )
    .option(
      "--health <path>",
      "health check path of your service. Default: the one in holdfast.yaml; without one, the service counts as healthy while it listens",
    )
    .option(
      "--dump <file>",
      "SQL file that initializes the database, optionally compressed; repeat it for several. Default: those that docker-compose.yml names",
      (file, others?: readonly string[]) => [...(others ?? []), resolve(file)],
    )
    .option(
      "--ignore-files <path>",
      "file, directory or glob that your service writes, and that is replicated or disposable; may be repeated. Logs, caches and temporary files are always ignored",
      (path, others?: readonly string[]) => [...(others ?? []), path],
    )
    .addOption(
      distanceOption(
        "Prints the response time of each route from each region, and delays database queries between regions during faults",
      ),
    )
    .option("--rate <number>", "requests per second; slow routes get fewer", parseRate, 15)
    .option(
      "--json <file>",
      "with --once or --check: write the verdict as JSON, with survived, headline and findings",
    )
    .addHelpText(
      "after",
      `
Examples:
  holdfast dev -- npm start                      then press k: the region of the primary dies
  holdfast dev --once -- npm start               in a pipeline
  holdfast dev -- 'flask run --port $PORT'       a single argument with spaces runs in a shell
  holdfast dev --request 'POST /todos {"title":"tea"}' --header 'Authorization: Bearer abc' -- npm start

Your service gets PORT, REGION and DATABASE_URL. Each fault ends with a verdict: which requests failed and
which waited, what was lost or done twice, and which route is to blame. Everything is removed at the end.

With --once and --check, the exit code is 0 if your service survived, 7 if it did not, 130 after Ctrl-C.
The loss of a region is not survived if your service wrote local files that rows of the database refer to.`,
    )
    .action(run);
}

async function run(command: readonly string[], options: Options): Promise<void> {
  if (command.length === 0)
    return reportError("name the command that starts your service: holdfast dev -- npm start", exit.usage);
  const missing = options.dump?.find((file) => !existsSync(file));
  if (missing !== undefined) return reportError(`there is no file ${missing}`, exit.invalid);
  // Ignore the host's topology in /etc, which describes another service.
  const own = existsSync(defaultFile) ? requireTopology(defaultFile) : undefined;
  const withDisks = options.fault === "disk-hang";
  const noDisks = withDisks ? whyNoHungDisk() : null;
  if (noDisks !== null) return reportError(noDisks, exit.refused);
  const port = await choosePort(options.port);
  if (port === null)
    return reportError(
      `port ${options.port ?? portsFrom} is in use: stop the process that listens there, or choose another one with --port`,
      exit.refused,
    );
  const { stop, elapsed } = beginSession();
  const endsByItself = options.once === true || options.check === true;
  const paint = paintFor(process.stderr);
  const report = (text: string) => void process.stderr.write(`${paint("bold", elapsed())}  ${text}\n`);
  const width = 12;
  const colours: Colour[] = ["blue", "green", "yellow"];
  const regions: string[] = [];
  let dev: Dev | null = null;
  let code: ExitCode = exit.ok;
  try {
    dev = await Dev.start({
      command,
      folder: process.cwd(),
      own: own?.topology ?? null,
      port,
      healthPath: options.health ?? null,
      dumps: options.dump ?? [],
      requests: options.request ?? [],
      headers: options.header ?? {},
      ignoredFiles: options.ignoreFiles ?? [],
      perSecond: options.rate,
      withDisks,
      roundTripMs: options.distance,
      report,
      show: (region, line) => {
        if (!regions.includes(region)) regions.push(region);
        const colour = colours[regions.indexOf(region) % colours.length] ?? "blue";
        process.stderr.write(
          `${paint(colour, `${region.padEnd(width)} |`)} ${stripVTControlCharacters(line)}\n`,
        );
      },
      signal: stop.signal,
    });
    report(`ready: your service is at ${paint("bold", `http://localhost:${port}`)}`);
    report(`its database is at ${dev.databaseUrl}`);
    await printRoutes(dev, report);
    const { distance } = options;
    if (distance) process.stdout.write(describeRouteTimes(await measureRoutes(dev, distance), distance));
    if (endsByItself) {
      const verdict = await (options.check ? checkContract : drill)(dev, options.fault);
      process.stdout.write(describe(verdict));
      if (options.json) writeReport(resolve(options.json), `${JSON.stringify(verdict, null, 2)}\n`);
      code = verdict.survived ? exit.ok : exit.objectivesNotMet;
    } else await live(dev, report, stop);
  } catch (error) {
    if (!stop.signal.aborted) {
      reportError(
        error instanceof DevError ? error.message : `holdfast dev ended: ${(error as Error).message}`,
        exit.failed,
      );
      code = exit.failed;
    }
  } finally {
    report("stopping everything");
    await dev?.close();
    exitWith(stop.signal.aborted && (endsByItself || !dev) ? exit.interrupted : code);
    scheduleExit();
  }
}

/** Until `q` or Ctrl-C. */
async function live(dev: Dev, report: (text: string) => void, stop: AbortController): Promise<void> {
  const { signal } = stop;
  const hint = () =>
    report(
      `press k to kill ${dev.primaryRegion}, f to freeze it, l for a slow link to its database, e for errors there, s for slow responses, w for a switchover, o for an overload, ${dev.options.withDisks ? "d to hang its disk, " : ""}q to quit`,
    );
  let isBusy = false;
  const press = async (key: string) => {
    if (key === "q" || key === "\u0003") return stop.abort(new Error("interrupted"));
    const fault = keys[key];
    if (fault === undefined) return;
    if (isBusy) return report("a fault is already running: wait for its verdict");
    isBusy = true;
    try {
      process.stdout.write(describe(await drill(dev, fault)));
    } catch (error) {
      if (!signal.aborted) report(`no verdict: ${(error as Error).message}`);
    } finally {
      isBusy = false;
    }
    if (!signal.aborted) hint();
  };
  if (process.stdin.isTTY) process.stdin.setRawMode(true);
  process.stdin.on("data", (data) => {
    for (const key of data.toString()) void press(key);
  });
  hint();
  await untilAborted(signal);
  if (process.stdin.isTTY) process.stdin.setRawMode(false);
  process.stdin.pause();
}

async function printRoutes(dev: Dev, report: (text: string) => void): Promise<void> {
  const { routes, refused } = await dev.routes();
  if (routes.length > 0) report(`requests for a drill: ${routes.map(({ name }) => name).join(", ")}`);
  if (refused.length > 0)
    report(`these requests are skipped, because your service refused them: ${refused.join(", ")}`);
  if (!routes.some(({ template }) => template.method !== "GET"))
    report(`note: no request that writes was found. Name one: --request 'POST /todos {"title":"tea"}'`);
}

function describe({ survived, headline, findings }: Verdict): string {
  const paint = paintFor(process.stdout);
  const marks: Readonly<Record<Finding["kind"], string>> = {
    good: paint("green", "✓"),
    note: paint("yellow", "!"),
    hurt: paint("red", "✗"),
  };
  const page = join(packageDirectory, "docs", "guide", "application-requirements.md");
  return [
    "",
    paint("bold", paint(survived ? "green" : "red", headline)),
    ...findings.map(({ kind, text }) => `  ${marks[kind]} ${inLines(text).join("\n    ")}`),
    ...(findings.every(({ kind }) => kind === "good") ? [] : [`  how to fix it: ${page}`]),
    "",
    "",
  ].join("\n");
}

/** Wraps the text, since a finding may have three sentences. */
function inLines(text: string): readonly string[] {
  const width = Math.max(60, Math.min(120, process.stdout.columns || 120) - 6);
  return text.match(new RegExp(`\\S.{0,${width - 1}}(?=\\s|$)`, "g")) ?? [text];
}

/** Returns null if the requested port is in use. */
async function choosePort(wanted: number | undefined): Promise<number | null> {
  if (wanted !== undefined) {
    // The caller may hold the reservation itself.
    await reservePort(wanted);
    return (await isPortUnused(wanted)) ? wanted : null;
  }
  for (let port = portsFrom; port < portsFrom + 20; port++)
    if ((await reservePort(port)) && (await isPortUnused(port))) return port;
  return null;
}

function requestFrom(text: string): RequestTemplate {
  const shape = parseRequest(text);
  if (typeof shape === "string") throw new InvalidArgumentError(shape);
  return shape;
}

function headerFrom(text: string): Readonly<Record<string, string>> {
  const [, name, value] = /^([\w-]+)\s*:\s*([^\r\n]*)$/.exec(text) ?? [];
  if (name === undefined || value === undefined)
    throw new InvalidArgumentError("must be a header, such as 'Accept: text/plain'");
  return { [name.toLowerCase()]: value };
}

function parsePort(text: string): number {
  const port = Number(text);
  if (!Number.isInteger(port) || port < 1 || 65535 < port)
    throw new InvalidArgumentError("must be a port from 1 to 65535");
  return port;
}

function parseRate(text: string): number {
  const rate = Number(text);
  if (!(0 < rate && rate <= 1000))
    throw new InvalidArgumentError("must be a number above 0, and at most 1000");
  return rate;
}
