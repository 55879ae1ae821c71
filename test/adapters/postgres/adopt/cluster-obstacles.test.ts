/** The obstacles that are reported before an adoption. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { findObstacles } from "../../../../src/adapters/postgres/adopt/cluster-obstacles.ts";
import type { ClusterConnection, ObjectCounts } from "../../../../src/adapters/postgres/adopt/facts.ts";
import type { Member } from "../../../../src/core/model/topology.ts";

test("advice to promote a standby warns that its primary must be stopped first", () => {
  const place = { major: 17, psql: "psql" } as ClusterConnection;
  const [first] = findObstacles(place, { name: "pg-west" } as Member, { standby: true } as ObjectCounts, []);
  assert.match(first?.what ?? "", /adopt its primary instead\. .* or both will accept writes/);
});
