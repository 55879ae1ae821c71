/** `holdfast traffic purge`: empty the response caches of all edges. */
import type { Command } from "commander";
import type { EdgePurge } from "../../core/model/traffic/data-plane.ts";
import { userName } from "../../host/accounts.ts";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";
import { exit, reportError } from "../exit.ts";

interface Options extends ConnectOptions {
  readonly service?: string;
}

export function register(program: Command): void {
  agentCommand(program, "purge")
    .description("empty the response cache of every edge, in all regions")
    .option("--service <name>", "drop only the responses of this service")
    .option("--json", "print each edge's result as JSON")
    .action(purge);
}

async function purge(options: Options): Promise<void> {
  const body = { service: options.service ?? null, by: userName() };
  const responses = await connect(options).askEach((client) => client.purgeCache(body));
  // Every agent also manages the edges of regions without an agent, and one success is enough.
  const byEdge = new Map<string, EdgePurge>();
  for (const result of responses.flatMap(({ answer }) => answer ?? []))
    if (!byEdge.get(result.edge)?.isPurged) byEdge.set(result.edge, result);
  const edges = [...byEdge.values()];
  const unreachable = responses.flatMap(({ region, answer, because }) =>
    answer === null ? [{ host: region, because }] : [],
  );
  const purged = edges.flatMap(({ edge, isPurged }) => (isPurged ? edge : []));
  if (options.json) process.stdout.write(`${JSON.stringify({ edges, unreachable }, null, 2)}\n`);
  else if (purged.length > 0) process.stdout.write(`purged the cache of ${purged.join(", ")}\n`);
  else if (edges.length + unreachable.length === 0) process.stdout.write("the topology has no edge\n");
  const failures = [
    ...edges.flatMap(({ edge, isPurged, because }) => (isPurged ? [] : `${edge} (${because})`)),
    ...unreachable.map(({ host, because }) => `the edges of ${host} (${because})`),
  ];
  if (failures.length > 0)
    reportError(
      `could not purge ${failures.join(", ")}. Run the command again, or restart those edges`,
      exit.unreachable,
    );
}
