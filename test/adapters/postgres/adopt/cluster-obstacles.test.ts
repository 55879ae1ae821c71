/** What people are told to do before an adoption. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { findObstacles } from "../../../../src/adapters/postgres/adopt/cluster-obstacles.ts";
import type { ClusterConnection, ObjectCounts } from "../../../../src/adapters/postgres/adopt/facts.ts";
import type { Member } from "../../../../src/core/model/topology.ts";

test("nobody is told to promote a standby without hearing that its primary must have ended", () => {
  const place = { major: 17, psql: "psql" } as ClusterConnection;
  const [first] = findObstacles(place, { name: "pg-west" } as Member, { standby: true } as ObjectCounts, []);
  assert.match(first?.what ?? "", /adopt its primary instead\. .* or both will accept writes/);
});
