/** Awkward text stays text in a shell command, a terminal, Markdown and a systemd unit. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import * as fc from "fast-check";
import { Marked } from "marked";
import { plain } from "../../src/cli/output/paint.ts";
import { statusText } from "../../src/cli/status/status.ts";
import { makeUnits } from "../../src/cli/systemd-units.ts";
import type { PlansView, PlanView } from "../../src/core/model/plan.ts";
import { shellWord } from "../../src/core/model/primitives/shell-word.ts";
import type { ReviewView } from "../../src/core/model/review/review.ts";
import { reviewMarkdown } from "../../src/core/review/review.ts";
import { planMarkdown, planText } from "../../src/features/plans/decisions/page.ts";
import { statusView } from "../agent/api/fake-handlers.ts";

const pieces = [
  ..."'\"`\\$%;|&*_#~ \t\n\r\u001b\u009b\u202e\u2028é",
  "```",
  "$(echo x)",
  "<b>",
  "[a](b)",
  "\n# ",
  "\n- ",
];
const texts = await fc.sample(
  fc.array(fc.constantFrom(...pieces), { maxLength: 8 }).map((parts) => `a${parts.join("")}z`),
  { seed: 1, numRuns: 200 },
);
const iso = () => "now";

/** The page must have the same shape as with a harmless text, and no control character but its own line feeds and tabs. */
function assertStaysText(render: (text: string) => string, shapeOf: (page: string) => unknown): void {
  for (const text of texts) {
    const page = render(text);
    assert.deepEqual(shapeOf(page), shapeOf(render("az")), JSON.stringify(text));
    assert.doesNotMatch(page.replace(/[\n\t]/g, ""), /[\p{Cc}\p{Cf}\p{Zl}]/u, JSON.stringify(text));
  }
}

const tagsOf = (page: string) => new Marked().parse(page, { async: false }).match(/<\/?\w+/g);
const lineCountOf = (page: string) => page.split("\n").length;

function planOf(text: string, command: string): [PlansView, PlanView] {
  const step = { id: "1", after: [], text, command, until: text, undo: command, problem: text };
  const steps = [{ ...step, who: [], took: null, isDone: false }];
  const plan: PlanView = { name: text, now: "planned", effects: [text], steps };
  return [
    { region: statusView.region, at: 0, topology: "shop", plans: [plan], places: [], majority: 2 },
    plan,
  ];
}

test("a shell reads each quoted word back unchanged", () => {
  const output = execFileSync("sh", ["-c", `printf '%s\\0' ${texts.map(shellWord).join(" ")}`], {
    encoding: "utf8",
  });
  assert.deepEqual(output.split("\0").slice(0, -1), texts);
});

test("no field of a runbook forms markup, or adds a line in a terminal", () => {
  assertStaysText((text) => planMarkdown(...planOf(text, text), iso), tagsOf);
  assertStaysText((text) => planText(...planOf(text, "holdfast status"), "planned", iso), lineCountOf);
});

test("no field of a review forms markup", () => {
  const reviewOf = (text: string) =>
    ({
      id: "alarm-1",
      title: text,
      summary: [text],
      beganAt: 0,
      endedAt: null,
      acknowledgedAfterMs: 1,
      acknowledgedBy: text,
      withoutWritesMs: null,
      requests: null,
      silent: [],
      timeline: [{ at: 0, text, kind: "happened", seenBy: [] }],
      roles: [{ role: text, person: text, by: text, at: 0 }],
      notes: [{ at: 0, by: text, text }],
      actions: [
        { number: 1, text, owner: text, due: text, by: text, at: 0, done: { at: 0, by: text, how: text } },
      ],
    }) as unknown as ReviewView;
  assertStaysText((text) => reviewMarkdown(reviewOf(text), iso), tagsOf);
});

test("the reason of a silence adds no line to the status", () => {
  const render = (text: string) =>
    statusText({ ...statusView, silences: [{ by: text, why: text, until: Number.MAX_SAFE_INTEGER }] }, plain);
  assert.match(render("az"), /\baz\b/);
  assertStaysText(render, lineCountOf);
});

test("a path adds no line to a systemd unit", () => {
  const unitOf = (text: string) =>
    makeUnits("agent", { region: "west", topology: `/${text}`, stateDir: `/${text}`, user: "holdfast" })[0]!
      .text;
  for (const text of texts)
    if (/\p{Cc}/u.test(text)) assert.throws(() => unitOf(text), { code: "HOLDFAST_FILE_UNWRITABLE" });
    else assert.equal(lineCountOf(unitOf(text)), lineCountOf(unitOf("az")));
});
