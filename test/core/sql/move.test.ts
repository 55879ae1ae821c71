/** A session moves only if all of its state can be restored. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { decideMove, type StateItem } from "../../../src/core/sql/move.ts";

const holding = (what: string, name: string, value: string | null = null): StateItem => ({
  what,
  name,
  value,
  types: [],
});
const who = holding("user", "app");

const setting: fc.Arbitrary<StateItem> = fc.record({
  what: fc.constant("setting"),
  name: fc.constantFrom("role", "search_path", "client_encoding", "timezone", "app.tenant", "app.Mandant"),
  value: fc.option(fc.string()),
  types: fc.constant([]),
});
const statement: fc.Arbitrary<StateItem> = fc.record({
  what: fc.constantFrom("prepared", "unnamed"),
  name: fc.string(),
  value: fc.string(),
  types: fc.array(fc.nat()),
});
const known = fc.array(fc.oneof(setting, statement), { maxLength: 20 });

test("a session with unknown state never moves (MOVE-SQL-1)", async () => {
  const words = ["setting", "prepared", "unnamed", "sql-prepared", "user"];
  const unknown = fc.string().filter((word) => !words.includes(word));
  await fc.assert(
    fc.property(known, unknown, fc.nat(), (items, what, at) => {
      const all = items.toSpliced(at % (items.length + 1), 0, holding(what, "it"), who);
      assert.equal(decideMove(all, "app").kind, "stays");
    }),
  );
});

test("all settings and statements are restored, the encoding first and the role last (MOVE-SQL-2)", async () => {
  await fc.assert(
    fc.property(known, (items) => {
      const decision = decideMove([who, ...items], "app");
      const hides = items.some(
        ({ name, value }) => name === "search_path" && /,.*pg_catalog/s.test(value ?? ""),
      );
      if (hides) return;
      assert.ok(decision.kind === "moves");
      const { settings, statements, unnamed } = decision.remake;
      const given = items.flatMap(({ what, name, value }) =>
        what === "setting" && value !== null ? [`${name}=${value}`] : [],
      );
      assert.deepEqual(settings.map((pair) => pair.join("=")).sort(), given.sort());
      const names = settings.map(([name]) => name);
      assert.ok(
        !names.slice(names.indexOf("role")).some((name) => names.includes("role") && name !== "role"),
      );
      const others = names.findIndex((name) => name !== "client_encoding");
      assert.ok(others < 0 || !names.slice(others).includes("client_encoding"));
      assert.equal(statements.length, items.filter(({ what }) => what === "prepared").length);
      assert.equal(
        unnamed !== null,
        items.some(({ what }) => what === "unnamed"),
      );
    }),
  );
});

const stays: Readonly<Record<string, readonly StateItem[]>> = {
  "whose user is not reported": [],
  "that runs as another user": [holding("user", "other")],
  "with a temporary table": [who, holding("temporary", "t")],
  "that has run LISTEN": [who, holding("channel", "news")],
  "with a lock": [who, holding("lock", "7")],
  "whose search_path hides pg_catalog": [who, holding("setting", "search_path", "mine, pg_catalog")],
  "with a setting that has a strange name": [who, holding("setting", "app.te'nant", "7")],
  "with a PREPARE among other statements": [
    who,
    holding("prepared-in-batch", "p", "prepare p as select 1; drop table t"),
  ],
  "with too many statements": [
    who,
    ...Array.from({ length: 1001 }, (_, n) => holding("prepared", `s${n}`, "x")),
  ],
  "whose prepared statements are too large": [who, holding("prepared", "s", "x".repeat(1_100_000))],
};
for (const [what, items] of Object.entries(stays))
  test(`a session ${what} is not moved`, () => {
    assert.equal(decideMove(items, "app").kind, "stays");
  });

test("a session's SQL PREPARE is executed again after a move", () => {
  const prepare = "PREPARE p (int) AS select $1;";
  const decision = decideMove([who, holding("sql-prepared", "p", prepare)], "app");
  assert.ok(decision.kind === "moves");
  assert.deepEqual(decision.remake.statements, [{ name: "", text: prepare, types: [], parameterTypes: [] }]);
});
