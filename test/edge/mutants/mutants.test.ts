/** The mutants of the edge still apply. `npm run edge:mutants` checks that they are caught. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { edgeMutants } from "./all.ts";

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");

test("each mutant of the edge matches its source once, and names tests that exist", () => {
  const stale = edgeMutants.filter(
    ({ file, from, tests, title = "" }) =>
      read(`src/edge/sql/${file}`).split(from).length !== 2 || !new RegExp(title).test(read(`test/${tests}`)),
  );
  assert.deepEqual(
    stale.map(({ name }) => name),
    [],
  );
});
