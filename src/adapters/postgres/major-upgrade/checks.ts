/** Finds what prevents a major upgrade on this host, and what it would lose. The member is only read. */
import { existsSync } from "node:fs";
import { stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import type { Finding, upgradeRisks } from "../../../core/model/database/major-upgrade.ts";
import { describeSize } from "../../../core/model/primitives/describe.ts";
import { loginTo } from "../backup/reader.ts";
import { quoteText } from "../server/quote.ts";
import type { Server } from "../server/server.ts";
import { Session } from "../server/session.ts";
import { findRefused } from "../server/settings/given-settings.ts";
import { readAdoption } from "../server/storage/adoption.ts";
import { askMember, type NewCluster, runPgUpgrade } from "./pg-upgrade.ts";

export const obstacle = (code: string, text: string): Finding => ({ kind: "obstacle", code, text });
const risk = (code: (typeof upgradeRisks)[number], text: string): Finding => ({ kind: "risk", code, text });
const note = (code: string, text: string): Finding => ({ kind: "note", code, text });

function listed(names: readonly string[]): string {
  return names.slice(0, 10).join(", ") + (names.length > 10 ? ` and ${names.length - 10} more` : "");
}

/** One finding about all `names`, if there are any. */
function about(names: Iterable<string>, create: (list: string) => Finding): readonly Finding[] {
  const unique = [...new Set(names)];
  return unique.length === 0 ? [] : [create(listed(unique))];
}

export async function checkUpgrade(
  server: Server,
  cluster: NewCluster,
  signal: AbortSignal,
): Promise<readonly Finding[]> {
  const findings = [
    ...(await checkSpace(server)),
    ...(await checkSettings(server, cluster)),
    ...(await checkLosses(server)),
    ...checkAdoption(server),
  ];
  await runPgUpgrade(server, cluster, "check", signal).catch((error: Error) => {
    signal.throwIfAborted();
    findings.push(obstacle("pg_upgrade", error.message));
  });
  const { scratch, binaries, facts } = cluster;
  const because = await scratch.start(signal);
  if (because !== "")
    return [...findings, obstacle("start", `PostgreSQL ${binaries.major} does not start: ${because}`)];
  const session = new Session(() => [
    { ...loginTo(scratch, "postgres", "holdfast"), user: facts.installUser },
  ]);
  try {
    findings.push(...(await checkExtensions(server, session)), ...(await checkCollations(server, session)));
  } finally {
    session.close();
  }
  if (binaries.major < 18)
    findings.push(
      note(
        "statistics",
        `PostgreSQL ${binaries.major} starts without planner statistics: queries may be slow until the step "analyze" has collected them`,
      ),
    );
  return findings;
}

async function inEachDatabase<Row extends object>(server: Server, query: string): Promise<readonly Row[]> {
  const databases = "select datname from pg_database where datallowconn and datconnlimit <> -2 order by 1";
  const rows: Row[] = [];
  for (const { datname } of await askMember<{ datname: string }>(server, databases))
    rows.push(...(await askMember<Row>(server, query, datname)));
  return rows;
}

/** For the new catalogs, and the WAL that the scratch copy replays. */
const reserveBytes = 2 ** 30;

async function checkSpace(server: Server): Promise<readonly Finding[]> {
  const { stateDir } = server.place;
  const tablespaces = existsSync(join(stateDir, "tablespaces")) ? join(stateDir, "tablespaces") : stateDir;
  const sizes = await askMember<{ is_builtin: boolean; bytes: number }>(
    server,
    "select oid < 16384 as is_builtin, sum(pg_tablespace_size(oid))::float8 as bytes from pg_tablespace group by 1 order by 1",
  );
  const disks = new Map<number, { path: string; needed: number }>();
  for (const { is_builtin, bytes } of sizes) {
    const path = is_builtin ? server.dataDir : tablespaces;
    const { dev } = await stat(path);
    disks.set(dev, { path, needed: (disks.get(dev)?.needed ?? reserveBytes) + 1.1 * bytes });
  }
  const findings: Finding[] = [];
  for (const { path, needed } of disks.values()) {
    const { bavail, bsize } = await statfs(path);
    if (bavail * bsize < needed)
      findings.push(
        obstacle(
          "disk-space",
          `a second copy of the data needs ${describeSize(needed)} in ${path}, and ${describeSize(bavail * bsize)} are free: enlarge the volume`,
        ),
      );
  }
  return findings;
}

async function checkSettings(server: Server, { binaries }: NewCluster): Promise<readonly Finding[]> {
  const { account, conf } = server.place;
  const given = await findRefused({ ...conf, settings: conf.overrides }, { binaries, account });
  const adopted = await findRefused(
    { ...conf, settings: conf.adopted?.settings ?? {} },
    { binaries, account },
  );
  return [
    ...given.told.map((text) => obstacle("settings", `PostgreSQL ${binaries.major}: ${text}`)),
    ...about(
      adopted.wrong.map(({ name }) => name),
      (list) => note("settings", `these adopted settings will be left out: ${list}`),
    ),
  ];
}

function checkAdoption({ place }: Server): readonly Finding[] {
  const former = readAdoption(place.stateDir)?.former;
  if (!former) return [];
  const purge =
    former.kind === "debian"
      ? `; pg_dropcluster and a purge of postgresql-${former.major} can delete the live data in ${former.dataDir}, so move ${former.configDir} out of /etc/postgresql first`
      : "";
  return [
    note("adopted", `"holdfast release" cannot return an upgraded cluster to its former service${purge}`),
  ];
}

/** What no change of version carries over. */
export async function checkLosses(server: Server): Promise<readonly Finding[]> {
  const names = async (query: string) =>
    (await askMember<{ name: string }>(server, query)).map(({ name }) => name);
  const slots = await names(
    "select slot_name as name from pg_replication_slots where not temporary and slot_name !~ '^holdfast_'",
  );
  const subscriptions =
    server.place.binaries.major < 17 ? await names("select subname as name from pg_subscription") : [];
  const archivers = await names(
    "select name from pg_settings where name in ('archive_command', 'archive_library') and setting <> '' and current_setting('archive_mode') <> 'off'",
  );
  const unlogged = await inEachDatabase<{ name: string }>(
    server,
    "select current_database() || '.' || oid::regclass::text as name from pg_class where relpersistence = 'u' and relkind in ('r', 'S') order by 1",
  );
  return [
    ...about(slots, (list) =>
      risk(
        "slots",
        `these replication slots are not carried over, so their consumers must start again from a new snapshot: ${list}`,
      ),
    ),
    ...about(subscriptions, (list) =>
      risk(
        "subscriptions",
        `these subscriptions will be disabled and lose their position, so create them again: ${list}`,
      ),
    ),
    ...about(archivers, (list) =>
      risk(
        "archive-command",
        `${list} will receive the WAL of another cluster: prepare your backup tool for that, and take a full backup afterwards`,
      ),
    ),
    ...about(
      unlogged.map(({ name }) => name),
      (list) =>
        risk("unlogged", `these unlogged tables and sequences will be reset, as in a switchover: ${list}`),
    ),
  ];
}

async function checkExtensions(server: Server, next: Session): Promise<readonly Finding[]> {
  type Extension = { name: string; version: string };
  const rows = await next.query<Extension>(
    "select name, default_version as version from pg_available_extensions",
    [],
    30_000,
  );
  const available = new Map(rows.map(({ name, version }) => [name, version]));
  const used = await inEachDatabase<Extension>(
    server,
    "select extname as name, extversion as version from pg_extension order by 1",
  );
  const other = used.filter(({ name, version }) => available.get(name) !== version).map(({ name }) => name);
  return [
    ...about(
      other.filter((name) => !available.has(name)),
      (list) => obstacle("extensions", `install these extensions for the new version, or drop them: ${list}`),
    ),
    ...about(
      other.filter((name) => available.has(name)),
      (list) => note("extensions", `run ALTER EXTENSION ... UPDATE afterwards for: ${list}`),
    ),
  ];
}

/** The ICU locales of this database, and of the collations that its objects use. The names of the columns differ between versions. */
const usedLocales = `
  select pg_database_collation_actual_version(d.oid) as version,
    coalesce(to_jsonb(d) ->> 'datlocale', to_jsonb(d) ->> 'daticulocale') as locale
  from pg_database d where datname = current_database() and datlocprovider = 'i'
  union select pg_collation_actual_version(c.oid),
    coalesce(to_jsonb(c) ->> 'colllocale', to_jsonb(c) ->> 'colliculocale')
  from pg_collation c where collprovider = 'i'
    and oid in (select refobjid from pg_depend where refclassid = 'pg_collation'::regclass)`;

/** The new programs may be linked with another ICU, which sorts text differently from the existing indexes. Both use the host's libc. */
async function checkCollations(server: Server, next: Session): Promise<readonly Finding[]> {
  const used = await inEachDatabase<{ locale: string; version: string | null }>(server, usedLocales);
  const changed: string[] = [];
  const missing: string[] = [];
  for (const [index, { locale, version }] of used.entries()) {
    try {
      await next.query(
        `create collation public.probe${index} (provider = icu, locale = ${quoteText(locale)})`,
        [],
        30_000,
      );
      const [row] = await next.query<{ collversion: string }>(
        "select collversion from pg_collation where collname = $1",
        [`probe${index}`],
        30_000,
      );
      if (row?.collversion !== version) changed.push(`${locale} (${version} to ${row?.collversion})`);
    } catch (error) {
      missing.push(`${locale} (${(error as Error).message})`);
    }
  }
  return [
    ...about(missing, (list) => obstacle("collations", `the new version lacks these ICU locales: ${list}`)),
    ...about(changed, (list) =>
      risk(
        "collations",
        `these ICU collations change, so their indexes may return wrong results until you REINDEX them: ${list}`,
      ),
    ),
  ];
}
