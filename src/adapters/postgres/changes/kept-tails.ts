/** Reports the diverged WAL and old data directories that this member has set aside, until an operator removes them. */

import { existsSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { DivergedWrites } from "../../../core/model/database/loss.ts";
import type { Remark } from "../../../core/model/remark.ts";
import type { LostTransaction } from "../../../ports/database.ts";
import { Beside } from "../beside.ts";
import { asideName, keptVersionPrefix } from "../server/storage/occupied.ts";

const everyMs = 10_000;
/** More would fill the agent's record. The oldest are shown once newer ones are gone. */
const shownMax = 5;

export class KeptTails {
  readonly #folder: string;
  readonly #near: string;
  readonly #beside = new Beside();
  /** The parsed transaction list of each directory; null if there is nothing to report. */
  readonly #known = new Map<string, DivergedWrites | null>();
  found: readonly DivergedWrites[] = [];
  /** A message about data directories that were set aside because PostgreSQL could not start; empty if none is left. */
  former = "";
  /** The diagnostic for data that a restore has set aside; null if there is none. */
  beforeRestore: Remark | null = null;
  otherVersion: Remark | null = null;

  /** Old data stays on its own filesystem, so `dataDir` is searched too. */
  constructor(folder: string, dataDir: string) {
    this.#folder = folder;
    this.#near = join(dataDir, asideName);
  }

  /** Called when something was set aside. */
  lookSoon(): void {
    this.#beside.waitFor(0);
  }

  /** Rescans in the background. */
  look(): void {
    this.#beside.run(everyMs, () => this.lookNow());
  }

  async lookNow(): Promise<void> {
    const names = (await readdir(this.#folder).catch(() => [])).sort().reverse();
    for (const name of names) {
      if (this.#known.has(name)) continue;
      const tail = await readTail(join(this.#folder, name), name);
      if (tail !== undefined) this.#known.set(name, tail);
    }
    this.found = names.flatMap((name) => this.#known.get(name) ?? []).slice(0, shownMax);
    const near = (await readdir(this.#near).catch(() => [])).map((name) => join(this.#near, name));
    const before = await findKept(this.#folder, this.#near);
    this.beforeRestore = before.length === 0 ? null : await keptRemark(before);
    const versions = near.filter((path) => path.includes(keptVersionPrefix));
    const text = `its data of another PostgreSQL version is kept in ${versions.join(" and ")}: "holdfast upgrade postgres STORE --drop-old" frees the space`;
    this.otherVersion = versions.length === 0 ? null : { key: "other-version", urgency: null, text };
    const kept = [...names.map((name) => join(this.#folder, name)), ...near].filter(
      (path) => ![...before, ...versions].includes(path) && existsSync(join(path, "PG_VERSION")),
    );
    this.former =
      kept.length === 0
        ? ""
        : `its former data, with which PostgreSQL did not start, is kept in ${kept.join(" and ")}: remove it once it is no longer needed, because it takes as much space as the copy`;
  }
}

/** The marker file in a data directory that a restore has set aside. */
export const keptFile = "holdfast.before-restore.json";

/** Lists the data directories that restores have set aside, oldest first. `near` holds them if the data has its own filesystem. */
export async function findKept(folder: string, near: string): Promise<readonly string[]> {
  const all: string[] = [];
  for (const parent of [folder, near])
    for (const name of await readdir(parent).catch(() => [])) all.push(join(parent, name));
  const time = (path: string) => path.replace(/^.*[/.]/, "");
  return all.filter((path) => existsSync(join(path, keptFile))).sort((a, b) => (time(a) < time(b) ? -1 : 1));
}

async function keptRemark(folders: readonly string[]): Promise<Remark> {
  const isUndone = await readFile(join(folders.at(-1) ?? "", keptFile), "utf8")
    .then((text) => JSON.parse(text).isUndone === true)
    .catch(() => false);
  const [what, back] = isUndone
    ? ['the data that "restore --back" replaced', "once more would bring that data back"]
    : ["its data from before a restore", "undoes the last restore only"];
  return {
    key: "before-restore",
    urgency: null,
    text: `${what} is kept in ${folders.at(-1)}${folders.length > 1 ? `, older data in ${folders.slice(0, -1).join(" and ")}` : ""}; delete what you no longer need, because each folder is as large as the data; "holdfast restore --back --reason REASON" ${back}, and needs the member that carried it out to be primary`,
  };
}

/**
 * Returns null if the list has no user transaction, or comes from an older version that recorded too little. Returns
 * undefined if the list, which is written last, does not exist yet.
 */
async function readTail(folder: string, id: string): Promise<DivergedWrites | null | undefined> {
  const text = await readFile(join(folder, "transactions.json"), "utf8").catch(() => undefined);
  if (text === undefined) return undefined;
  const { transactions = [], tables, rows = [], epoch, early } = JSON.parse(text);
  const times = (transactions as readonly LostTransaction[])
    .flatMap(({ committedAt, isOwn }) => (isOwn ? [] : committedAt))
    .sort();
  if (times.length === 0 || epoch === undefined) return null;
  const [from = "", to = from] = [times[0], times.at(-1)];
  return {
    ...{ id, epoch, transactions: times.length, from, to, tables, folder },
    ...(rows.length > 0 && { rows }),
    ...(early && { early: true }),
  };
}
