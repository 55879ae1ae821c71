/** Each numbered rule is defined once, and every citation of a rule refers to a definition. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("../..", import.meta.url));

interface Rule {
  readonly id: string;
  readonly file: string;
  readonly text: string;
}

/** `LEASE-4. text` in a comment, up to the next rule or an empty line. */
function rulesIn(file: string): readonly Rule[] {
  const rules: Rule[] = [];
  let text: string[] | null = null;
  const close = () => {
    const last = rules.at(-1);
    if (last && text) rules[rules.length - 1] = { ...last, text: text.join(" ") };
    text = null;
  };
  for (const line of readFileSync(join(root, file), "utf8").split("\n")) {
    const begun = /^\s*\* (?:- )?([A-Z][A-Z0-9]{2,}(?:-[A-Z]+)?-\d+)\. (.*?)(\*\/)?$/.exec(line);
    const goesOn = text && /^\s*\* {2,}(\S.*?)(\*\/)?$/.exec(line);
    if (begun) {
      close();
      rules.push({ id: begun[1] as string, file, text: "" });
      text = [(begun[2] as string).trim()];
    } else if (goesOn) text?.push((goesOn[1] as string).trim());
    else close();
  }
  close();
  return rules;
}

const sources = globSync("src/**/*.ts", { cwd: root }).sort();
const rules = sources.flatMap(rulesIn);
const known = new Map(rules.map((rule) => [rule.id, rule]));
const families = new Set(rules.map(({ id }) => id.replace(/-\d+$/, "")));

test("each rule has one definition", () => {
  const twice = rules.filter((rule) => known.get(rule.id) !== rule);
  assert.deepEqual(
    twice.map(({ id, file }) => `${id} in ${file}, and in ${known.get(id)?.file}`),
    [],
  );
});

test("each definition states its rule in complete sentences", () => {
  const cut = rules.filter(({ text }) => !/[.)]$/.test(text) || text.startsWith("See "));
  assert.deepEqual(
    cut.map(({ id, text }) => `${id}: ${text}`),
    [],
  );
});

const places = [...sources, ...globSync("{*.md,{test,docs,contributing,bench}/**/*.{ts,md}}", { cwd: root })];

/** `LEASE-4`, and each of `LEASE-1 to LEASE-4`, where they are not defined. */
const quotes = places.flatMap((file) => {
  const text = readFileSync(join(root, file), "utf8").replace(/^\s*\* (?:- )?[A-Z][A-Z0-9-]+-\d+\. /gm, "");
  return [...text.matchAll(/\b([A-Z][A-Z0-9]{2,}(?:-[A-Z]+)?)-(\d+)\b(?: to (?:\1-)?(\d+))?/g)].flatMap(
    ([, family = "", first, last = first]) =>
      Array.from({ length: Number(last) - Number(first) + 1 }, (_, at) => ({
        family,
        id: `${family}-${Number(first) + at}`,
        file,
      })),
  );
});

test("each rule that code, tests and docs quote is defined", () => {
  const unknown = quotes.filter(({ id, family }) => families.has(family) && !known.has(id));
  assert.deepEqual(
    unknown.map(({ id, file }) => `${id} in ${file}`),
    [],
  );
});

test("each numbered rule is cited somewhere", () => {
  const quoted = new Set(quotes.map(({ id }) => id));
  assert.deepEqual(
    rules.filter(({ id }) => !quoted.has(id)).map(({ id, file }) => `${id} in ${file}`),
    [],
  );
});
