/** An adoption warns if it takes away connections that the database's clients have. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { loweredLimits } from "../../../src/cli/adopt/lowered-limits.ts";

test("only a lower max_connections in the topology causes a warning", () => {
  const survey = { settings: [{ name: "max_connections", value: "1000", because: "" }] };
  const count = (settings: Record<string, string>) => loweredLimits(survey, { name: "db", settings }).length;
  assert.deepEqual(
    ["200", "1000", "2000"].map((value) => count({ max_connections: value })),
    [1, 0, 0],
  );
  assert.equal(count({}), 0);
});
