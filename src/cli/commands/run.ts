/** `holdfast run`: run all processes of a host, for containers and hosts without systemd. */
import { type Command, Option } from "commander";
import { membersIn } from "../../agent/units.ts";
import { awaitVolumes } from "../../agent/volumes.ts";
import { setProcessName } from "../../host/process-name.ts";
import { exit, reportError } from "../exit.ts";
import { orReportError } from "../failure.ts";
import { absolutePath, requireHost } from "../host-options.ts";
import { parseSpan } from "../input/span.ts";
import { keepLogRotated, lockHost, runningIn, stopRunning } from "../setup/background.ts";
import {
  filesIn,
  hostOptions,
  isOnNewDisk,
  missingStateProblem,
  prepareHost,
  regionOf,
  serviceUserOf,
  withUser,
} from "../setup/host.ts";
import { commandsOf } from "../setup/processes.ts";
import { supervise } from "../setup/supervisor.ts";
import { effectiveTopology } from "../topology/effective-topology.ts";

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
        .argParser(absolutePath)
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
    .action((options: Options) => {
      if (!options.stop) setProcessName("server");
      return options.from === undefined ? run(options) : runFrom(options.from, options);
    });
}

async function runFrom(from: string, { host, stateDir, handover }: Options): Promise<void> {
  if (!host)
    return reportError("name this container's host or region with HOLDFAST_HOST or --host", exit.usage);
  const { runContainer } = await import("../container/container.ts");
  await orReportError(() => runContainer({ from, host, stateDir, handoverMs: handover }));
  // Pending requests to other hosts would keep the container running.
  process.exit();
}

async function run({ configDir, stateDir, stop }: Options): Promise<void> {
  if (!stop) await awaitVolumes(configDir);
  const pid = runningIn(stateDir);
  if (stop) {
    if (pid === null) return reportError("Holdfast is not running on this host", exit.ok);
    const because = await stopRunning(pid, "SIGTERM");
    return because === "" ? undefined : reportError(because, exit.failed);
  }
  if (pid !== null)
    return reportError(
      `Holdfast is already running, as process ${pid}; to stop it: holdfast server run --stop`,
      exit.refused,
    );
  const region = regionOf(configDir);
  if (region === null)
    return reportError(
      `${filesIn(configDir).region} does not name the region of this host: run "holdfast init" or "holdfast join" first`,
      exit.invalid,
    );
  const stateless = missingStateProblem({ configDir, stateDir });
  if (stateless !== null) return reportError(stateless, exit.invalid);
  // Otherwise all processes would run as root.
  if (isOnNewDisk({ configDir, stateDir })) prepareHost(withUser({ configDir, stateDir }));
  const loaded = effectiveTopology(filesIn(configDir).topology, stateDir).loaded;
  requireHost(loaded.topology, region, loaded.file);
  const unlock = await lockHost(stateDir);
  if (unlock === null) return reportError("Holdfast is already running on this host", exit.refused);
  keepLogRotated(stateDir, process.stderr.fd);
  const ending = new AbortController();
  for (const signal of ["SIGTERM", "SIGINT"] as const) process.on(signal, () => ending.abort());
  // As in a container, SIGINT skips the handover, or cuts it short.
  const interrupt = new AbortController();
  process.on("SIGINT", () => interrupt.abort());
  // Neither closing the terminal nor a failed write to it stops the processes.
  process.on("SIGHUP", () => undefined);
  process.stderr.on("error", () => undefined);
  try {
    await supervise(
      {
        processes: commandsOf(loaded.topology, region, { configDir, stateDir }),
        dataDirs: membersIn(loaded.topology, region).map(({ dataDir }) => dataDir),
        runner: serviceUserOf(stateDir),
        handover: { interrupt: interrupt.signal },
        report: (text) => process.stderr.write(`${text}\n`),
      },
      ending.signal,
    );
  } finally {
    unlock();
  }
}
