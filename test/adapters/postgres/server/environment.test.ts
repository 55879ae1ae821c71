/** Tests which environment variables PostgreSQL's programs inherit from the agent. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Binaries } from "../../../../src/adapters/postgres/server/process/binaries.ts";
import { cleanEnvironment } from "../../../../src/adapters/postgres/server/process/postmaster.ts";

test("PostgreSQL inherits the agent's library path, but no secret", () => {
  Object.assign(process.env, { LD_LIBRARY_PATH: "/opt/postgres/lib", PGPASSWORD: "secret" });
  const { LD_LIBRARY_PATH, PGPASSWORD } = cleanEnvironment({ binDir: "/opt/postgres/bin" } as Binaries);
  assert.deepEqual([LD_LIBRARY_PATH, PGPASSWORD], ["/opt/postgres/lib", undefined]);
});
