/** Every ordered pair of operations beside a whole agent of 0.9.0, in the region of the primary or of a standby. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type OperationKind, operationKinds } from "../../../src/core/model/operations/operation.ts";
import { playPair } from "../../sim/agents/operation-pairs.ts";
import { loadReleasedAgent } from "../../sim/agents/released-agent.ts";

const kinds = Object.keys(operationKinds) as OperationKind[];
const code = await loadReleasedAgent();

for (const [row, first] of kinds.entries())
  test(`${first}, then any operation, beside 0.9.0: no false success, and nothing stays open`, async () => {
    for (const [column, second] of kinds.entries()) {
      const seed = 1 + row * kinds.length + column;
      const regions = [(row + column) % 2 === 0 ? "west" : "central"];
      for (const [event, takesOrders] of [
        ["loss", false],
        ["none", true],
      ] as const) {
        const { violation, story } = await playPair([first, second], {
          event,
          seed,
          older: { code, regions, takesOrders },
        });
        assert.equal(
          violation,
          null,
          `${first}, ${second}, ${event}, ${regions}:\n${story.slice(-300).join("\n")}`,
        );
      }
    }
  });
