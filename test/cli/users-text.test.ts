/** Awkward text stays text in a shell command, a terminal, Markdown and a systemd unit. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import * as fc from "fast-check";
import { Marked } from "marked";
import { z } from "zod";
import { routes } from "../../src/agent/api/routes.ts";
import { changeLines } from "../../src/cli/output/changes.ts";
import { paintFor, plain } from "../../src/cli/output/paint.ts";
import { statusText } from "../../src/cli/status/status.ts";
import { makeUnits } from "../../src/cli/systemd-units.ts";
import { diffTopologies } from "../../src/core/config/diff.ts";
import type { PlansView, PlanView } from "../../src/core/model/plan.ts";
import { markdownText } from "../../src/core/model/primitives/markdown-text.ts";
import { shellWord } from "../../src/core/model/primitives/shell-word.ts";
import type { ReviewView } from "../../src/core/model/review/review.ts";
import { reviewMarkdown } from "../../src/core/review/review.ts";
import { planMarkdown, planText } from "../../src/features/plans/decisions/page.ts";
import { guardOutput } from "../../src/host/terminal.ts";
import { plainShape, topologyOf } from "../../src/sim/shapes.ts";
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
  const shape = shapeOf(render("az"));
  for (const text of texts) {
    const page = render(text);
    assert.deepEqual(shapeOf(page), shape, JSON.stringify(text));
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

function readByShell(words: readonly string[]): readonly string[] {
  const command = `printf '%s\\0' ${words.map(shellWord).join(" ")}`;
  return execFileSync("sh", ["-c", command], { encoding: "utf8" }).split("\0").slice(0, -1);
}

test("a shell reads each quoted word back unchanged", () => {
  assert.deepEqual(readByShell(texts), texts);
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

function guardedStream(isTTY: boolean) {
  const stream = Object.assign(new PassThrough({ encoding: "utf8" }), { isTTY, getColorDepth: () => 8 });
  guardOutput(stream);
  const written = (text: string) => {
    stream.write(text);
    return String(stream.read());
  };
  return { stream, written };
}

test("whatever a command writes to a terminal has no control character but its own colours", () => {
  const { stream, written } = guardedStream(true);
  const red = (text: string) => written(paintFor(stream)("red", text));
  const [on = "", off = ""] = red("az").split("az");
  assert.doesNotMatch(on + off, /;|\\/);
  for (const text of [...texts, "\u001b[31m", "\u001b]0;title\u0007"]) {
    const inner = red(text).slice(on.length, off === "" ? undefined : -off.length);
    assert.doesNotMatch(inner.replace(/\r?\n|\t/g, ""), /[\p{Cc}\p{Cf}\p{Zl}]/u, JSON.stringify(text));
    assert.equal(JSON.parse(written(JSON.stringify(text))), text);
  }
});

test("a pipe gets no escape sequence, and JSON unchanged", () => {
  const { written } = guardedStream(false);
  for (const text of texts) {
    assert.ok(!written(text).includes("\u001b"));
    assert.equal(written(JSON.stringify(text)), JSON.stringify(text));
  }
});

/** Each string that a request may have, with its path. */
function* stringsIn(schema: z.core.$ZodType, path: string): Generator<readonly [string, z.ZodType]> {
  if (schema instanceof z.ZodString) yield [path, schema];
  else if (schema instanceof z.ZodObject)
    for (const [key, field] of Object.entries(schema.shape)) yield* stringsIn(field, `${path}.${key}`);
  else {
    const { innerType, element, keyType, valueType, options = [], ...pipe } = schema._zod.def as InnerSchemas;
    for (const inner of [innerType, element, keyType, valueType, pipe.in, ...options])
      if (inner) yield* stringsIn(inner, path);
  }
}

type InnerSchemas = Partial<
  Record<"innerType" | "element" | "keyType" | "valueType" | "in", z.core.$ZodType>
> & {
  readonly type: string;
  readonly options?: readonly z.core.$ZodType[];
};

/** The strings of requests that are no line of a user. A new field must be a `line`, have a pattern, or be listed here. */
const otherStrings = [
  // Texts of several lines, which the tests above and below send to their destinations.
  /^(changeReview|changeTopology)\.text$/,
  // Requests of processes, and tokens.
  /^(seal|wal|outcomeReport|upgradePiece|hotPages|topUpCache|refreshCopy|issueCertificate|hostSecrets|login|endLogin)\./,
  /^(changeTopology\.after|signEvidence\.hash|queue\.ticket|upgradeMajor\.id)$/,
  // Names that must exist, and appear only in the refusal that their own sender gets.
  /^(purgeCache\.service|submit\.toRegion|drain\.version|answerRun\.step|changePeople\.(name|id))$/,
  /^(requestBackup|upgradeMajor|cancelOperation)\.(dataStore|place|region)$/,
];

test("every field of every request is refused, or reaches a terminal, Markdown and a shell as one line of text", () => {
  const fields = Object.entries(routes)
    .flatMap(([name, { requestSchema }]) => (requestSchema ? [...stringsIn(requestSchema, name)] : []))
    .filter(([path]) => !otherStrings.some((other) => other.test(path)));
  assert.ok(fields.some(([path]) => path === "changeReview.owner"));
  const stored = new Set<string>();
  const forging = new Set<string>();
  for (const [path, schema] of fields)
    for (const text of texts) {
      const { data } = schema.safeParse(text);
      if (typeof data !== "string") continue;
      stored.add(data);
      if (/[\p{Cc}\p{Cf}\p{Zl}]/u.test(data)) forging.add(path);
    }
  assert.deepEqual([...forging], []);
  for (const text of stored) assert.deepEqual(tagsOf(markdownText(text)), tagsOf("az"), text);
  assert.deepEqual(readByShell([...stored]), [...stored]);
});

test("no string of a topology adds a line to its diff", () => {
  const before = topologyOf(plainShape);
  const render = (text: string) => {
    const after = JSON.parse(JSON.stringify(before), (key, value) =>
      typeof value === "string" && !["name", "kind"].includes(key) ? text : value,
    );
    return changeLines(diffTopologies(before, after), plain, "").join("\n");
  };
  assert.match(render("az"), /dataDir.* -> az/);
  assertStaysText(render, lineCountOf);
});
