/** A region without a vote: what is refused, and where etcd may run after a recovery. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { spareEndpointsOf } from "../../../src/core/model/voters.ts";
import { compile, edit, twoRegionsText as text, topologyOf } from "./text.ts";

test("a witness without a vote, and a topology in which no region votes, are refused", () => {
  for (const [from, to, reason] of [
    ["votes: false", "votes: false, role: witness", /a witness must vote/],
    ["  hosts:", "  votes: false\n  hosts:", /no region votes/],
  ] as const) {
    const compiled = compile(edit(text, from, to));
    assert.ok(compiled.kind !== "valid");
    assert.match(compiled.problems[0]?.message ?? "", reason);
  }
});

test("a spare etcd endpoint for recovery is derived only for a non-voting host that runs no etcd member", () => {
  assert.deepEqual(spareEndpointsOf(topologyOf(text)), ["https://[2001:db8::5]:2379"]);
  assert.deepEqual(spareEndpointsOf(topologyOf(edit(text, "votes: false, ", ""))), []);
  assert.deepEqual(spareEndpointsOf(topologyOf(edit(text, "10.1.3.5:2379", "[2001:db8::5]:2379"))), []);
});
