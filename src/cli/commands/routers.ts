/** `holdfast routers`: list edges and HAProxys with the routing table that each uses, and write HAProxy's configuration. */

import type { Command } from "commander";
import { prepareForeignRouter } from "../../adapters/adapters.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { PlaneView, RoutersView } from "../../core/model/traffic/data-plane.ts";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { type Paint, paintFor } from "../output/paint.ts";
import { print, printJson } from "../output/print.ts";
import { runningTopology } from "../topology/effective-topology.ts";

interface ListOptions extends ConnectOptions {
  readonly abilities?: boolean;
}

interface ConfigOptions {
  readonly topology: string;
  readonly region: string;
  readonly router?: string;
}

interface RegionResponse {
  readonly region: string;
  /** Null if the agent did not respond. See `because`. */
  readonly view: RoutersView | null;
  readonly because: string;
}

export function register(program: Command): void {
  const routers = program
    .command("routers")
    .description(
      "list the data planes (edges and HAProxy) of every region, with the routing table that each uses",
    );
  agentCommand(routers, "list", { isDefault: true })
    .description(
      "list the routing table of each data plane, drift that was found, and features that it lacks",
    )
    .option(
      "--abilities",
      "show how each data plane supports every feature of a routing table, not only the features that it lacks",
    )
    .option("--json", "print the agents' responses as JSON")
    .action(list);
  routers
    .command("config")
    .description(
      "write the start configuration of HAProxy; agents write it too, and a failover never reloads HAProxy",
    )
    .requiredOption("--topology <file>", "topology file")
    .requiredOption("--region <name>", "region of the router")
    .option("--router <name>", "name of the router; default: all routers of the region")
    .action(config);
}

async function list(options: ListOptions): Promise<void> {
  const connection = connect(options);
  const responses: RegionResponse[] = (await connection.askEach((client) => client.routers())).map(
    ({ region, answer, because }) => ({ region, view: answer, because }),
  );
  const newest = newestOf(responses);
  const isHealthy = responses.every(
    ({ view }) => view?.planes.every((plane) => isCurrent(plane, newest)) ?? false,
  );
  if (options.json) printJson({ newest, regions: responses });
  else print(render(responses, newest, options.abilities ?? false, paintFor(process.stdout)));
  if (responses.every(({ view }) => view === null)) exitWith(exit.unreachable);
  else exitWith(isHealthy ? exit.ok : exit.failed);
}

interface Newest {
  readonly epoch: number;
  readonly generation: number;
}

/** The newest table of all regions: a region that is cut off does not know that its own is outdated. */
function newestOf(responses: readonly RegionResponse[]): Newest | null {
  const all = responses
    .flatMap(({ view }) => [view?.wanted, ...(view?.planes ?? []).map(({ table }) => table)])
    .filter((mark) => mark !== null && mark !== undefined)
    .map(({ epoch, generation }) => ({ epoch, generation }));
  return all.sort((a, b) => b.epoch - a.epoch || b.generation - a.generation)[0] ?? null;
}

function isCurrent({ state, table }: PlaneView, newest: Newest | null): boolean {
  if (state !== "current" || table === null) return false;
  return newest === null || (table.epoch === newest.epoch && table.generation >= newest.generation);
}

function render(
  responses: readonly RegionResponse[],
  newest: Newest | null,
  withAbilities: boolean,
  paint: Paint,
): string {
  const lines = [
    newest ? `newest table ${newest.generation}, epoch ${newest.epoch}` : "no routing table yet",
  ];
  for (const { region, view, because } of responses) {
    lines.push("", paint("bold", region));
    if (view === null) lines.push(`  ${paint("red", "?")} the agent does not answer: ${because}`);
    else if (view.planes.length === 0) lines.push(`  ${paint("dim", "no data plane")}`);
    for (const plane of view?.planes ?? []) lines.push(...linesOf(plane, newest, withAbilities, paint));
  }
  return lines.join("\n");
}

function linesOf(plane: PlaneView, newest: Newest | null, withAbilities: boolean, paint: Paint): string[] {
  const isHealthy = isCurrent(plane, newest);
  const mark = isHealthy ? paint("green", "●") : paint(plane.state === "drifted" ? "yellow" : "red", "×");
  const table = plane.table ? `table ${plane.table.generation}, epoch ${plane.table.epoch}` : "no table";
  const state =
    plane.state === "current" && !isHealthy ? "outdated; its agent has no newer table either" : plane.state;
  const lines = [`  ${mark} ${plane.name.padEnd(18)} ${plane.kind.padEnd(8)} ${table}, ${state}`];
  const also = (text: string) => lines.push(`    ${text}`);
  if (plane.because !== "") also(plane.because);
  if (plane.mended > 0) also(`drift corrected ${plane.mended} times, most recently: ${plane.mendedLast}`);
  // Print the abilities that the agent reports, since it may run another version.
  for (const [name, { can, how }] of Object.entries(plane.abilities)) {
    if (withAbilities || can !== "yes") also(`${paint("dim", `${can.padEnd(6)} ${name.padEnd(8)}`)} ${how}`);
  }
  return lines;
}

async function config({ topology: file, region, router: name }: ConfigOptions): Promise<void> {
  const loaded = runningTopology(file);
  const there = (loaded.topology.routers ?? []).filter((router) => hostOf(router) === region);
  const chosen = there.filter((router) => name === undefined || router.name === name);
  if (chosen.length === 0) {
    const names = there.map((router) => router.name).join(", ") || "none";
    return reportError(
      `no router ${name ?? ""} in region ${region} of ${file}; known routers: ${names}`,
      exit.invalid,
    );
  }
  for (const router of chosen) {
    try {
      const { path, outcome } = await prepareForeignRouter(loaded.topology, router);
      const next =
        outcome === "written"
          ? `start HAProxy with it, or reload it once: haproxy -W -db -f ${path}`
          : "nothing to do";
      process.stdout.write(`${router.name}: ${path} is ${outcome}; ${next}\n`);
    } catch (error) {
      return reportError(`cannot write the configuration: ${(error as Error).message}`, exit.failed);
    }
  }
}
