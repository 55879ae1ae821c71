/** Creates the first primary of an empty data store: initdb, start, roles, database and the epoch row (`epoch-row.ts`). */

import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { defaultsOf, type LocaleSpec } from "../../../core/model/database/postgres.ts";
import type { Epoch, Incarnation } from "../../../core/model/id.ts";
import { DatabaseError } from "../database-error.ts";
import { excludeFromDumpsSql } from "./dump-exclusion.ts";
import { epochSchemaSql, writeEpochRow } from "./epoch-row.ts";
import type { OsUser } from "./os-user.ts";
import { runTool } from "./process/postmaster.ts";
import { quoteBody, quoteIdentifier, quoteText } from "./quote.ts";
import type { Server } from "./server.ts";
import { cronDefaults } from "./settings/cron-settings.ts";
import { blockAllCommitsNames, defaultsFile, type ServerConfig } from "./settings/settings.ts";
import { type AdoptedSettings, adoptedFile, maintenanceDatabase } from "./storage/adopted-settings.ts";
import {
  dropUnfinished,
  isMountPoint,
  prepareStaging,
  removeStaging,
  swapInStaged,
} from "./storage/data-directory.ts";
import { makePrivateDirectory, writeDurable } from "./storage/durable-file.ts";
import { type MemberFile, newIncarnation } from "./storage/member-file.ts";

export async function initializeMember(
  server: Server,
  file: MemberFile,
  epoch: Epoch,
  signal: AbortSignal,
): Promise<Incarnation> {
  const { binaries, account, conf, secrets, stateDir } = server.context;
  const { dataDir } = server;
  if (epoch < file.state.floor)
    throw new DatabaseError(
      "HOLDFAST_PG_EPOCH",
      `cannot initialize ${conf.member.name} in epoch ${epoch}: it has already seen epoch ${file.state.floor}`,
    );
  const staging = await prepareStaging(file, dataDir, account);
  if (file.state.unfinished !== "") await dropUnfinished(file, dataDir, staging, null);
  // Holdfast makes these directories, because PostgreSQL's user may not write to the parent.
  for (const directory of staging.wal ? [staging.staged, staging.wal.staged] : [staging.staged])
    await makePrivateDirectory(directory, account);
  const passwordFile = join(stateDir, "initdb.password");
  await writeDurable(passwordFile, `${secrets.admin}\n`, account);
  try {
    const args = [
      "-D",
      staging.staged,
      "-U",
      "holdfast",
      "--pwfile",
      passwordFile,
      "-A",
      "scram-sha-256",
      "-E",
      "UTF8",
      ...(staging.wal ? ["--waldir", staging.wal.staged] : []),
    ];
    const { locale } = conf.store;
    const initdb = (localeOptions: readonly string[]) =>
      runTool({
        binaries,
        account,
        program: binaries.initdb,
        // A promotion copies and syncs the current WAL segment. That took 80 ms of a switchover with 16 MB, 30 ms with 4
        // MB, and no less with 1 MB (medians of five).
        args: [...args, ...localeOptions, "--data-checksums", "--no-instructions", "--wal-segsize=4"],
        access: { ...server.access, links: [server.dataDir] },
        cwd: stateDir,
        signal,
      });
    const localeArgs = localeArguments(locale, binaries.major);
    await initdb(localeArgs).catch(async (error: Error) => {
      const isRequired = locale?.provider === "builtin" && binaries.major < 17;
      if (isRequired || !localeArgs.includes(unicodeCtype) || !/invalid locale name/.test(error.message))
        throw error;
      server.log(
        "this system has no locale C.UTF-8, so text search and case conversion may handle only ASCII letters",
      );
      await initdb(localeArgs.filter((option) => option !== unicodeCtype));
    });
  } finally {
    await rm(passwordFile, { force: true });
  }
  await saveDefaults(staging.staged, account);
  const layout = layoutOf(conf);
  await writeDurable(join(staging.staged, adoptedFile), `${JSON.stringify(layout, null, 2)}\n`, account);
  const incarnation = newIncarnation();
  await file.writeMarker(staging.staged, incarnation);
  await file.update({ unfinished: "initialize", floor: epoch, sealedBasis: 0, sealedPosition: 0 });
  await swapInStaged(dataDir, staging, signal);
  await removeStaging(dataDir);
  await server.files.prepare({ role: "primary", conninfo: "", syncNames: blockAllCommitsNames });
  await server.start(signal);
  await createRoles(server);
  await writeEpochRow(server, epoch, conf.member.name);
  await file.update({
    incarnation,
    role: "primary",
    epoch,
    quorum: { epoch, acknowledgements: 0, standbys: [] },
    unfinished: "",
    isMounted: await isMountPoint(dataDir),
  });
  return incarnation;
}

/** initdb chooses a text search configuration by the locale, and writes it to the file that Holdfast replaces. */
async function saveDefaults(dataDir: string, account: OsUser): Promise<void> {
  const written = await readFile(join(dataDir, "postgresql.conf"), "utf8");
  const defaults = {
    ...cronDefaults,
    default_text_search_config: /^default_text_search_config = '(.+)'/m.exec(written)?.[1],
  };
  await writeDurable(join(dataDir, defaultsFile), `${JSON.stringify(defaults)}\n`, account);
}

function layoutOf({ store, database, appRole }: ServerConfig): AdoptedSettings {
  const { hasDatabase, hasRole } = defaultsOf(store);
  return {
    schema: 1,
    database: hasDatabase ? database : maintenanceDatabase,
    ...(hasRole && appRole !== null && { appRole }),
    superuser: "holdfast",
    settings: {},
    // The rule is stored with the data, so that older and adopted clusters admit no more roles than before.
    hba: ["host all all samehost scram-sha-256"],
    ident: [],
  };
}

/** Keeps objects that an operator creates as this role, without naming a schema, out of Holdfast's schema. */
export const publicSearchPathSql = "alter role holdfast set search_path = public;";

/** A login trigger that writes would refuse the standbys' role, which owns nothing and may write nothing. */
export const disableLoginTriggersSql = `
  do ${quoteBody(`begin
    if 170000 <= current_setting('server_version_num')::int then
      alter role replicator set event_triggers = off;
    end if;
  end`)};`;

/** Terminating a commit that waits for synchronous replication makes its rows visible at once. */
export const revokeTerminateSql =
  "revoke execute on function pg_terminate_backend(integer, bigint) from public";

async function createRoles(server: Server): Promise<void> {
  const { conf, secrets } = server.context;
  const app = conf.appRole === null ? null : quoteIdentifier(conf.appRole);
  const database = quoteIdentifier(conf.database);
  const isDefault = conf.database !== maintenanceDatabase;
  const postgresSession = server.openSession("holdfast-initialize", "postgres");
  try {
    const statements = [
      `create role replicator login replication password ${quoteText(secrets.replicator)}`,
      // This grant allows the checkpoint on the source after its promotion. Without it, pg_rewind sees the previous
      // timeline.
      "grant pg_checkpoint to replicator",
      disableLoginTriggersSql,
      publicSearchPathSql,
      revokeTerminateSql,
      ...(app === null ? [] : [`create role ${app} login password ${quoteText(secrets.app)}`]),
      ...(isDefault ? [`create database ${database} template template0 encoding 'UTF8'`] : []),
    ];
    for (const statement of statements) await postgresSession.query(statement, [], 30_000);
  } finally {
    postgresSession.close();
  }
  const templateSession = server.openSession("holdfast-initialize", "template1");
  await templateSession.query(revokeTerminateSql, [], 30_000).finally(() => templateSession.close());
  const grants =
    app === null || !isDefault
      ? ""
      : `grant connect, create, temporary on database ${database} to ${app};
         grant usage, create on schema public to ${app};`;
  const appSession = server.openSession("holdfast-initialize", conf.database);
  try {
    await appSession.query(
      `revoke all on database ${database} from public;
     ${grants}
     ${revokeTerminateSql};
     ${epochSchemaSql(conf.appRole)}
     ${isDefault ? excludeFromDumpsSql : ""}`,
      [],
      30_000,
    );
  } finally {
    appSession.close();
  }
}

/** Text search and pg_trgm classify letters by LC_CTYPE with every provider. With `C` they know only ASCII. */
const unicodeCtype = "--lc-ctype=C.UTF-8";

/**
 * By default, text is sorted by code point, and upper and lower case are known for all letters: `'KÖLN' ilike 'köln'`. This
 * order is the same on every host, and so are the indexes that standbys copy. Collations of ICU and of the operating system
 * differ between their versions. PostgreSQL 17 and later have both built in. In older versions, the system's C.UTF-8 knows
 * upper and lower case, but does not affect the order.
 */
export function localeArguments(locale: LocaleSpec | undefined, major: number): readonly string[] {
  const { provider, name } = locale ?? { provider: "builtin", name: "C.UTF-8" };
  if (provider === "libc") return [`--locale=${name}`];
  if (provider === "icu")
    return ["--locale=C", unicodeCtype, "--locale-provider=icu", `--icu-locale=${name}`];
  if (name === "C") return ["--no-locale"];
  const requiredMajor = name === "C.UTF-8" ? 15 : 18;
  if (major < requiredMajor)
    throw new DatabaseError(
      "HOLDFAST_PG_SETTING",
      `PostgreSQL ${major} has no builtin locale ${name}: it was added in ${requiredMajor}; use C.UTF-8`,
    );
  return major < 17
    ? ["--locale=C", unicodeCtype]
    : ["--locale=C", unicodeCtype, "--locale-provider=builtin", `--builtin-locale=${name}`];
}
