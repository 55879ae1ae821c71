/** Detecting that the control store was replaced by an older backup while the agent runs. */
import assert from "node:assert/strict";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { openSqliteStore } from "../../src/adapters/sqlite/sqlite.ts";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { createStoreWrites } from "../../src/agent/loop/store-writes.ts";
import type { AgentParts } from "../../src/agent/parts.ts";
import type { AgentEventBody } from "../../src/core/machine/event.ts";
import { recordKeys } from "../../src/core/model/record.ts";
import type { Store } from "../../src/ports/store.ts";
import { agentRecord } from "../core/parts/member.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

const key = recordKeys.agent("west");
const record = agentRecord("west");
const within = (ms: number) => AbortSignal.timeout(ms);

/** Writes with each of `expected` in turn. */
async function reply(store: Store, ...expected: number[]) {
  const reported: AgentEventBody[] = [];
  let replaced = 0;
  const writes = createStoreWrites(
    { store, clock: systemClock } as AgentParts,
    (event) => reported.push(event),
    new AbortController().signal,
    () => replaced++,
  );
  for (const expect of expected) {
    const command = { kind: "write", id: 1, key, expect, record, timeoutMs: 60_000 } as const;
    writes.reply(command, await writes.swap(command, key, JSON.stringify(record)));
  }
  return { told: reported.map(({ kind }) => kind), replaced };
}

test("an agent detects on its next write that the control store was rolled back", async (t) => {
  const folder = temporaryDirectory(t);
  const open = (name: string) => openSqliteStore({ path: join(folder, name), topology: "t" });
  const write = async (store: Store, expect: number, beat: number) => {
    const value = JSON.stringify({ ...record, beat });
    const outcome = await store.compareAndSwap(key, expect, value, within(60_000));
    assert.ok(outcome.kind === "succeeded");
    return outcome.revision;
  };
  let store = await open("store.db");
  const early = await write(store, 0, 1);
  await store.close();
  copyFileSync(join(folder, "store.db"), join(folder, "backup.db"));
  store = await open("store.db");
  const late = await write(store, early, 2);
  assert.deepEqual(await reply(store, early), { told: ["record-changed", "write-replied"], replaced: 0 });
  await store.close();
  const restored = await open("backup.db");
  assert.deepEqual(await reply(restored, late), { told: [], replaced: 1 });
  await restored.close();
});

test("an agent detects a rolled-back control store that lacks its record", async (t) => {
  const folder = temporaryDirectory(t);
  const store = await openSqliteStore({ path: join(folder, "store.db"), topology: "t" });
  t.after(() => store.close());
  // The first write finds no record, and the next one expects none.
  assert.equal((await reply(store, 900, 0)).replaced, 1);
  const [record] = (await store.list("", within(60_000))).records;
  assert.ok(record);
  // A deleted record does not mean that the store was replaced.
  const deleted = await store.compareAndSwap(key, record.revision, null, within(60_000));
  assert.ok(deleted.kind === "succeeded");
  assert.equal((await reply(store, deleted.revision, 0)).replaced, 0);
});
