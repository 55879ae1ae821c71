/** What the gate finds in PostgreSQL's responses, however they are split into chunks. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type ScanResult, ServerMessageScanner } from "../../../src/edge/sql/protocol/server-messages.ts";
import { done, message, ready } from "../parts/wire-server.ts";

const fields = (type: "N" | "E", code: string, text: string, routine: string) =>
  message(type, `SWARNING\0C${code}\0M${text}\0Fsyncrep.c\0L300\0R${routine}\0\0`);
const row = message("D", Buffer.alloc(100));

function kindOf({ hasUnconfirmedCommit, sequenceErrorOffset }: ScanResult): string | null {
  if (hasUnconfirmedCommit) return "unconfirmed";
  return sequenceErrorOffset === null ? null : "no-sequence";
}

const alarming = {
  unconfirmed: fields("N", "01000", "canceling wait", "SyncRepWaitForLSN"),
  "no-sequence": fields("E", "55000", "lastval is not yet defined in this session", "lastval"),
};

for (const [kind, alarm] of Object.entries(alarming))
  test(`${kind} is found wherever chunks end, and not in similar messages`, async () => {
    const others = Buffer.concat([
      fields("N", "01000", "RSyncRepWaitForLSN", "exec_stmt_raise"),
      fields("E", "42501", "permission denied for sequence", "lastval"),
      fields("E", "55000", "Rlastval", "exec_stmt_raise"),
      message("D", alarm),
      ...[message("1"), row, done("INSERT 0 1"), ready("I")],
    ]);
    const all = Buffer.concat([others, alarm, ready("I")]);
    const end = others.length + alarm.length;
    const cuts = fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1 });
    await fc.assert(
      fc.property(cuts, (lengths) => {
        const scanner = new ServerMessageScanner();
        let received: string | null = null;
        for (let at = 0, cut = 0; at < end; cut++) {
          const next = at + (lengths[cut % lengths.length] as number);
          received ??= kindOf(scanner.scan(all.subarray(at, next)));
          if (next <= others.length) assert.equal(received, null);
          at = next;
        }
        assert.equal(received, kind);
      }),
    );
    const whole = new ServerMessageScanner().scan(all);
    assert.deepEqual(
      [kindOf(whole), whole.sequenceErrorOffset],
      [kind, kind === "unconfirmed" ? null : others.length],
    );
  });

test("a session is idle only after a complete ReadyForQuery outside a transaction", () => {
  for (const [state, isIdle] of [
    ["I", true],
    ["T", false],
  ] as const) {
    const all = Buffer.concat([row, done("INSERT 0 1"), ready(state)]);
    for (let cut = 1; cut < all.length; cut++) {
      const scanner = new ServerMessageScanner();
      scanner.scan(all.subarray(0, cut));
      assert.equal(scanner.isIdle, false, `cut at ${cut}`);
      scanner.scan(all.subarray(cut));
      assert.equal(scanner.isIdle, isIdle, `cut at ${cut}`);
    }
  }
});

test("a later error or notification in the same chunk hides neither a cancelled wait nor an idle session", () => {
  const scanner = new ServerMessageScanner();
  const found = scanner.scan(
    Buffer.concat([...Object.values(alarming), ready("I"), message("A", "1234news\0\0")]),
  );
  assert.deepEqual([found.hasUnconfirmedCommit, scanner.isIdle], [true, true]);
});
