/** Each table of a production-like schema reaches another region with an equal dump, or is refused with its cause before anything is changed. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { SharingWorld } from "../../../../adapters/postgres/active-active/sharing-world.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { createRealGlobals, dumpOf, loadRealSchema } from "../../../../fixtures/real-schema.ts";

const odd = `Odd "Schema"; --.Table.With 'Quotes' %s`;
const replicated = ["shop.tenant_notes", odd];
const refused: Readonly<Record<string, RegExp>> = {
  "shop.customers": /its key id comes from a separate sequence/,
  "shop.orders": /its key id comes from a separate sequence/,
  "shop.order_lines": /foreign key/,
  "shop.events": /partitioned/,
  "shop.events_2025": /a partition/,
  "shop.documents": /large object/,
  "shop.bookings": /its key id comes from a separate sequence/,
  "shop.audit": /a part of another table/,
  "shop.cache": /not logged/,
  "shop.open_orders": /no table/,
};
/** Follow the advice in the refusals. */
const corrections = `
  alter table shop.documents drop column attachment;
  alter table shop.order_lines drop constraint order_lines_order_id_fkey;
  alter table shop.orders drop constraint orders_customer_id_fkey, drop constraint orders_replaces_fkey, alter id drop default;
  drop sequence shop.orders_id_seq;
  alter table shop.customers drop constraint customers_email_key, alter id drop identity`;
const corrected = ["shop.documents", "shop.order_lines", "shop.orders", "shop.customers"];

test("the tables of the fixture schema are replicated exactly, or refused with the cause", async () => {
  const [{ binDir } = { binDir: "" }] = await installations();
  await using lab = await Lab.make(binDir, ["pg-a"], undefined, true);
  await lab.cluster(0);
  const names = [...replicated, ...Object.keys(refused)];
  const world = await SharingWorld.make(
    lab,
    ["west", "east"],
    Object.fromEntries(names.map((name) => [name, { row: "last-writer", columns: {} }])),
  );
  const dump = async (region: string, tables: readonly string[]) => {
    const patterns = tables.map((name) => (name === odd ? '--table=*.*"Quotes"*' : `--table=${name}`));
    return dumpOf(lab.wayIn("pg-a", region), ["--no-tablespaces", ...patterns]);
  };
  const assertEqual = async (tables: readonly string[]) => {
    for (const name of tables) {
      const sql = name === odd ? `"Odd ""Schema""; --"."Table.With 'Quotes' %s"` : name;
      await world.sameEverywhere(
        `select md5(t::text) from ${sql} t order by 1`,
        ({ length }) => length > 1,
        120_000,
      );
      // One at a time, since views in the first region change the order of a dump.
      assert.deepEqual(await dump("east", [name]), await dump("west", [name]));
    }
  };
  try {
    await createRealGlobals(world.user("west"), join(lab.root, "fast"));
    await loadRealSchema(world.user("west"));
    // They belong to no table, and would be in every dump.
    await world.user("west").query("select lo_unlink(oid) from pg_largeobject_metadata");
    // Extensions are created as the table's owner.
    await world.user("east").query("grant create on database east to shop_owner");
    const before = await dump("west", Object.keys(refused));
    for (const name of world.names) world.begin(name);
    await assertEqual(replicated);
    for (const [name, cause] of Object.entries(refused))
      assert.match(
        world.viewOf("west")?.tables.find((table) => table.name === name)?.because ?? "",
        cause,
        name,
      );
    assert.deepEqual(await dump("west", Object.keys(refused)), before);
    await world.user("west").query(corrections);
    await assertEqual(corrected);
  } finally {
    await world.close();
  }
});
