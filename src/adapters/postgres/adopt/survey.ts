/** Inspects a running cluster: its contents, what happens to its configuration, and what prevents its adoption. */
import type { Member } from "../../../core/model/topology.ts";
import { type OsUser, runAsPrefix } from "../server/os-user.ts";
import { type AdoptedSettings, maintenanceDatabase } from "../server/storage/adopted-settings.ts";
import type { FormerCluster } from "../server/storage/adoption.ts";
import {
  findAsyncCommits,
  findClusterObstacles,
  findConfigErrors,
  findObstacles,
  findUnreadable,
  type Obstacle,
} from "./cluster-obstacles.ts";
import { planCronJobs } from "./cron-jobs.ts";
import { type ClassifiedSetting, findIdent, findRules, findSettings } from "./existing-settings.ts";
import {
  type ClusterConnection,
  counts,
  type FoundDatabase,
  findDatabases,
  type ObjectCounts,
  rowsOf,
} from "./facts.ts";
import { type ConvertedRule, convertRulesForGate } from "./hba.ts";
import { noteOnLogins, notesOn } from "./notes.ts";
import { connectToFormer } from "./original-service.ts";

export interface Survey {
  readonly version: string;
  readonly databases: readonly FoundDatabase[];
  readonly roles: readonly string[];
  readonly tablespaces: readonly { readonly name: string; readonly location: string }[];
  readonly settings: readonly ClassifiedSetting[];
  readonly rules: readonly ConvertedRule[];
  readonly sessions: number;
  readonly obstacles: readonly Obstacle[];
  /** Notes for the operator that need no action. */
  readonly notes: readonly string[];
  readonly brings: AdoptedSettings;
}

export async function surveyCluster(former: FormerCluster, member: Member, account: OsUser): Promise<Survey> {
  const { major, superuser, socketDir, port } = former;
  const user = superuser === account.name ? "" : ` -U ${superuser}`;
  const cluster = {
    major,
    superuser,
    psql: `${runAsPrefix(account)} psql -h ${socketDir || "127.0.0.1"} -p ${port}${user} -d ${maintenanceDatabase}`,
    isElsewhere: false,
    connect: (database: string) => connectToFormer(former, account, database),
  };
  const survey = await surveyConnection(cluster, member);
  return {
    ...survey,
    obstacles: [
      ...survey.obstacles,
      ...(await findClusterObstacles(former, member)),
      ...findUnreadable(former.dataDir, account),
    ],
  };
}

export async function surveyConnection(cluster: ClusterConnection, member: Member): Promise<Survey> {
  const client = await cluster.connect(maintenanceDatabase);
  try {
    const settings = await findSettings(client);
    const [md5Role] = await rowsOf(
      client,
      "select from pg_authid where rolcanlogin and rolpassword ~ '^md5' limit 1",
    );
    const rules = convertRulesForGate(await findRules(client), md5Role !== undefined);
    const databases = await findDatabases(client, cluster);
    const cron = await planCronJobs(cluster, databases);
    const kept = settings.filter(({ because }) => because === "").map(({ name, value }) => [name, value]);
    const tablespaces = await rowsOf<{ name: string; location: string }>(
      client,
      "select spcname as name, pg_tablespace_location(oid) as location from pg_tablespace where spcname !~ '^pg_' order by 1",
    );
    const roles = await rowsOf<{ name: string }>(
      client,
      "select rolname as name from pg_roles where rolname !~ '^pg_' order by 1",
    );
    const [counted] = await rowsOf<ObjectCounts>(client, counts);
    if (counted === undefined) throw new Error("a query without FROM has one row");
    return {
      version: counted.version,
      databases,
      roles: roles.map(({ name }) => name),
      tablespaces,
      settings,
      rules,
      sessions: counted.sessions,
      obstacles: [
        ...findObstacles(cluster, member, counted, roles),
        ...(await findAsyncCommits(client, cluster)),
        ...(await findConfigErrors(client, cluster)),
      ],
      notes: [
        ...notesOn(cluster, member, counted, tablespaces.length, databases),
        ...(await noteOnLogins(client, cluster)),
        ...cron.notes,
      ],
      brings: {
        schema: 1,
        database: maintenanceDatabase,
        superuser: cluster.superuser,
        settings: { ...Object.fromEntries(kept), ...cron.settings },
        hba: rules.flatMap(({ becomes }) => (becomes === null ? [] : [becomes])),
        ident: await findIdent(client, cluster.major),
      },
    };
  } finally {
    await client.end();
  }
}
