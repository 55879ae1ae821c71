/** Writes that share a commit of the SQLite store keep their own outcomes. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { type TestContext, test } from "node:test";
import { newSqlitePlace } from "./place.ts";

/** A store whose writes queue up behind a lock until `unlock`. */
async function lockedStore(t: TestContext, setUp = "") {
  const place = await newSqlitePlace();
  const store = await place.open();
  const other = new DatabaseSync(place.path);
  t.after(async () => {
    other.close();
    await store.close();
    await place.remove();
  });
  other.exec(`${setUp}; BEGIN IMMEDIATE`);
  return {
    /** The file change counter of SQLite's header. */
    commits: () => readFileSync(place.path).readUInt32BE(24),
    keys: () =>
      other
        .prepare("SELECT key FROM record ORDER BY key")
        .all()
        .map(({ key }) => key),
    create: async (key: string) => (await store.compareAndSwap(key, 0, "1", t.signal)).kind,
    async unlock() {
      await store.get("any", t.signal);
      other.exec("ROLLBACK");
    },
  };
}

test("waiting writes share one commit, and each has its own outcome", async (t) => {
  const { commits, create, keys, unlock } = await lockedStore(t);
  const before = commits();
  const outcomes = Promise.all(["a", "b", "a", "c"].map((key) => create(key)));
  await unlock();
  assert.deepEqual(await outcomes, ["succeeded", "succeeded", "conflict", "succeeded"]);
  assert.deepEqual(keys(), ["a", "b", "c"]);
  assert.equal(commits(), before + 1);
});

test("no write of a commit that fails is reported as succeeded", async (t) => {
  const refusal =
    "CREATE TRIGGER refuse BEFORE INSERT ON record WHEN new.key = 'b' BEGIN SELECT raise(ABORT, 'refused'); END";
  const { create, keys, unlock } = await lockedStore(t, refusal);
  const outcomes = Promise.all([create("a"), create("b")]);
  await unlock();
  assert.deepEqual(await outcomes, ["unknown", "unknown"]);
  assert.deepEqual(keys(), []);
});
