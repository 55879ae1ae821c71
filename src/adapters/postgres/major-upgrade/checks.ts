/** Finds what prevents a major upgrade on this host, and what it would lose. The member is only read. */
import { existsSync } from "node:fs";
import { readFile, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import type { Finding } from "../../../core/model/database/major-upgrade.ts";
import { describeSize } from "../../../core/model/primitives/describe.ts";
import { loginTo } from "../backup/reader.ts";
import type { Server } from "../server/server.ts";
import { Session } from "../server/session.ts";
import { findRefused } from "../server/settings/user-settings.ts";
import { readAdoption } from "../server/storage/adoption.ts";
import { findingAbout, note, obstacle, risk } from "./findings.ts";
import { inEachDatabase, namesIn, queryMember } from "./member-queries.ts";
import { type NewCluster, runPgUpgrade } from "./pg-upgrade.ts";
import { checkCollations, checkTextSearch } from "./text-checks.ts";
import { userCodeQuery, userCodeRisk } from "./user-code.ts";

export async function checkUpgrade(
  server: Server,
  cluster: NewCluster,
  signal: AbortSignal,
): Promise<readonly Finding[]> {
  const findings = [
    ...(await checkSpace(server)),
    ...(await checkSettings(server, cluster)),
    ...(await checkLosses(server, "upgrade")),
    ...(await checkTextSearch(server, cluster.binaries.major)),
    ...(await checkMinorRelease(server, cluster)),
    ...userCodeRisk(await namesIn(server, userCodeQuery)),
    ...checkAdoption(server),
  ];
  try {
    for (const warning of await runPgUpgrade(server, cluster, "check", signal))
      findings.push(risk("warnings", `pg_upgrade: ${warning}`));
  } catch (error) {
    signal.throwIfAborted();
    findings.push(obstacle("pg_upgrade", (error as Error).message));
  }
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

/** For the new catalogs, and the WAL that the scratch copy replays. */
const reserveBytes = 2 ** 30;

async function checkSpace(server: Server): Promise<readonly Finding[]> {
  const { stateDir } = server.context;
  const tablespaces = existsSync(join(stateDir, "tablespaces")) ? join(stateDir, "tablespaces") : stateDir;
  const sizes = await queryMember<{ is_builtin: boolean; bytes: number }>(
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
  const { account, conf } = server.context;
  const given = await findRefused({ ...conf, settings: conf.overrides }, { binaries, account });
  const adopted = await findRefused(
    { ...conf, settings: conf.adopted?.settings ?? {} },
    { binaries, account },
  );
  return [
    ...given.messages.map((text) => obstacle("settings", `PostgreSQL ${binaries.major}: ${text}`)),
    ...findingAbout(
      adopted.invalid.map(({ name }) => name),
      (list) => note("settings", `these adopted settings will be left out: ${list}`),
    ),
  ];
}

/**
 * A minor release can add a column option, as 15.20 did with `pg_attver`, which an earlier release of the new version cannot restore.
 * Version numbers do not show which release is earlier, so this looks for each option's name in the new programs.
 */
async function checkMinorRelease(server: Server, { binaries }: NewCluster): Promise<readonly Finding[]> {
  const options = await namesIn(
    server,
    "select distinct split_part(unnest(attoptions), '=', 1) as name from pg_attribute where 16384 <= attrelid",
  );
  const added = options.filter((name) => !name.startsWith("n_distinct"));
  if (added.length === 0) return [];
  const programs = await Promise.all(
    ["postgres", "pg_dump"].map((name) => readFile(join(binaries.binDir, name))),
  );
  // A wrapper script proves nothing.
  if (!programs[0]?.includes("n_distinct")) return [];
  return findingAbout(
    added.filter((name) => !programs.some((program) => program.includes(name))),
    (list) =>
      obstacle(
        "minor-release",
        `PostgreSQL ${binaries.version} does not know the column option ${list} of ${server.context.binaries.version}: install the newest minor release of PostgreSQL ${binaries.major}`,
      ),
  );
}

function checkAdoption({ context }: Server): readonly Finding[] {
  const former = readAdoption(context.stateDir)?.former;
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
export async function checkLosses(
  server: Server,
  action: "upgrade" | "roll-back",
): Promise<readonly Finding[]> {
  const names = async (query: string) =>
    (await queryMember<{ name: string }>(server, query)).map(({ name }) => name);
  const slots = await names(
    "select slot_name as name from pg_replication_slots where not temporary and slot_name !~ '^holdfast_'",
  );
  const keepsSubscriptions = action === "upgrade" && 17 <= server.context.binaries.major;
  const subscriptions = keepsSubscriptions ? [] : await names("select subname as name from pg_subscription");
  const subscriptionLoss =
    action === "upgrade"
      ? "will be disabled and lose their position, so create them again"
      : "will permanently miss the changes that they received since the upgrade, so empty their tables and create them again";
  const archivers = await names(
    "select name from pg_settings where name in ('archive_command', 'archive_library') and setting <> '' and current_setting('archive_mode') <> 'off'",
  );
  const unlogged = await inEachDatabase<{ name: string }>(
    server,
    "select current_database() || '.' || oid::regclass::text as name from pg_class where relpersistence = 'u' and relkind in ('r', 'S') order by 1",
  );
  return [
    ...findingAbout(slots, (list) =>
      risk(
        "slots",
        `these replication slots are not carried over, so their consumers must start again from a new snapshot: ${list}`,
      ),
    ),
    ...findingAbout(subscriptions, (list) =>
      risk("subscriptions", `these subscriptions ${subscriptionLoss}: ${list}`),
    ),
    ...findingAbout(archivers, (list) =>
      risk(
        "archive-command",
        `${list} will receive the WAL of another cluster: prepare your backup tool for that, and take a full backup afterwards`,
      ),
    ),
    ...findingAbout(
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
    ...findingAbout(
      other.filter((name) => !available.has(name)),
      (list) => obstacle("extensions", `install these extensions for the new version, or drop them: ${list}`),
    ),
    ...findingAbout(
      other.filter((name) => available.has(name)),
      (list) => note("extensions", `run ALTER EXTENSION ... UPDATE afterwards for: ${list}`),
    ),
  ];
}
