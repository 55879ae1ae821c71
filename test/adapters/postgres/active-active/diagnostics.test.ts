/** A table whose rows do not replicate raises an urgent alert, and a short interruption does not. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sharingDiagnostics } from "../../../../src/adapters/postgres/active-active/diagnostics.ts";
import type { SharingView } from "../../../../src/adapters/postgres/active-active/sharing.ts";
import { Source } from "../../../../src/adapters/postgres/active-active/source.ts";
import {
  type Receiver,
  Stream,
  type StreamView,
} from "../../../../src/adapters/postgres/active-active/stream.ts";

const fine: StreamView = {
  ...new Stream(new Source("east", [{}]), "west", {} as Receiver).view,
  because: "",
  behindMs: 0,
};
const alerts = (stream: Partial<StreamView>, tables: SharingView["tables"] = []) =>
  sharingDiagnostics({ tables, from: [{ ...fine, ...stream }], events: "", decisions: "" }).map(
    ({ key, urgency }) => `${key}: ${urgency}`,
  );

test("a region or table that replicates no rows raises an urgent alert", () => {
  assert.deepEqual(alerts({}), []);
  assert.deepEqual(alerts({ because: "silent", behindMs: 14_000 }), []);
  assert.deepEqual(alerts({ because: "silent", behindMs: 16_000 }), ["from east: page"]);
  assert.deepEqual(alerts({ mismatched: [{ name: "notes", because: "columns" }] }), [
    "apart east notes: page",
  ]);
  const table = { name: "notes", because: "unique", lost: 0 };
  assert.deepEqual(alerts({}, [{ ...table, stalledMs: 0 }]), ["shared notes: look"]);
  assert.deepEqual(alerts({}, [{ ...table, stalledMs: 16_000 }]), ["shared notes: page"]);
  assert.deepEqual(alerts({ refused: { count: 1, because: "check", forMs: 5000 } }), ["refused east: look"]);
  assert.deepEqual(alerts({ refused: { count: 1, because: "check", forMs: 31_000 } }), [
    "refused east: page",
  ]);
});

test("a differing definition is urgent if it controls access to rows", () => {
  for (const isAccess of [true, false]) {
    const differences = [{ part: "policy own", found: "only here", isAccess }] as const;
    assert.deepEqual(alerts({ differing: [{ name: "notes", because: "", differences }] }), [
      `definition east notes: ${isAccess ? "page" : "look"}`,
    ]);
  }
});
