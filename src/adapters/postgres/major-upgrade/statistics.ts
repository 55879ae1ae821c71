/** Collects planner statistics after a major upgrade. ANALYZE runs a table's expressions as its owner. */
import { join } from "node:path";
import type { StepContext } from "../../../ports/major-upgrade.ts";
import { toolOptions } from "../server/client.ts";
import { runTool } from "../server/process/postmaster.ts";
import type { Server } from "../server/server.ts";
import { inEachDatabase } from "./member-queries.ts";

const partitionedTables =
  "select current_database() as database, oid::regclass::text as name from pg_class where relkind = 'p' and not relispartition and relpersistence <> 't'";

export async function collectStatistics(server: Server, { signal, onProgress }: StepContext): Promise<void> {
  const { binaries, account, conf, stateDir } = server.context;
  const vacuumdb = (args: readonly string[]) =>
    runTool({
      binaries,
      account,
      program: join(binaries.binDir, "vacuumdb"),
      args: [...args, "-h", conf.socketDir, "-p", String(conf.member.address.port), "-U", "holdfast"],
      environment: { PGOPTIONS: toolOptions(binaries.major) },
      access: server.access,
      cwd: stateDir,
      signal,
    });
  onProgress("running vacuumdb");
  // From version 18, pg_upgrade keeps all but extended statistics, and the first stages would replace them with worse ones.
  await vacuumdb(["--all", binaries.major < 18 ? "--analyze-in-stages" : "--analyze-only"]);
  // Autovacuum skips partitioned tables. Before version 19 vacuumdb does too, unless they are named.
  if (19 <= binaries.major) return;
  for (const { database, name } of await inEachDatabase<{ database: string; name: string }>(
    server,
    partitionedTables,
  )) {
    onProgress(`analyzing the partitioned table ${name}`);
    const connection = `dbname='${database.replace(/['\\]/g, "\\$&")}'`;
    await vacuumdb(["--analyze-only", `--table=${name}`, `--dbname=${connection}`]);
  }
}
