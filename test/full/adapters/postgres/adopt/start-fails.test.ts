/** A cluster that fails to start again with its original configuration. */
import assert from "node:assert/strict";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import {
  findFormerCluster,
  startFormer,
} from "../../../../../src/adapters/postgres/adopt/original-service.ts";
import { treePathsOf } from "../../../../../src/adapters/postgres/server/process/postmaster.ts";
import { killTree } from "../../../../../src/adapters/postgres/server/process/process-tree.ts";
import { OldCluster } from "../../../../adapters/postgres/old-cluster.ts";
import { within } from "../../../../contract/database.ts";

test("if the original cluster fails to restart, the error quotes PostgreSQL's message", {
  timeout: 60_000,
}, async () => {
  await using old = await OldCluster.make();
  const former = await findFormerCluster(old.dataDir, old.account.name);
  await killTree(treePathsOf(old.dataDir), within(5000));
  appendFileSync(join(old.dataDir, "postgresql.auto.conf"), "shared_preload_libraries = 'no_such_library'\n");
  await assert.rejects(startFormer(former, old.account), {
    code: "HOLDFAST_PG_START",
    message: /did not start as before .* could not access file "no_such_library"/,
  });
});
