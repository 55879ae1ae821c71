/** A member whose installation is replaced while it runs, and the text search defaults of a new cluster. */
import assert from "node:assert/strict";
import { copyFileSync, cpSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import { discover } from "../../../../../src/adapters/postgres/server/process/binaries.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { updateStateOf } from "../../../../../src/core/model/package-update.ts";
import { Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

test("text search defaults and package updates of a new cluster with its own copy of PostgreSQL", async (t) => {
  const { found } = await discover({ account: findOsUser(undefined), onlyEmbedded: true }, {});
  assert.ok(found);
  await using lab = await Lab.make(found.binDir, ["pg-a"]);
  const prefix = join(lab.root, "installation");
  cpSync(dirname(found.binDir), prefix, { recursive: true, verbatimSymlinks: true });
  let skippedMs = 0;
  const clock = { now: () => performance.now() + skippedMs, wall: Date.now };
  const a = await lab.open("pg-a", { binDir: join(prefix, "bin"), clock });
  ok(await a.initialize({ epoch: 1 }, within(60_000)));
  const query = async (text: string) => {
    const client = await lab.admin("pg-a", "orders", "-c synchronous_commit=local");
    try {
      return [await client.query(text)].flat().at(-1)?.rows[0];
    } finally {
      await client.end();
    }
  };
  const restart = async () => {
    ok(await a.stopGracefully(within(20_000)));
    ok(await a.startSealed({ basis: 1 }, within(20_000)));
  };

  await t.test(
    "a new cluster stems words in text search as stock PostgreSQL does, and an older cluster keeps its configuration",
    async () => {
      const stems = "select to_tsvector('red shoes') @@ to_tsquery('shoe') as found";
      assert.deepEqual(await query(stems), { found: true });
      assert.deepEqual(
        await query("create extension pg_trgm; select cardinality(show_trgm('Москва')) as n"),
        { n: 7 },
      );
      rmSync(join(lab.member("pg-a").dataDir, "holdfast.defaults.json"));
      await restart();
      assert.deepEqual(await query(stems), { found: false });
    },
  );

  await t.test(
    "a standby can be promoted while its binaries are being replaced, and reports the update until it restarts",
    async () => {
      const state = async () => {
        skippedMs += 5000;
        return updateStateOf(await a.inspect(5000));
      };
      const untilState = (expected: string) =>
        until(async () => (await state()) === expected || undefined, 20, within(20_000));
      const install = (file: string) => {
        copyFileSync(join(dirname(found.binDir), file), join(prefix, "new"));
        renameSync(join(prefix, "new"), join(prefix, file));
      };
      assert.equal(await state(), undefined);
      const library = readdirSync(prefix, { recursive: true, encoding: "utf8" }).find((name) =>
        name.endsWith("plpgsql.so"),
      );
      assert.ok(library);
      for (const file of [library, "bin/postgres"]) rmSync(join(prefix, file));
      writeFileSync(join(prefix, library), "a library that the running server cannot load");
      ok(await a.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(20_000)));
      await query("do 'begin end'");
      await untilState("unusable");
      for (const file of [library, "bin/postgres"]) install(file);
      await untilState("installing");
      await untilState("installed");
      await restart();
      assert.equal(await state(), undefined);
    },
  );
});
