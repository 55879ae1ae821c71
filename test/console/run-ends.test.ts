/** The operator's controls for a running plan while no step is waiting for input. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { RunView } from "../../src/core/model/run.ts";

// Imported by URL, because this project has no DOM types.
const { Run } = (await import(new URL("../../src/console/runs.ts", import.meta.url).href)) as {
  Run: (props: { run: RunView }) => unknown;
};

const run: RunView = {
  kind: "run",
  id: "west.1",
  plan: "leave west",
  region: "west",
  now: "planned",
  by: "lead",
  why: "",
  at: 1,
  steps: [],
  answers: [],
  isBack: false,
  ended: null,
};

/** The text of a page, without rendering its components. */
function textIn(part: unknown): string {
  if (typeof part === "string") return part;
  if (Array.isArray(part)) return part.map(textIn).join("");
  const { props } = (part ?? {}) as { readonly props?: { readonly children?: unknown } };
  return props ? textIn(props.children) : "";
}

test("a running plan can be stopped or rolled back, and a finished plan cannot", () => {
  const ends = (more: Partial<RunView>) =>
    textIn(Run({ run: { ...run, ...more } })).match(/Roll back all steps|Stop here/g) ?? [];
  assert.deepEqual(ends({}), ["Roll back all steps", "Stop here"]);
  assert.deepEqual(ends({ isBack: true }), ["Stop here"]);
  assert.deepEqual(ends({ ended: { how: "done", at: 2, because: "" } }), []);
});
