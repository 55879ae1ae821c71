/** WAL from an earlier installation on a witness that joins. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setEarlierWalAside } from "../../src/cli/setup/previous-installation.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

test("WALCOPY-4: a joining witness sets its earlier WAL aside, and other hosts do nothing", (t) => {
  const folder = temporaryDirectory(t);
  mkdirSync(join(folder, "shop-db"));
  const topology = { dataStores: [{ name: "shop-db", walCopy: { region: "north", folder } }] } as never;
  assert.deepEqual(setEarlierWalAside(topology, "west"), []);
  assert.equal(setEarlierWalAside(topology, "north").length, 1);
  assert.match(readdirSync(folder).join(), /^shop-db\.of-cluster-until-\d{8}T\d{6}Z$/);
  assert.deepEqual(setEarlierWalAside(topology, "north"), []);
});
