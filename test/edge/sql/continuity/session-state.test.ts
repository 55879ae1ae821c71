/** When the edge still knows a session's state after the gate's report. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SessionState } from "../../../../src/edge/sql/continuity/session-state.ts";

test("closing a statement created by SQL PREPARE invalidates the reported session state, and closing any other does not", () => {
  const state = new SessionState();
  const statements = ["listen news", "prepare s as select 1"].map((text) => ({ name: "", text, types: [] }));
  state.report({ settings: [], statements, unnamed: null });
  for (const name of ["", "other"]) state.close(name);
  assert.equal(state.isKnown, true);
  state.close("s");
  assert.equal(state.isKnown, false);
});
