/**
 * Hands a recovery the WAL that it asks for, some segments ahead.
 *
 * PostgreSQL takes each failure of its restore_command for the end of the WAL, and opens the data there as if it were complete. So the
 * command says so only of files that are not part of the plan, and otherwise waits. If the feed has failed, or has been dead for a minute,
 * the command exits with 255, which stops the recovery.
 */
import { existsSync } from "node:fs";
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import type { Objects } from "../../../ports/objects.ts";
import type { WalEdit } from "../backup/wal-tablespaces.ts";
import type { OsUser } from "../server/os-user.ts";
import { makePrivateDirectory, writeUnsynced } from "../server/storage/durable-file.ts";
import { ConfinedWal } from "./confined-wal.ts";
import type { RestorePlan } from "./plan-restore.ts";
import type { Segment } from "./segments.ts";

const aheadBytes = 256 * 2 ** 20;
const atATime = 4;
const lookEveryMs = 20;

/** `$1`: the file that is asked for; `$2`: where it goes. A file that was taken lies in the data from then on. */
const script = (last: string) => `#!/bin/sh
folder=\${0%/*}
case $1 in
  *.history) [ -e "$folder/$1" ] || exit 1; cp "$folder/$1" "$2" || exit 255; exit ;;
esac
segment=\${1#????????}
[ "x$segment" \\> "x${last}" ] && exit 1
echo "$1" > "$folder/wanted" || exit 255
left=3000
while [ ! -e "$folder/$1" ]; do
  [ -e "$folder/$1.taken" ] && exit 1
  [ -e "$folder/failed" ] && exit 255
  [ -e "$folder/alive" ] && rm -f "$folder/alive" && left=3000
  left=$((left - 1))
  [ $left -gt 0 ] || exit 255
  sleep 0.02
done
true > "$folder/$1.taken" && mv "$folder/$1" "$2" || exit 255
`;

export class WalFeed {
  readonly folder: string;
  /** Where the WAL that was handed over differs from the archive's. */
  edits: readonly WalEdit[] = [];
  readonly #account: OsUser;

  constructor(folder: string, account: OsUser) {
    this.folder = folder;
    this.#account = account;
  }

  /** PostgreSQL's `restore_command`. */
  get command(): string {
    // The shell reads the path, after PostgreSQL has replaced its own placeholders.
    const path = join(this.folder, "fetch")
      .replace(/["$`\\]/g, "\\$&")
      .replaceAll("%", "%%");
    return `exec /bin/sh "${path}" "%f" "%p"`;
  }

  async prepare({ segments, histories }: Pick<RestorePlan, "segments" | "histories">): Promise<void> {
    await rm(this.folder, { recursive: true, force: true });
    await makePrivateDirectory(this.folder, this.#account);
    const last = segments.at(-1)?.name.slice(8) ?? "";
    await this.#write("fetch", script(last));
    for (const [name, text] of histories) await this.#write(name, text);
  }

  /**
   * Goes on until the signal aborts. It follows what the recovery asks for: that reads its first checkpoint before anything else, which may
   * lie gigabytes after the position at which it then begins.
   */
  async run(
    place: Objects,
    { segments, segmentBytes }: RestorePlan,
    onProgress: (doneBytes: number) => void,
    signal: AbortSignal,
  ): Promise<void> {
    const ahead = Math.max(atATime, Math.ceil(aheadBytes / segmentBytes));
    const indexes = new Map(segments.map(({ name }, index) => [name, index]));
    const begun = new Set<Segment>();
    const wal = new ConfinedWal(place, segments, segmentBytes);
    this.edits = wal.edits;
    let wanted = 0;
    const over = new AbortController();
    const both = AbortSignal.any([signal, over.signal]);
    const follow = async () => {
      for (; ; await pause(lookEveryMs, undefined, { signal: both })) {
        // A request to the destination has its own, much longer deadline.
        if (!existsSync(join(this.folder, "alive"))) await this.#write("alive", "");
        const name = await readFile(join(this.folder, "wanted"), "utf8").catch(() => "");
        wanted = indexes.get(name.trim()) ?? wanted;
        if (existsSync(join(this.folder, `${segments[wanted - 1]?.name}.taken`)))
          onProgress(wanted * segmentBytes);
      }
    };
    const work = async () => {
      for (;;) {
        both.throwIfAborted();
        const segment = segments.slice(wanted, wanted + ahead).find((one) => !begun.has(one));
        if (segment === undefined) await pause(lookEveryMs, undefined, { signal: both });
        else {
          begun.add(segment);
          await this.#write(segment.name, await wal.read(indexes.get(segment.name) as number, both));
        }
      }
    };
    const all = [follow(), ...Array.from({ length: atATime }, work)];
    try {
      await Promise.all(all);
    } catch (error) {
      if (!signal.aborted) await this.#write("failed", "");
      throw error;
    } finally {
      over.abort();
      await Promise.allSettled(all);
    }
  }

  #write(name: string, content: string | Buffer): Promise<void> {
    return writeUnsynced(join(this.folder, name), content, this.#account);
  }
}
