/** `holdfast run`: run all processes of a host, for containers and hosts without systemd. */
import { rmSync, writeFileSync } from "node:fs";
import { type Command, Option } from "commander";
import { membersIn } from "../../agent/units.ts";
import { complain, exit } from "../exit.ts";
import { orComplain } from "../failure.ts";
import { parseSpan } from "../input/span.ts";
import { fromHere, requireHost } from "../place.ts";
import { endRunning, pidFile, runningIn } from "../setup/background.ts";
import { filesIn, hostOptions, regionOf, runnerOf, whyNoState } from "../setup/host.ts";
import { commandsOf } from "../setup/processes.ts";
import { supervise } from "../setup/supervisor.ts";
import { topologyInForce } from "../topology/topology-in-force.ts";

interface Options {
  readonly configDir: string;
  readonly stateDir: string;
  readonly stop?: true;
  readonly from?: string;
  readonly host?: string;
  readonly handover: number;
}

export function register(program: Command): void {
  program
    .command("run")
    .description(
      "run all processes of this host (etcd, fencer, edge, agent) until it is stopped; for containers",
    )
    .addOption(hostOptions.configDir())
    .addOption(hostOptions.stateDir())
    .option(
      "--stop",
      'stop the "holdfast server run" of this host, and wait until all its processes have exited',
    )
    .addOption(
      new Option(
        "--from <dir>",
        "in a container: start from the holdfast.yaml and secrets/ in this directory, without init or join",
      )
        .argParser(fromHere)
        .conflicts("stop"),
    )
    .addOption(
      new Option("--host <name>", "with --from: this host, or its region if that lists no hosts").env(
        "HOLDFAST_HOST",
      ),
    )
    .addOption(
      new Option(
        "--handover <duration>",
        "with --from: longest time after SIGTERM to move traffic and primaries away",
      )
        .env("HOLDFAST_HANDOVER")
        .argParser(parseSpan)
        .default(60_000, "1m"),
    )
    .action((options: Options) =>
      options.from === undefined ? run(options) : runFrom(options.from, options),
    );
}

async function runFrom(from: string, { host, stateDir, handover }: Options): Promise<void> {
  if (!host) return complain("name this container's host or region with HOLDFAST_HOST or --host", exit.usage);
  const { runContainer } = await import("../container/container.ts");
  await orComplain(() => runContainer({ from, host, stateDir, handoverMs: handover }));
  // Pending requests to other hosts would keep the container running.
  process.exit();
}

async function run({ configDir, stateDir, stop }: Options): Promise<void> {
  const pid = runningIn(stateDir);
  if (stop) {
    if (pid === null) return complain("Holdfast is not running on this host", exit.ok);
    const because = await endRunning(pid);
    return because === "" ? undefined : complain(because, exit.failed);
  }
  if (pid !== null)
    return complain(
      `Holdfast is already running, as process ${pid}: holdfast server run --stop`,
      exit.refused,
    );
  const region = regionOf(configDir);
  if (region === null)
    return complain(
      `${filesIn(configDir).region} does not name the region of this host: run "holdfast init" or "holdfast join" first`,
      exit.invalid,
    );
  const stateless = whyNoState({ stateDir });
  if (stateless !== "") return complain(stateless, exit.invalid);
  const loaded = topologyInForce(filesIn(configDir).topology, stateDir).loaded;
  requireHost(loaded.topology, region, loaded.file);
  writeFileSync(pidFile(stateDir), `${process.pid}\n`);
  const ending = new AbortController();
  for (const signal of ["SIGTERM", "SIGINT"] as const) process.on(signal, () => ending.abort());
  // Closing the terminal ends nothing, and neither does a line that it no longer takes.
  process.on("SIGHUP", () => undefined);
  process.stderr.on("error", () => undefined);
  try {
    await supervise(
      {
        processes: commandsOf(loaded.topology, region, { configDir, stateDir }),
        dataDirs: membersIn(loaded.topology, region).map(({ dataDir }) => dataDir),
        runner: runnerOf(stateDir),
        say: (text) => process.stderr.write(`${text}\n`),
      },
      ending.signal,
    );
  } finally {
    rmSync(pidFile(stateDir), { force: true });
  }
}
