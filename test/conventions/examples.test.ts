/** The YAML examples in the docs are parsed as files would be, including fragments of a document. */
import assert from "node:assert/strict";
import { globSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { parseAllDocuments } from "yaml";
import { openHostCommands } from "../../src/adapters/system/host-commands.ts";
import { type DecodeProblem, decode, type Scope } from "../../src/core/config/decoding/decode.ts";
import {
  nodesMax,
  pairOf,
  type Range,
  readText,
  type TextDocument,
} from "../../src/core/config/decoding/read.ts";
import { object, required, type Shape } from "../../src/core/config/decoding/shape.ts";
import { documentShape, type KindName, kindNames, kinds } from "../../src/core/config/language.ts";
import { readScenario } from "../../src/lab/scenarios/scenario.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

const folder = temporaryDirectory();
const root = fileURLToPath(new URL("../../", import.meta.url));

interface Example {
  readonly place: string;
  readonly text: string;
}

const examples: readonly Example[] = globSync("{README.md,{contributing,docs}/**/*.md}", {
  cwd: root,
}).flatMap((file) => {
  const page = readFileSync(`${root}${file}`, "utf8");
  return [...page.matchAll(/^( *)```ya?ml\n([\s\S]*?)^ *```/gm)].map(
    ({ index, 1: indent, 2: text = "" }) => ({
      place: `${file}:${page.slice(0, index).split("\n").length}`,
      // `members: [...]` is a placeholder for text that is shown elsewhere.
      text: text.replace(new RegExp(`^${indent}`, "gm"), "").replace(/^.*\[\.\.\.\].*\n/gm, ""),
    }),
  );
});

/** An example for another program names its file in the first line. */
const isForeign = ({ text }: Example) => /^# \w+\.(yml|conf)\b/.test(text);

test("each YAML example in the docs is valid for Holdfast or its target program", () => {
  assert.ok(examples.length > 30);
  const wrong = examples.flatMap((example) => {
    const broken = parseAllDocuments(example.text).flatMap(({ errors }) => errors);
    const [problem] =
      broken.length > 0 ? [broken[0]?.message] : isForeign(example) ? [] : problemsIn(example);
    return problem === undefined ? [] : [`${example.place}: ${problem}`];
  });
  assert.deepEqual(wrong, []);
});

test("a fragment with an unknown field is detected", () => {
  assert.equal(problemsIn({ place: "here", text: "affinity: { cokie: { name: session } }" }).length, 1);
});

function problemsIn({ text, place }: Example): readonly string[] {
  if (/^faults:/m.test(text)) {
    const read = readScenario(text, /^name: (.*)$/m.exec(text)?.[1] ?? "");
    return read.kind === "valid" ? [] : read.problems;
  }
  if (/^ {2}run: \[/m.test(text)) {
    const file = join(folder, "commands.yaml");
    // The reader has their own script and account. Only root may name another account than its own.
    const account = process.getuid?.() === 0 ? "as: nobody" : "";
    const local = text
      .replace(/\/usr\/local\/bin\/[\w.-]+/g, "/bin/sh")
      .replace(/\bas: (?!root\b)[\w-]+/g, account);
    writeFileSync(file, local, { mode: 0o644 });
    const commands = openHostCommands(file);
    return [...text.matchAll(/^([\w-]+):/gm)].flatMap(([, name = ""]) => {
      const because = commands.whyNotAllowed(name);
      return because === "" ? [] : [because];
    });
  }
  return readText(text, place).documents.flatMap((document) => {
    const fitting = shapesFor(document).map((shape) => misfitsOf(document, shape));
    // Use the schema location that fits the fragment best.
    const [best = []] = fitting.sort((a, b) => a.length - b.length);
    return best.map(({ message }) => message);
  });
}

type Decode = (scope: Scope, shape: Shape, node: TextDocument["content"], at: Range) => unknown;

/** Ignores missing fields, because an example is only a fragment. */
function misfitsOf(document: TextDocument, shape: Shape): readonly DecodeProblem[] {
  const mismatches: DecodeProblem[] = [];
  const scope = { document, names: {}, mismatches, suspiciousValues: [], nodesLeft: nodesMax };
  // The inferred type would expand every shape.
  (decode as Decode)(scope, shape, document.content, [0, 1]);
  return mismatches.filter(({ absent }) => !absent);
}

function shapesFor(document: TextDocument): readonly Shape[] {
  const kind = pairOf(document, document.content, "kind")?.value;
  const named = kindNames.find((name) => name === (kind as { value?: unknown } | null)?.value);
  if (named !== undefined) return [documentShape(named)];
  return kindNames.flatMap((name) => [specAlone(name), ...partsOf(kinds[name].spec)]);
}

function specAlone(name: KindName): Shape {
  return object({ spec: required(kinds[name].spec, "") });
}

function partsOf(shape: Shape): readonly Shape[] {
  switch (shape.kind) {
    case "object":
      return [shape, ...Object.values(shape.fields).flatMap((field) => partsOf(field.shape))];
    case "variant":
      return [shape, ...Object.values<Shape>(shape.cases).flatMap((one) => partsOf(one))];
    case "list":
    case "map":
      return partsOf(shape.of);
    default:
      return [];
  }
}
