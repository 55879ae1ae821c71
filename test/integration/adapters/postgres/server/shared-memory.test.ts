/** What a killed server leaves in /dev/shm. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { test } from "node:test";
import { findTree, killTree } from "../../../../../src/adapters/postgres/server/process/process-tree.ts";
import { dropSharedMemory } from "../../../../../src/adapters/postgres/server/process/shared-memory.ts";
import { textIn } from "../../../../../src/host/files/best-effort.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

for (const { binDir, name } of await installations())
  test(`${name}: its files in /dev/shm are removed once it is killed, and not while it runs`, async () => {
    await using lab = await Lab.make(binDir, ["pg-a"]);
    const database = await lab.open("pg-a", { settings: { dynamic_shared_memory_type: "posix" } });
    ok(await database.initialize({ epoch: 1 }, within(60_000)));
    const paths = lab.treePlace("pg-a");
    const maps = findTree(paths).map(({ pid }) => textIn(`/proc/${pid}/maps`));
    const files = [...new Set(maps.join("").match(/\/dev\/shm\/PostgreSQL\.\d+$/gm))];
    assert.ok(2 <= files.length, "the control file and the statistics");

    await dropSharedMemory(paths.dataDir);
    await killTree(paths, within(5000));
    assert.deepEqual(files.filter(existsSync), files);
    await dropSharedMemory(paths.dataDir);
    assert.deepEqual(files.filter(existsSync), []);
  });
