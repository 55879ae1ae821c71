/** The time without writes that a vacant lease passes on to the next holder. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { recordedWriteGap } from "../../../src/core/machine/write-gap.ts";
import type { LeaseRecord } from "../../../src/core/model/record.ts";

const gapIn = (lease: Partial<LeaseRecord>) =>
  recordedWriteGap({ epoch: 4, because: "", ...lease } as LeaseRecord);

test("the gap comes from its field, whatever the reason says", () => {
  const because = "pg-west has not answered for 9 ms";
  assert.equal(gapIn({ writeGap: { epoch: 4, stuckMs: 5000 }, because }).stuckMs, 5000);
});

test("an older holder leaves the field of an earlier epoch, and states the gap in its reason", () => {
  const writeGap = { epoch: 3, stuckMs: 5000 };
  assert.deepEqual(gapIn({ writeGap, because: "handed over to pg-east after a pause of 200 ms" }), {
    pauseMs: 200,
  });
  assert.deepEqual(gapIn({ because: "the disk of pg-west has been full for 7000 ms" }), { stuckMs: 7000 });
});
