/** The receiver of a copy of the WAL, whose disk hangs. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { WalReceiver } from "../../../../src/adapters/postgres/wal-copy/receive.ts";

test("WALCOPY-3: a WAL copy whose disk hangs disconnects, so that commits stop waiting for it", async () => {
  const reported: Buffer[] = [];
  const closed = Promise.withResolvers<void>();
  const wal = Buffer.alloc(125);
  wal.write("w", "latin1");
  const connection = {
    close: () => closed.resolve(),
    send: (status: Buffer) => reported.push(status),
    async stream(_timeline: number, _from: number, onMessage: (message: Buffer) => Promise<void>) {
      await onMessage(wal);
      // The primary stays up throughout.
      const alive = setInterval(() => void onMessage(Buffer.from(`k${"\0".repeat(17)}`)), 500);
      await closed.promise;
      clearInterval(alive);
      throw new Error("closed");
    },
  };
  const folder = { end: 0, segmentBytes: 2 ** 24, append: () => new Promise<never>(() => undefined) };
  const receiver = new WalReceiver(connection as never, folder as never);
  await assert.rejects(receiver.run([{ timeline: 1, begin: 0, end: Number.POSITIVE_INFINITY }]), /closed/);
  assert.equal(receiver.isLive, false);
  assert.ok(reported.every((status) => status.readBigUInt64BE(9) === 0n));
});
