/** The time without writes that a vacant lease passes on to the next holder. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { recordedWriteGap } from "../../../src/core/machine/write-gap.ts";
import type { LeaseRecord } from "../../../src/core/model/record.ts";

const gapIn = (lease: Partial<LeaseRecord>) =>
  recordedWriteGap({ epoch: 4, because: "", ...lease } as LeaseRecord);

test("the write outage is read from the lease's writeGap field, not from the text of its reason", () => {
  const because = "pg-west has not answered for 9 ms";
  assert.equal(gapIn({ writeGap: { epoch: 4, stuckMs: 5000 }, because }).stuckMs, 5000);
});

test("the write outage is parsed from the reason if writeGap is missing or from an earlier epoch, as an older version leaves it", () => {
  const writeGap = { epoch: 3, stuckMs: 5000 };
  assert.deepEqual(gapIn({ writeGap, because: "handed over to pg-east after a pause of 200 ms" }), {
    pauseMs: 200,
  });
  assert.deepEqual(gapIn({ because: "the disk of pg-west has been full for 7000 ms" }), { stuckMs: 7000 });
});
