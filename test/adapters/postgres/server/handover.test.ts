/** A handover order is either executed or withdrawn, never both. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import {
  decideHandoverRequest,
  removeRequestFiles,
} from "../../../../src/adapters/postgres/server/storage/handover.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

test("concurrent decisions on a handover order agree on the first one (HANDOVER-3)", async () => {
  const folder = temporaryDirectory();
  for (let order = 0; order < 50; order++) {
    const both = (["carried out", "taken back"] as const).map((decision) =>
      decideHandoverRequest(folder, { order: `order-${order}` }, decision),
    );
    const [agent, person] = await Promise.all(order % 2 === 0 ? both : both.toReversed());
    assert.equal(agent, person);
  }
  await removeRequestFiles(folder);
  assert.deepEqual(readdirSync(folder), []);
});
