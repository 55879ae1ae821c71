/** Reports the diverged WAL and old data directories that this member has set aside, until an operator removes them. */

import { existsSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { DivergedWrites } from "../../../core/model/database/loss.ts";
import type { MemberDiagnostic } from "../../../core/model/member-diagnostic.ts";
import type { LostTransaction } from "../../../ports/database.ts";
import { BackgroundTask } from "../background-task.ts";
import { retainedDirectoryName, retainedVersionPrefix } from "../server/storage/directory-checks.ts";
import { manifestName } from "./divergence.ts";

const everyMs = 10_000;
/** The limit on reported divergences, which bounds the agent's status record. Older ones appear once newer ones are removed. */
const shownMax = 5;

export class RetainedData {
  readonly #directory: string;
  readonly #dataDiskDirectory: string;
  readonly #task = new BackgroundTask();
  /** The parsed transaction list of each directory; null if there is nothing to report. */
  readonly #writesByDirectory = new Map<string, DivergedWrites | null>();
  divergedWrites: readonly DivergedWrites[] = [];
  /** A message about data directories that a rejoin has set aside; empty if none is left. */
  unreadableDataMessage = "";
  /** The diagnostic for data that a restore has set aside; null if there is none. */
  restoreDiagnostic: MemberDiagnostic | null = null;
  /** The diagnostic for data that a major upgrade has set aside; null if there is none. */
  upgradeDiagnostic: MemberDiagnostic | null = null;

  /** Old data stays on its own filesystem, so `dataDir` is searched too. */
  constructor(directory: string, dataDir: string) {
    this.#directory = directory;
    this.#dataDiskDirectory = join(dataDir, retainedDirectoryName);
  }

  /** Called when something was set aside. */
  refreshSoon(): void {
    this.#task.scheduleIn(0);
  }

  /** Rescans in the background. */
  refresh(): void {
    this.#task.run(everyMs, () => this.scan());
  }

  async scan(): Promise<void> {
    const names = (await readdir(this.#directory).catch(() => [])).sort().reverse();
    for (const name of names) {
      if (this.#writesByDirectory.has(name)) continue;
      const writes = await readDivergedWrites(join(this.#directory, name), name);
      if (writes !== undefined) this.#writesByDirectory.set(name, writes);
    }
    this.divergedWrites = names.flatMap((name) => this.#writesByDirectory.get(name) ?? []).slice(0, shownMax);
    const onDataDisk = (await readdir(this.#dataDiskDirectory).catch(() => [])).map((name) =>
      join(this.#dataDiskDirectory, name),
    );
    const preRestore = await findPreRestoreData(this.#directory, this.#dataDiskDirectory);
    this.restoreDiagnostic = preRestore.length === 0 ? null : await preRestoreDiagnostic(preRestore);
    const versions = onDataDisk.filter((path) => path.includes(retainedVersionPrefix));
    const text = `its data of another PostgreSQL version is kept in ${versions.join(" and ")}: "holdfast upgrade postgres STORE --drop-old" frees the space`;
    this.upgradeDiagnostic = versions.length === 0 ? null : { key: "other-version", urgency: null, text };
    const unreadable = [...names.map((name) => join(this.#directory, name)), ...onDataDisk].filter(
      (path) => ![...preRestore, ...versions].includes(path) && existsSync(join(path, "PG_VERSION")),
    );
    this.unreadableDataMessage =
      unreadable.length === 0
        ? ""
        : `its former data, which may have writes that the primary lacks, is kept in ${unreadable.join(" and ")}: remove it once it is no longer needed, because it is a full data directory`;
  }
}

/** The marker file in a data directory that a restore has set aside. */
export const beforeRestoreMarker = "holdfast.before-restore.json";

/** Lists the data directories that restores have set aside, oldest first. `onDataDisk` holds them if the data has its own filesystem. */
export async function findPreRestoreData(directory: string, onDataDisk: string): Promise<readonly string[]> {
  const all: string[] = [];
  for (const parent of [directory, onDataDisk])
    for (const name of await readdir(parent).catch(() => [])) all.push(join(parent, name));
  const time = (path: string) => path.replace(/^.*[/.]/, "");
  return all
    .filter((path) => existsSync(join(path, beforeRestoreMarker)))
    .sort((a, b) => (time(a) < time(b) ? -1 : 1));
}

async function preRestoreDiagnostic(directories: readonly string[]): Promise<MemberDiagnostic> {
  const isUndone = await readFile(join(directories.at(-1) ?? "", beforeRestoreMarker), "utf8")
    .then((text) => JSON.parse(text).isUndone === true)
    .catch(() => false);
  const [subject, undoEffect] = isUndone
    ? ['the data that "restore --back" replaced', "again would restore that data"]
    : ["its data from before a restore", "undoes the last restore only"];
  return {
    key: "before-restore",
    urgency: null,
    text: `${subject} is kept in ${directories.at(-1)}${directories.length > 1 ? `, older data in ${directories.slice(0, -1).join(" and ")}` : ""}; delete what you no longer need, because each directory is as large as the data; "holdfast restore --back --reason REASON" ${undoEffect}, and needs the member that carried it out to be primary`,
  };
}

/**
 * Returns null if the list has no user transaction, or comes from an older version that recorded too little. Returns
 * undefined if the list, which is written last, does not exist yet.
 */
async function readDivergedWrites(directory: string, id: string): Promise<DivergedWrites | null | undefined> {
  const text = await readFile(join(directory, manifestName), "utf8").catch(() => undefined);
  if (text === undefined) return undefined;
  const { transactions = [], tables, rows = [], epoch, early: hasAsyncCommits } = JSON.parse(text);
  const times = (transactions as readonly LostTransaction[])
    .flatMap(({ committedAt, isOwn: isInternal }) => (isInternal ? [] : committedAt))
    .sort();
  if (times.length === 0 || epoch === undefined) return null;
  const [from = "", to = from] = [times[0], times.at(-1)];
  return {
    id,
    epoch,
    transactions: times.length,
    from,
    to,
    tables,
    folder: directory,
    ...(rows.length > 0 && { rows }),
    ...(hasAsyncCommits && { early: true }),
  };
}
