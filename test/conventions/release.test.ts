/** The release command stops at a failure, and resumes there. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { runStages } from "../../scripts/release/progress.ts";

test("a release runs no stage after a failed one, and repeats none that has passed", (t) => {
  const directory = mkdtempSync(join(tmpdir(), "release-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const attempt = (failing?: string) => {
    const ran: string[] = [];
    const stages = ["checks", "tests", "artifacts"].map((name) => ({
      name,
      summary: "",
      run: () => {
        ran.push(name);
        if (name === failing) throw new Error("failed");
      },
    }));
    return { failed: runStages(stages, join(directory, "stages.json"), () => undefined)?.name, ran };
  };
  assert.deepEqual(attempt("tests"), { failed: "tests", ran: ["checks", "tests"] });
  assert.deepEqual(attempt(), { failed: undefined, ran: ["tests", "artifacts"] });
  assert.deepEqual(attempt(), { failed: undefined, ran: [] });
});
