/** Decides how the jobs of pg_cron run after an adoption, which changes the port and the access rules that they use. */
import type { Client } from "pg";
import { cronDefaults, cronWorkersSetting } from "../server/settings/cron-settings.ts";
import type { Settings } from "../server/settings/settings.ts";
import { type ClusterConnection, type FoundDatabase, rowsOf } from "./facts.ts";

export async function planCronJobs(
  cluster: ClusterConnection,
  databases: readonly FoundDatabase[],
): Promise<{ readonly settings: Settings; readonly notes: readonly string[] }> {
  const database = databases.find(({ extensions }) => extensions.includes("pg_cron"));
  if (!database) return { settings: cronDefaults, notes: [] };
  const client = await cluster.connect(database.name);
  const servers = await findOtherServers(client).finally(() => void client.end());
  if (servers.length === 0) {
    const note = `the jobs of pg_cron continue on whichever member is the primary, in background workers (${cronWorkersSetting} = on): max_worker_processes limits how many run at once`;
    return { settings: cronDefaults, notes: [note] };
  }
  const note = `pg_cron has jobs for other servers (${servers.join(", ")}), so it keeps logging in for each job. Its jobs for this cluster fail until their nodename and nodeport in cron.job name an edge, and ~/.pgpass has their password on the hosts of all members`;
  return { settings: {}, notes: [note] };
}

/** SQL-3: only a superuser can have created the extension's table. */
async function findOtherServers(client: Client): Promise<readonly string[]> {
  const rows = await rowsOf<{ server: string }>(
    client,
    `select distinct nodename || ':' || nodeport as server from cron.job
     where current_setting('${cronWorkersSetting}', true) is distinct from 'on'
       and (nodeport <> current_setting('port')::int or nodename !~ '^(|/.*|localhost|127[.]0[.]0[.]1|::1)$') order by 1`,
  );
  return rows.map(({ server }) => server);
}
