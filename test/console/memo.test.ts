/** The console reuses unchanged objects from the previous response. */
import assert from "node:assert/strict";
import { test } from "node:test";

// Imported by URL, because this project has no DOM types.
const { reuseUnchanged } = (await import(new URL("../../src/console/memo.ts", import.meta.url).href)) as {
  reuseUnchanged: <T>(before: unknown, now: T) => T;
};

test("unchanged parts of a response keep their object identity, and changed parts are new", () => {
  const text = '{"at":1,"rows":[{"name":"a","in":["x"]},{"name":"b","in":["x","y"]}],"none":null}';
  const before = JSON.parse(text);
  assert.equal(reuseUnchanged(before, JSON.parse(text)), before);

  const changed = text.replace('"at":1', '"at":2').replace('"x","y"', '"x"');
  const now = reuseUnchanged(before, JSON.parse(changed));
  assert.deepEqual(now, JSON.parse(changed));
  assert.notEqual(now, before);
  assert.equal(now.rows[0], before.rows[0]);
  assert.notEqual(now.rows[1], before.rows[1]);
  assert.notEqual(now.rows[1].in, before.rows[1].in);
});

test("an array differs from an object, and a missing field from a null one", () => {
  const pairs = [
    ["[]", "{}"],
    ["{}", "[]"],
    ['["a"]', '{"0":"a"}'],
    ['{"a":null}', "{}"],
    ["{}", '{"a":null}'],
    ['{"a":null}', '{"b":null}'],
    ["[1,2]", "[1]"],
    ["null", "{}"],
    ['"1"', "1"],
  ] as const;
  for (const [before, now] of pairs)
    assert.deepEqual(
      reuseUnchanged(JSON.parse(before), JSON.parse(now)),
      JSON.parse(now),
      `${before} ${now}`,
    );
});
