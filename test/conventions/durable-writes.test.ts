/** Files are written, copied and moved by `src/host/files/`, which makes the result survive a power cut. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

const source = join(import.meta.dirname, "../../src");
const unsynced =
  /import \{[^}]*\b(writeFile|appendFile|copyFile|cp|rename|link|symlink|createWriteStream)(Sync)?\b[^}]*\} from "node:fs|import (\* as )?\w+ from "node:fs|"(cp|mv)", \[/;

/** Why each of these files may use Node's functions itself. */
const exceptions = {
  "writes to /proc or a log": [
    "adapters/system/journal.ts",
    "adapters/system/singletons.ts",
    "agent/process/logs/log-export.ts",
    "fencer/log.ts",
    "fencer/main.ts",
    "host/priority.ts",
    "host/process-name.ts",
  ],
  "writes what is useless after a reboot": [
    "adapters/postgres/table-copy/dump-copy.ts",
    "cli/recovery/salvage.ts",
    "cli/setup/background.ts",
    "fencer/socket.ts",
    "host/bundles/code-caches.ts",
    "host/bundles/training.ts",
  ],
  "builds a directory or a link that is synced as a whole before it counts": [
    "adapters/postgres/major-upgrade/standby-files.ts",
    "adapters/postgres/server/process/binaries.ts",
    "cli/secrets-vault.ts",
  ],
  "syncs between steps of its own": [
    "adapters/objects/directory.ts",
    "adapters/postgres/changes/divergence.ts",
    "adapters/postgres/replication/unarchived-wal.ts",
    "adapters/postgres/wal-copy/diverged-wal.ts",
    "edge/table/table-store.ts",
  ],
};

test("only the listed files write, copy or move without src/host/files", () => {
  const found = globSync("**/*.ts", { cwd: source })
    .filter((file) => !/^(host\/files|lab)\//.test(file))
    .filter((file) => unsynced.test(readFileSync(join(source, file), "utf8")));
  assert.deepEqual(found.sort(), Object.values(exceptions).flat().sort());
});
