/** The control store of an agent that starts during an outage. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { openSqliteStore } from "../../../src/adapters/sqlite/sqlite.ts";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { StoreError } from "../../../src/ports/store.ts";
import { deferStore } from "../../../src/runtime/deferred-store.ts";
import { folder } from "../../edge/parts/edges.ts";

test("calls fail while the store is down, and those that wait continue when it opens", async () => {
  using state = folder();
  let isUp = false;
  const open = async () => {
    if (!isUp) throw new StoreError("HOLDFAST_STORE_UNREACHABLE", true, "down");
    return openSqliteStore({ path: join(state.path, "store.db"), topology: "shop" });
  };
  const store = deferStore(open, systemClock, assert.ifError);
  await assert.rejects(store.get("key", AbortSignal.timeout(1)), { code: "HOLDFAST_STORE_UNREACHABLE" });
  assert.equal((await store.compareAndSwap("key", 0, "1", AbortSignal.timeout(1))).kind, "unknown");
  const signal = AbortSignal.timeout(60_000);
  const write = store.compareAndSwap("key", 0, "2", signal);
  isUp = true;
  for await (const { kind } of store.watch("", 0, signal)) if (kind === "snapshot") break;
  assert.equal((await write).kind, "succeeded");
  assert.equal((await store.get("key", signal))?.value, "2");
  await store.close();
});

test("a store that must not be used is reported, and not tried again", async () => {
  const refusal = new StoreError("HOLDFAST_STORE_OTHER_SCHEMA", false, "too new");
  assert.equal(
    await new Promise((resolve) => deferStore(() => Promise.reject(refusal), systemClock, resolve)),
    refusal,
  );
});
