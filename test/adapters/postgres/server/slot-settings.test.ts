/** Lines of the role file that keep logical slots on standbys, for each role. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  blockAllCommitsNames,
  type RoleSettings,
  roleConf,
  syncStandbyNamesFor,
} from "../../../../src/adapters/postgres/server/settings/settings.ts";
import {
  parseRoleFile,
  slotOf,
  slotSettings,
  withSlot,
} from "../../../../src/adapters/postgres/server/settings/slot-settings.ts";

const [b, c] = [slotOf("pg-b"), slotOf("pg-c")];
const known = new Set([b, c]);

test("each member has a distinct slot name that PostgreSQL accepts", () => {
  assert.deepEqual(
    [b, slotOf("Pg.B")].map((name) => /^[a-z0-9_]{1,63}$/.test(name)),
    [true, true],
  );
  assert.notEqual(slotOf("Pg.B"), b);
  assert.ok(slotOf("a".repeat(63)).length <= 63);
});

test("SLOT-2: synchronized_standby_slots lists the synchronous standbys, or all standbys while commits are blocked, but none without a slot", () => {
  const counted = syncStandbyNamesFor({ epoch: 7, acknowledgements: 1, standbys: ["pg-c"] });
  const primary = (syncNames: string): RoleSettings => ({ conninfo: "", syncNames });
  assert.equal(slotSettings(primary(counted), known, 17), `synchronized_standby_slots = '${c}'\n`);
  assert.equal(
    slotSettings(primary(blockAllCommitsNames), known, 17),
    `synchronized_standby_slots = '${b}, ${c}'\n`,
  );
  assert.equal(slotSettings(primary(counted), new Set([b]), 17), "synchronized_standby_slots = ''\n");
  assert.equal(slotSettings(primary(counted), new Set(), 17), "");
});

test("role settings survive a round trip, and adding or removing a slot changes nothing else", () => {
  const role = { conninfo: "host='a''b' passfile='/x \\\\ y'", syncNames: blockAllCommitsNames };
  const written = (one: RoleSettings) => roleConf(one) + slotSettings(one, known, 17);
  assert.deepEqual(parseRoleFile(written(role)), { ...role, slot: "" });
  const using = withSlot(role, b, "my shop");
  assert.equal(using.conninfo, `${role.conninfo} dbname='my shop'`);
  assert.deepEqual(parseRoleFile(written(using)), using);
  assert.deepEqual(withSlot(using, b, "my shop"), using);
  assert.match(written(using), /^hot_standby_feedback = on\nsync_replication_slots = on$/m);
  assert.doesNotMatch(written(withSlot(using, "", "my shop")), /slot|feedback/);
  // PostgreSQL 16 does not know this setting, and would not start.
  assert.doesNotMatch(slotSettings(using, known, 16), /sync_replication_slots/);
});
