/** The source, the registry and the reference list the same error codes. */
import assert from "node:assert/strict";
import { globSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { type ErrorMeaning, errorCodes } from "../../../src/core/model/error-code.ts";

const root = fileURLToPath(new URL("../../..", import.meta.url));
const register = "src/core/model/error-code.ts";
const docs = join(root, "docs", "reference", "errors.md");

/** The files that use each code. Names in `env.HOLDFAST_...` or commander's `.env()` are environment variables, not codes. */
function codesInSource(): Map<string, string[]> {
  const found = new Map<string, string[]>();
  const variables = new Set<string>();
  for (const file of globSync("src/**/*.{ts,tsx}", { cwd: root })) {
    if (file === register) continue;
    const text = readFileSync(join(root, file), "utf8");
    for (const [, code] of text.matchAll(/["`](HOLDFAST_[A-Z0-9_]+)(?:"|: )/g)) {
      const files = found.get(code as string) ?? [];
      if (!files.includes(file)) found.set(code as string, [...files, file]);
    }
    const named = /\.(?:env\(\s*")?(HOLDFAST_[A-Z0-9_]+)/g;
    for (const [, name] of text.matchAll(named)) variables.add(name as string);
    // In a table that is keyed by codes.
    for (const [, code] of text.matchAll(/^\s+(HOLDFAST_[A-Z0-9_]+): /gm)) {
      found.set(code as string, [...(found.get(code as string) ?? []), file]);
    }
  }
  // HOLDFAST_LISTEN is both a variable and a code.
  for (const name of variables) if (!Object.hasOwn(errorCodes, name)) found.delete(name);
  return found;
}

function page(): string {
  const rows = (Object.entries(errorCodes) as [string, ErrorMeaning][]).map(
    ([code, { means, retryable, advice }]) =>
      `## ${code}\n\n${retryable ? "**Retryable.** " : ""}${means}\n\n${advice}\n`,
  );
  return `# Error codes

<!-- Generated from ${register}: UPDATE=1 node --test test/core/model/error-code.test.ts -->

Each code has its cause, and then what to do. A retry can help only where the code is marked as retryable.
Over HTTP, errors are problem details (RFC 9457) with the type \`urn:holdfast:problem:CODE\`.

${rows.join("\n")}`;
}

test("each error code in the source is in the registry", () => {
  const missing = [...codesInSource()].filter(([code]) => !Object.hasOwn(errorCodes, code));
  const listed = missing.map(([code, files]) => `${code} (${files.join(", ")})`);
  assert.deepEqual(
    listed,
    [],
    `add these to ${register}: what each means, whether it is retryable, what to do`,
  );
});

test("each error code in the registry is used in the source", () => {
  const used = codesInSource();
  assert.deepEqual(
    Object.keys(errorCodes).filter((code) => !used.has(code)),
    [],
    `these codes are never used: remove them from ${register}`,
  );
});

test("the registry is sorted, and each meaning and advice is a sentence", () => {
  const codes = Object.keys(errorCodes);
  assert.deepEqual(codes, [...codes].sort());
  for (const [code, { means, advice }] of Object.entries(errorCodes)) {
    assert.match(means, /^[A-Z].*\.$/, code);
    assert.match(advice, /^[A-Z].*\.$/, code);
  }
});

test("the reference lists exactly the codes of the registry", () => {
  if (process.env.UPDATE === "1") writeFileSync(docs, page());
  assert.equal(readFileSync(docs, "utf8"), page());
});
