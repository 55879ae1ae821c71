/** The table of overlaps, and the reference page that is generated from it. */

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type Operation,
  type OperationKind,
  operationKinds,
} from "../../../src/core/model/operations/operation.ts";
import { blockerOf, conflicts } from "../../../src/core/model/operations/overlaps.ts";
import { assertTranscript } from "../../transcript.ts";
import { operation } from "./examples.ts";

const kinds = Object.keys(operationKinds) as OperationKind[];
const of = (kind: OperationKind, dataStore = "orders", place = "west") =>
  operation(kind, { dataStores: [dataStore], places: [place] });
const isBlocked = (wanted: Operation, open: Operation) => blockerOf(wanted, [open]) !== undefined;

test("OPERATION-2: nothing blocks a failover or a drain", () => {
  for (const open of kinds)
    for (const wanted of ["failover", "drain"] as const) assert.equal(isBlocked(of(wanted), of(open)), false);
});

test("operations that stop a primary exclude each other on one data store, and not on two", () => {
  const stopping = ["switchover", "restart", "restore", "upgrade", "housekeeping"] as const;
  for (const wanted of stopping)
    for (const open of stopping) {
      assert.equal(isBlocked(of(wanted), of(open)), true, `${wanted} beside ${open}`);
      assert.equal(isBlocked(of(wanted), of(open, "billing")), false, `${wanted} beside ${open}`);
    }
});

test("the maintenance of a region blocks a switchover to its hosts, and that of a host none to its neighbour", () => {
  const to = (place: string) => of("switchover", "orders", place);
  assert.equal(isBlocked(to("west:a"), of("maintenance", "orders", "west")), true);
  assert.equal(isBlocked(to("west:a"), of("maintenance", "orders", "west:a")), true);
  assert.equal(isBlocked(to("west:a"), of("maintenance", "orders", "west:b")), false);
  assert.equal(isBlocked(to("central:a"), of("maintenance", "orders", "west")), false);
});

test("the reference prints the table", () => {
  const row = (kind: OperationKind) => {
    const blockers = (...wanted: readonly string[]) =>
      kinds.filter((open) => wanted.includes(conflicts[kind][open] ?? "")).join(", ");
    return `| ${kind} | ${blockers("always")} | ${blockers("store", "either")} | ${blockers("place", "either")} |`;
  };
  const page = [
    "# Which operations may overlap",
    "",
    "<!-- Generated from src/core/model/operations/ by `npm run test:update`. -->",
    "",
    "A new operation is refused while one that its row names is open. All other pairs may overlap. See [several operators at once](../guide/maintenance.md#several-operators-at-once).",
    "",
    "| New operation | Anywhere | On the same data store | In the same region or host |",
    "|---|---|---|---|",
    ...kinds.map(row),
    "",
    "A maintenance concerns every data store with a member in its region or host. A plan concerns the data stores that it moves and the regions that it drains. A switchover's region or host is its target.",
    "",
    "| Kind | Covers |",
    "|---|---|",
    ...kinds.map((kind) => `| ${kind} | ${operationKinds[kind]} |`),
    "",
  ];
  assertTranscript(new URL("../../../docs/reference/operations.md", import.meta.url), page.join("\n"));
});
