/** `holdfast restore`: point-in-time recovery of a data store from its archive. */

import { join, resolve } from "node:path";
import { type Command, InvalidArgumentError, Option } from "commander";
import { archivedStores } from "../../core/archive/archived-stores.ts";
import type { DataStore, Topology } from "../../core/model/topology.ts";
import { tokenFile } from "../connect.ts";
import { exit, fail, reportError } from "../exit.ts";
import { absolutePath, secretsDir } from "../host-options.ts";
import { parseMoment } from "../input/moment.ts";
import { spanOption } from "../input/span.ts";
import { withQueueOption } from "../operations.ts";
import { parseEpoch } from "../request.ts";
import { cancelInPlace, planInPlace, requestInPlace, restoreAsFirstPrimary } from "../restore/in-place.ts";
import { defaultDirectory, type Options } from "../restore/options.ts";
import { removeSideCopy, restoreSideCopy } from "../restore/side-copy.ts";
import { copyToPrimary } from "../restore/table.ts";
import { verify } from "../restore/verify.ts";
import { withTimeLimit } from "../time-limit.ts";
import { topologyForCommand } from "../topology/effective-topology.ts";
import { defaultFile } from "../topology/topology-file.ts";

const modeFlags = {
  beside: "--beside",
  inPlace: "--in-place",
  asFirst: "--as-first",
  back: "--back",
  cancel: "--cancel",
  table: "--table",
  schema: "--schema",
  database: "--database",
  end: "--end",
  verify: "--verify",
};
const risks = ["version-change", "suspect-backup"];
/** How far `--to` may be in the future, because the operator's clock may be ahead of this host's. */
const clockSkewMaxMs = 5 * 60_000;

export function register(program: Command): void {
  const command = program
    .command("restore")
    .description(
      "point-in-time recovery: restore a data store beside the live one and copy tables back, or restore it in place",
    )
    .argument("[data-store]", "data store; may be omitted if there is only one")
    .option("--to <moment>", "14:03, 2026-12-23 14:03:20, 10m ago, or latest", (text) => parseMoment(text))
    .option(
      "--branch <id>",
      'with --to: the branch of the archive, if several cover that time; "holdfast backup list" shows them',
    )
    .option("--plan", "only print what would be done, how long it takes, and what would be missing")
    .option("--beside", "start a restored copy beside the live data store; the default")
    .option(
      "--table <name>",
      "copy this table from the restored copy to the primary: NAME, SCHEMA.NAME or DATABASE.SCHEMA.NAME; may be repeated",
      (name: string, before?: readonly string[]) => [...(before ?? []), name],
    )
    .option(
      "--schema <name>",
      "copy this schema from the restored copy to the primary: NAME or DATABASE.NAME",
    )
    .option("--database <name>", "copy this database from the restored copy to the primary")
    .option(
      "--as <name>",
      "with one --table or --database: the name of the copy on the primary; default: the original name, with _restored appended if a table of that name exists",
    )
    .option(
      "--into <url>",
      "with --table, --schema or --database: the postgres:// URL of the primary; default: connect as the owner, through an edge",
    )
    .option("--end", "stop the restored copy and remove it")
    .option(
      "--as-first",
      "after the loss of every member: start the data store from the restored data, on the member of this host",
    )
    .option(
      "--in-place",
      "restore the data store itself to the target time, in all regions; with an account, a second user must confirm",
    )
    .option("--back", "undo the last restore in place: return to the data that it set aside")
    .option("--cancel", "stop the restore in place that is in progress, before it replaces the data")
    .option(
      "--if-epoch <n>",
      'with --in-place and --back: refuse if the epoch is no longer n, the one in "holdfast status"',
      parseEpoch,
    )
    .option("--reason <text>", "needed with --in-place and --back: reason, recorded with the request")
    .addOption(
      new Option(
        "--accept <risk>",
        "version-change: with --in-place, --back or --as-first, accept data of another major version of PostgreSQL. suspect-backup: if no other backup reaches the target, use one that may restore wrong rows. May be repeated",
      )
        .choices(risks)
        .argParser((risk, before: readonly string[] | undefined) => {
          if (!risks.includes(risk)) throw new InvalidArgumentError(`must be ${risks.join(" or ")}`);
          return [...(before ?? []), risk];
        }),
    )
    .option(
      "--verify",
      "read every archived object that a restore could need, and report what is missing or altered",
    )
    .option(
      "--include-deleted",
      "in a bucket with versioning or Object Lock: read the oldest version of each object, even if it was deleted or overwritten",
    )
    .option(
      "--from <destination>",
      "archive destination; default: the first that can serve the restore, or all of them with --verify",
    )
    .option(
      "--folder <dir>",
      "directory for the restored copy, which goes in a subdirectory with the data store's name",
      absolutePath,
      defaultDirectory,
    )
    .addOption(new Option("--topology <file>", "topology file").env("HOLDFAST_TOPOLOGY").default(defaultFile))
    .addOption(secretsDir("directory with the agents' passwords"))
    .addOption(tokenFile())
    .option(
      "--pg-bin <dir>",
      "directory of PostgreSQL's programs; default: the same as an agent uses",
      absolutePath,
    )
    .option(
      "--pg-user <name>",
      "user to run PostgreSQL as, if this runs as root; default: the same as an agent uses",
    )
    .addOption(spanOption("--within <span>", "time limit, such as 2h", "24h"));
  withQueueOption(command).action(run);
}

async function run(storeName: string | undefined, options: Options): Promise<void> {
  const [mode, conflictingMode] = Object.entries(modeFlags).filter(
    ([name]) => options[name as keyof typeof modeFlags] !== undefined,
  );
  if (mode && conflictingMode)
    return reportError(`${mode[1]} and ${conflictingMode[1]} cannot be combined`, exit.usage);
  const objectsToCopy = options.table?.join(", ") ?? options.schema ?? options.database;
  // These options would take effect despite --plan.
  if (options.plan && mode && (objectsToCopy !== undefined || options.end || options.back || options.cancel))
    return reportError(
      `--plan needs --to, and cannot be combined with ${mode[1]}: nothing was done`,
      exit.usage,
    );
  if (objectsToCopy === undefined && (options.as ?? options.into) !== undefined)
    return reportError("--as and --into need --table, --schema or --database: nothing was done", exit.usage);
  if ((options.queues || options.ifEpoch !== undefined) && !options.inPlace && !options.back)
    return reportError("--wait and --if-epoch need --in-place or --back: nothing was done", exit.usage);
  if (options.branch !== undefined && (options.to === undefined || options.back))
    return reportError("--branch needs --to: nothing was done", exit.usage);
  // The agents read the archive for a restore in place.
  if (options.includeDeleted && (options.inPlace || options.back))
    return reportError(
      "--include-deleted needs --beside, --as-first or --verify: nothing was done",
      exit.usage,
    );
  const { topology } = topologyForCommand(options.topology);
  const store = chooseStore(topology, storeName, options.from);
  if (store.shared && (options.inPlace || options.back))
    return reportError(
      `${store.shared.of} is active-active, so the other regions would send the later writes again: restore a copy with --to, and copy tables back with --table`,
      exit.invalid,
    );
  const destinations = store.archive?.places.map(({ name }) => name) ?? [];
  if (options.from !== undefined && !destinations.includes(options.from))
    return reportError(
      `there is no archive destination ${options.from}; the archive has ${destinations.join(", ")}`,
      exit.usage,
    );
  const directory = join(resolve(options.folder), store.name);
  if (options.cancel) return cancelInPlace(store, options);
  if (options.end) return removeSideCopy(directory);
  if (objectsToCopy !== undefined)
    return withTimeLimit(
      options.within,
      `the copy of ${objectsToCopy}`,
      "HOLDFAST_RESTORE_FAILED",
      (signal) => copyToPrimary(topology, store, directory, options, signal),
    );
  if (options.verify)
    return withTimeLimit(
      options.within,
      `reading the archive of ${store.name}`,
      "HOLDFAST_ARCHIVE_PLACE",
      (signal) => verify(topology, store, options, signal),
    );
  if (options.back) return requestInPlace(store, null, options);
  if (options.to === undefined)
    return reportError("specify the recovery target time, such as --to 14:03 or --to latest", exit.usage);
  if (options.to !== "latest" && Date.now() + clockSkewMaxMs < options.to)
    return reportError(
      `${new Date(options.to).toISOString()} is in the future: check date and time zone, or use --to latest`,
      exit.usage,
    );
  if (options.inPlace && options.to === "latest")
    return reportError("specify a recovery target time in the past, such as --to 14:03", exit.usage);
  const to = options.to === "latest" ? null : options.to;
  const restore = options.asFirst ? restoreAsFirstPrimary : options.inPlace ? planInPlace : restoreSideCopy;
  await withTimeLimit(options.within, `the restore of ${store.name}`, "HOLDFAST_RESTORE_FAILED", (signal) =>
    restore({ topology, store, to, options, signal }, directory),
  );
  // From here on, Ctrl-C stops only this command, and the restore continues.
  if (options.inPlace && !options.plan && !process.exitCode) await requestInPlace(store, to, options);
}

function chooseStore({ dataStores }: Topology, storeName: string | undefined, from?: string): DataStore {
  const archived = dataStores.filter(({ archive }) => archive !== undefined);
  const matches = archivedStores(dataStores, storeName, from);
  const [only] = matches;
  if (only && matches.length === 1) return only;
  const names = archived.map(({ name }) => name).join(", ");
  if (names === "")
    fail(
      "no data store of the topology has an archive: add spec.archive to it, and wait for its first base backup",
      exit.invalid,
    );
  fail(`choose a data store with an archive: ${names}`, matches.length > 1 ? exit.usage : exit.invalid);
}
