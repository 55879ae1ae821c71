/** `holdfast backup`: take base backups, restore them as a test, and list them. */

import { existsSync, statSync } from "node:fs";
import { resolve } from "node:path";
import { type Command, InvalidArgumentError, Option } from "commander";
import {
  branchesToList,
  describeBranch,
  FileJournal,
  findBackup,
  listBackups,
  listMonthly,
  pruneBackups,
  readHistory,
  readReplicatorPassword,
  systemClock,
  takeBackup,
  testBackup,
} from "../../adapters/adapters.ts";
import { backupTls } from "../../agent/process/backup-tls.ts";
import { flawOf } from "../../core/archive/damage.ts";
import { rateBackups } from "../../core/config/analysis/backup-rating.ts";
import type { Verdict } from "../../core/config/analysis/ratings.ts";
import { describeBackupKind } from "../../core/model/archive-text.ts";
import type { BackupTest, StoredBackup } from "../../core/model/database/backup.ts";
import { severityOf } from "../../core/model/diagnostic-json.ts";
import { hostOf } from "../../core/model/hosts.ts";
import { describeSize, describeSpan } from "../../core/model/primitives/describe.ts";
import type { ArchiveDestination, BackupPolicy, DataStore, Topology } from "../../core/model/topology.ts";
import { version } from "../../core/model/version.ts";
import { backupsOf, type LocationOptions, onlyBackupsOf, splitPath } from "../backup-locations.ts";
import { backUpNow } from "../backup-now.ts";
import { agentCommand } from "../connect.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { absolutePath, secretsDir } from "../host-options.ts";
import { spanOption } from "../input/span.ts";
import { localRegions } from "../local-regions.ts";
import { columns } from "../output/columns.ts";
import { severityColours } from "../output/diagnostics.ts";
import { type Paint, paintFor } from "../output/paint.ts";
import { printJson } from "../output/print.ts";
import { archiveStatusOf, openLocally, printProgress } from "../restore/from-archive.ts";
import { verify } from "../restore/verify.ts";
import { chownTree, isRoot } from "../setup/host.ts";
import { withTimeLimit } from "../time-limit.ts";
import { topologyForCommand } from "../topology/effective-topology.ts";
import { defaultFile } from "../topology/topology-file.ts";

interface TakeOptions extends LocationOptions {
  readonly secretsDir: string;
  readonly keep?: number;
  readonly within: number;
  readonly json?: boolean;
}

interface TestOptions extends LocationOptions {
  readonly scratch?: string;
  readonly pgBin?: string;
  readonly pgUser?: string;
  readonly within: number;
  readonly json?: boolean;
}

interface ListOptions extends LocationOptions {
  readonly json?: boolean;
}

const secretsOfHost = "/etc/holdfast/secrets";

export function register(program: Command): void {
  const backup = program.command("backup").description("take, test, list and verify backups");
  withPlace(backup.command("take").description("copy a data store into a new backup directory"))
    .addOption(secretsDir("directory with the agents' passwords and certificates"))
    .option(
      "--keep <n>",
      "afterwards keep only the newest n backups, 1 to 9999, plus the last one that passed a test and the last one tested. Unreadable backups are kept. Default: keep all",
      parseKeep,
    )
    .addOption(timeLimit())
    .option("--json", "print the backup as JSON")
    .action(runBackup);
  agentCommand(backup, "now")
    .description("have the agents take a base backup into the archive now")
    .option("--data-store <name>", "data store; default: each one with an archive")
    .option("--to <place>", "archive destination; default: all")
    .option("--full", "take a full backup, even if the archive allows an incremental one")
    .addOption(timeLimit())
    .action(backUpNow);
  withPlace(
    backup
      .command("test")
      .description("restore a backup into a scratch directory and check that it is complete"),
  )
    .argument(
      "[backup]",
      "name or directory of the backup, or latest (default). A directory needs no topology",
      "latest",
    )
    .option(
      "--scratch <dir>",
      "directory for the restored data during the test; default: beside the backups. It needs free space for all data, and the user that runs PostgreSQL must have access",
    )
    .option(
      "--pg-bin <dir>",
      "directory of PostgreSQL's programs, of the backup's major version; default: the same as an agent uses",
      absolutePath,
    )
    .option(
      "--pg-user <name>",
      "user to run PostgreSQL as, if the command runs as root; default: postgres, else nobody",
    )
    .addOption(timeLimit())
    .option("--json", "print the result as JSON")
    .action(test);
  withPlace(
    backup
      .command("list")
      .description("list the backups in the backup directory and in each archive destination"),
  )
    .option("--json", "print all details as JSON, with readiness")
    .action(list);
  withStore(
    backup
      .command("verify")
      .description("read every object of the archive, and report what is missing or altered"),
  )
    .option("--from <place>", "archive destination; default: each one that this host reaches")
    .addOption(timeLimit())
    .action(verifyArchives);
}

/** A backup that takes longer than a night needs another tool. */
const timeLimit = () => spanOption("--within <span>", "time limit, such as 2h", "12h");

function withStore(command: Command): Command {
  return command
    .addOption(new Option("--topology <file>", "topology file").env("HOLDFAST_TOPOLOGY").default(defaultFile))
    .option("--data-store <name>", "data store; may be omitted if there is only one");
}

function withPlace(command: Command): Command {
  return withStore(command).option(
    "--folder <dir>",
    "directory of the backups, with a subdirectory for each data store; default: DataStore.backups.folder of the topology",
  );
}

async function runBackup(options: TakeOptions): Promise<void> {
  const { topology, store, folder, policy } = onlyBackupsOf(options);
  await withTimeLimit(
    options.within,
    `the backup of ${store.name}`,
    "HOLDFAST_BACKUP_NOT_TAKEN",
    async (signal) => {
      if (policy && options.folder === undefined && !(await keepsBackups(topology, policy)))
        printProgress(
          `the topology expects this backup on the host of ${hostOf(policy)}: a backup on this host does not satisfy the policy`,
        );
      const taken = await takeBackup(
        {
          folder,
          topology: topology.name,
          store,
          region: policy?.region ?? "",
          password: readReplicatorPassword(options.secretsDir),
          tls: await backupTls(topology.name, store, policy ? hostOf(policy) : undefined, options.secretsDir),
          clock: systemClock,
          by: version,
          reportProgress: printProgress,
        },
        signal,
      );
      const removed = options.keep === undefined ? [] : await pruneBackups(folder, options.keep);
      await note(folder, { kind: "backup-taken", ...taken.record, name: taken.name, unlisted: undefined });
      for (const name of removed) await note(folder, { kind: "backup-removed", name });
      if (options.json) return printJson({ ...taken, removed });
      const { record } = taken;
      if (!record) return;
      process.stdout.write(
        `${taken.name}: ${describeSize(record.bytes)} of ${store.name} from ${record.member} (${record.role}, epoch ${record.epoch}) in ${describeSpan(record.tookMs)}, in ${taken.folder}\n${removed.map((name) => `${name} was removed\n`).join("")}next: holdfast backup test${options.folder === undefined ? "" : ` --folder ${options.folder}`}\n`,
      );
    },
  );
  giveToOwnerOf(options.secretsDir, folder);
}

/** Restores ownership after a backup by root, because the timer takes the next backup as the owner of the secrets. */
function giveToOwnerOf(owned: string, directory: string): void {
  const owner = statSync(owned, { throwIfNoEntry: false });
  if (owner !== undefined && isRoot()) chownTree(directory, owner);
}

async function test(wanted: string, options: TestOptions): Promise<void> {
  const path = splitPath(wanted);
  const { folder, name, store } = path
    ? { ...path, store: undefined }
    : { ...onlyBackupsOf(options), name: wanted };
  await withTimeLimit(options.within, `the test of ${name}`, "HOLDFAST_BACKUP_UNTESTED", async (signal) => {
    const backup = await findBackup(folder, name);
    const result = await testBackup(
      {
        backup,
        store,
        scratch: options.scratch === undefined ? folder : resolve(options.scratch),
        binDir: options.pgBin,
        runAs: options.pgUser,
        clock: systemClock,
        by: version,
        reportProgress: printProgress,
      },
      signal,
    );
    await note(folder, { kind: "backup-tested", ...result, rowsOf: undefined });
    // Change only what this command wrote: the directory may contain unrelated files.
    for (const path of [backup.folder, `${folder}/journal.jsonl`]) giveToOwnerOf(folder, path);
    if (options.json) printJson(result);
    else process.stdout.write(`${describeTest(backup, result, paintFor(process.stdout))}\n`);
    if (result.outcome === "failed") exitWith(exit.damaged);
  });
}

async function list(options: ListOptions): Promise<void> {
  const { topology } = topologyForCommand(options.topology);
  const archived = options.folder === undefined ? archivedIn(topology, options.dataStore) : [];
  const places = backupsOf(options, topology, archived.length > 0);
  const now = Date.now();
  const all = await Promise.all(
    places.map(async ({ store, folder, policy }) => {
      const backups = await listBackups(folder);
      const isHere = policy === null || existsSync(folder) || (await keepsBackups(topology, policy));
      const readiness = isHere ? policy && rateBackups(policy, backups, now) : keptElsewhere(policy);
      return { dataStore: store.name, folder, readiness, backups };
    }),
  );
  const archives = await Promise.all(
    archived.flatMap((store) =>
      (store.archive?.places ?? []).map((place) => listArchive(topology, store, place, options)),
    ),
  );
  const paint = paintFor(process.stdout);
  const tables = [
    ...all.map(({ dataStore, folder, readiness, backups }) =>
      table(`${dataStore} in ${folder}`, backups, readiness, now, paint),
    ),
    ...archives.map(({ dataStore, place, backups, branches, problem }) => {
      const rows = backups.map(({ name, takenAt, endedAt, bytes, member, isMonthly, flaw, ...kind }) => [
        name,
        ageOf(takenAt, now),
        describeSize(bytes),
        [
          member,
          describeBackupKind(kind),
          flaw && paint("red", `not used: ${flaw}`),
          isMonthly && `monthly: restore with --to ${new Date(endedAt).toISOString()}`,
        ]
          .filter(Boolean)
          .join("; "),
      ]);
      const choices = branches.length > 1 ? branches.map(({ text }) => `\n  ${text}`).join("") : "";
      return `${paint("bold", `${dataStore} in the archive ${place}`)}\n${problem ? `  not read: ${problem}` : indented(rows)}${choices}`;
    }),
  ];
  if (options.json) printJson({ dataStores: all, archives });
  else process.stdout.write(`${tables.join("\n")}\n`);
  // Where a backup directory exists, it alone decides the exit code, as scripts expect.
  if (all.length === 0 && archives.every(({ backups }) => backups.length === 0))
    exitWith(exit.objectivesNotMet);
  if (all.some(({ readiness }) => readiness?.fit === "problem")) exitWith(exit.objectivesNotMet);
}

async function verifyArchives(
  options: LocationOptions & { readonly from?: string; readonly within: number },
): Promise<void> {
  const { topology } = topologyForCommand(options.topology);
  const { dataStore, from, within } = options;
  const stores = archivedIn(topology, dataStore).filter(({ archive }) =>
    archive?.places.some(({ name }) => name === (from ?? name)),
  );
  if (stores.length === 0)
    return reportError(
      `${dataStore ?? "the topology"} has no archive${from ? ` destination ${from}` : ""}; see spec.archive, or test a backup directory with "holdfast backup test"`,
      exit.invalid,
    );
  await withTimeLimit(within, "reading the archive", "HOLDFAST_ARCHIVE_PLACE", async (signal) => {
    for (const store of stores)
      await verify(topology, store, { ...options, secretsDir: secretsOfHost }, signal);
  });
}

function archivedIn({ dataStores }: Topology, named: string | undefined): readonly DataStore[] {
  return dataStores.filter(({ name, archive }) => archive && name === (named ?? name));
}

/** A destination that does not respond must not keep the others from being listed. */
const listWithinMs = 30_000;

async function listArchive(
  topology: Topology,
  store: DataStore,
  place: ArchiveDestination,
  options: ListOptions,
) {
  const about = { dataStore: store.name, place: place.name };
  try {
    const [objects, signal] = [openLocally(place, store, options), AbortSignal.timeout(listWithinMs)];
    const status = await archiveStatusOf(topology, store, place, secretsOfHost);
    const history = await readHistory(objects, signal, status?.branch);
    const monthly = await listMonthly(objects, signal);
    return {
      ...about,
      backups: history.backups.map((stored) => {
        const { files: _files, pieceBytes: _size, ...backup } = stored;
        const flaw = flawOf(history, stored);
        return { ...backup, ...(monthly.has(backup.name) && { isMonthly: true }), ...(flaw && { flaw }) };
      }),
      branches: branchesToList(history).map((branch) => ({
        id: branch.id,
        parent: branch.record.parent,
        isLatest: branch === history.latest && history.rivals.length === 0,
        text: describeBranch(history, branch),
      })),
      problem: "",
    };
  } catch (error) {
    return { ...about, backups: [], branches: [], problem: (error as Error).message };
  }
}

async function keepsBackups(topology: Topology, policy: BackupPolicy): Promise<boolean> {
  return (await localRegions(topology, secretsOfHost))?.has(hostOf(policy)) ?? true;
}

/** This host cannot list backups that another host stores. */
function keptElsewhere(policy: BackupPolicy): Verdict {
  const fits = `the host of ${hostOf(policy)}, which stores the backups`;
  return {
    fit: "warning",
    fits,
    advice: `run this command on the host of ${hostOf(policy)}, which stores the backups`,
  };
}

/** Appends one line to the journal beside the backups, which outlives the backups themselves. */
async function note(directory: string, line: object): Promise<void> {
  const journal = new FileJournal({ path: `${directory}/journal.jsonl` });
  await journal.append(JSON.stringify({ at: new Date().toISOString(), ...line }));
  await journal.close();
  if (journal.dropped > 0)
    printProgress(`cannot write the journal ${directory}/journal.jsonl: ${journal.problem}`);
}

function describeTest(backup: StoredBackup, result: BackupTest, paint: Paint): string {
  const took = describeSpan(result.tookMs);
  if (result.outcome === "failed")
    return [
      paint("red", paint("bold", `${backup.name} FAILED its restore test after ${took}`)),
      ...result.damages.map(
        ({ file, because }) => `  ${file === "" ? "" : `${paint("bold", file)}: `}${because}`,
      ),
      "do not rely on this backup: take another one and test it. Check the disk it is on, and keep the damaged backup until you know the cause",
    ].join("\n");
  const pages =
    result.pagesChecked === null ? "no data checksums to check" : `${result.pagesChecked} pages checked`;
  return [
    paint("green", paint("bold", `${backup.name} passed its restore test in ${took}`)),
    `  restored and accepting connections after ${describeSpan(result.restoreMs ?? 0)} (${describeSize(result.bytes)}, PostgreSQL ${result.postgres})`,
    `  ${result.tables} tables with ${result.rows} rows read, ${pages}`,
    `  last commit in its WAL: ${result.lastCommitAt ?? "none during the backup"}`,
  ].join("\n");
}

const ageOf = (at: number, now: number) => describeSpan(Math.max(0, now - at));

function indented(rows: readonly (readonly string[])[]): string {
  const head = ["backup", "age", "size", "from", "last test"].slice(0, rows[0]?.length);
  return (rows.length === 0 ? "none" : columns([head, ...rows]).trimEnd()).replaceAll(/^/gm, "  ");
}

function table(
  title: string,
  backups: readonly StoredBackup[],
  readiness: Verdict | null,
  now: number,
  paint: Paint,
): string {
  const rows = backups.map(({ name, record, test }) => [
    name,
    record ? ageOf(record.takenAt, now) : "",
    record ? describeSize(record.bytes) : "",
    record ? `${record.member} (${record.role})` : "backup.json cannot be read",
    !test
      ? "never tested"
      : `${test.outcome} ${ageOf(test.testedAt, now)} ago${test.damages[0] ? `: ${test.damages[0].file || "PostgreSQL"}` : ""}`,
  ]);
  return [
    paint("bold", title),
    indented(rows),
    ...(readiness
      ? [
          `  ${paint(severityColours[severityOf[readiness.fit]], readiness.fit)}: ${readiness.advice || `the backups meet the policy: ${readiness.fits}`}`,
        ]
      : [
          "  the topology has no backup policy (spec.backups), so Holdfast gives no warning when backups are too old",
        ]),
  ].join("\n");
}

function parseKeep(text: string): number {
  if (/^[1-9]\d{0,3}$/.test(text)) return Number(text);
  throw new InvalidArgumentError("must be a number from 1 to 9999");
}
