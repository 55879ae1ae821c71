/** Tests that XLogData messages are trimmed to exactly the WAL that a standby lacks. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  localWalMessages,
  type WalMessage,
  walFrom,
  walOffset,
} from "../../../../src/adapters/postgres/replication/wal-messages.ts";

const wal = Buffer.from("0123456789");
const [bytes] = localWalMessages({ timeline: 1, segment: 100, end: 110, wal });
const sent: WalMessage = { type: "d", bytes: bytes as Buffer };

void test("a message that overlaps the standby's WAL is trimmed, and gets a new start LSN", () => {
  const cut = walFrom(sent, 107) as WalMessage;
  assert.equal(cut.bytes.subarray(walOffset).toString(), "789");
  assert.equal(cut.bytes.readBigUInt64BE(6), 107n);
  assert.equal(cut.bytes.readUInt32BE(1), cut.bytes.length - 1);
});

void test("a message with only known WAL is dropped, and one with only new WAL is unchanged", () => {
  assert.equal(walFrom(sent, 110), null);
  assert.equal(walFrom(sent, 200), null);
  assert.equal(walFrom(sent, 100), sent);
});
