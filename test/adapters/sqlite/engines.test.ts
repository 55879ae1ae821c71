/** Node's built-in SQLite and libsql share one file concurrently, and report the same errors. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import type { EngineName } from "../../../src/adapters/sqlite/protocol.ts";
import { openSqliteStore } from "../../../src/adapters/sqlite/sqlite.ts";
import { startClient } from "../../contract/store-place.ts";
import { newSqlitePlace } from "./place.ts";

const engines: readonly EngineName[] = ["node", "libsql"];
const deadline = () => AbortSignal.timeout(5000);

test("processes with either engine share a store, and no write is lost or done twice", async () => {
  const place = await newSqlitePlace();
  const clients = [...engines, ...engines].map((engine, index) =>
    startClient(
      { ...place, spec: { path: place.path, topology: "test", engine } },
      { kind: "count", key: "counter", name: `${engine}-${index}`, times: 60 },
    ),
  );
  assert.deepEqual(await Promise.all(clients.map(({ exit }) => exit)), [0, 0, 0, 0]);
  const store = await place.open();
  const { total } = JSON.parse((await store.get("counter", deadline()))?.value ?? "{}") as { total: number };
  assert.equal(total, 240);
  await store.close();
  await place.remove();
});

test("both engines return the same error codes for an unusable file", async () => {
  const place = await newSqlitePlace();
  const garbage = join(dirname(place.path), "garbage.db");
  writeFileSync(garbage, "no database ".repeat(1000));
  const reported = await Promise.all(
    engines.map((engine) =>
      Promise.all(
        [garbage, join(dirname(place.path), "nowhere", "control.db"), dirname(place.path)].map((path) =>
          openSqliteStore({ path, topology: "test", engine }).then(
            () => "opened",
            (error: { code: string }) => error.code,
          ),
        ),
      ),
    ),
  );
  const [own, other] = reported;
  assert.deepEqual(own, [
    "HOLDFAST_STORE_CORRUPT",
    "HOLDFAST_STORE_UNREACHABLE",
    "HOLDFAST_STORE_UNREACHABLE",
  ]);
  assert.deepEqual(other, own);
  await place.remove();
});
