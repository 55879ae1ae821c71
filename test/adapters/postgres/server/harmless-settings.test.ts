/** Tests settings that suit two servers but are too low for members. `changes/archive.test.ts` tests the recovery commands. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { toSafeSettings } from "../../../../src/adapters/postgres/server/settings/safe-settings.ts";

test("settings that are too low for a standby or an agent are raised, and others are unchanged", () => {
  const given = {
    max_wal_senders: "3",
    max_replication_slots: "0",
    superuser_reserved_connections: "0",
    wal_receiver_status_interval: "0s",
    max_connections: "3",
    restore_command: "",
  };
  assert.deepEqual(toSafeSettings(given), {
    max_wal_senders: "10",
    max_replication_slots: "10",
    superuser_reserved_connections: "3",
    wal_receiver_status_interval: "1s",
    max_connections: "3",
    restore_command: "",
  });
  const enough = { max_wal_senders: "20", wal_receiver_status_interval: "10s" };
  assert.deepEqual(toSafeSettings(enough), enough);
});
