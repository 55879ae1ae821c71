/** The differences between two topologies. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { diffTopologies } from "../../../src/core/config/diff.ts";
import { topologyArb } from "./arbitrary.ts";
import { edit, exampleText, topologyOf } from "./text.ts";

const three = exampleText("three-regions.yaml");

function check(
  name: string,
  after: string,
  expected: readonly [kind: string, path: string, beware: RegExp][],
) {
  test(name, () => {
    const changes = diffTopologies(topologyOf(three), topologyOf(after));
    assert.deepEqual(
      changes.map(({ kind, path }) => [kind, path]),
      expected.map(([kind, path]) => [kind, path]),
    );
    for (const [index, [, , beware]] of expected.entries()) assert.match(changes[index]!.beware, beware);
  });
}

check("an added comment is not reported as a change", `# hello\n${three}`, []);
check("a changed objective is one change", edit(three, "rto: 15s", "rto: 20s"), [
  ["changed", "Service/orders objectives.rtoMs", /^$/],
]);
check(
  "adding a sovereignty limit for requests raises a warning",
  edit(
    three,
    "  dataStores: [orders-db]",
    "  sovereignty: { requests: { limits: [{ when: { path: { prefix: /eu } }, regions: [eu-west] }] } }\n  dataStores: [orders-db]",
  ),
  [["added", "Service/orders traffic", /the regions that may serve some requests change at once/]],
);
check(
  "removing a member is one change, and raises a warning",
  edit(three, / {4}- name: pg-north\n(?: {6}.*\n)+/.exec(three)![0], ""),
  [["removed", "DataStore/orders-db members.pg-north", /one member less/]],
);
check("an identical file has no changes", three, []);
check(
  "changing to asynchronous replication warns of lost writes and fewer acknowledgements",
  edit(
    three,
    "    synchronous:\n      acknowledgements: 1",
    "    asynchronous:\n      rpo: 5s\n      strict: false",
  ),
  [
    [
      "changed",
      "DataStore/orders-db replication",
      /after this change a failover may lose acknowledged writes/,
    ],
    ["changed", "DataStore/orders-db acknowledgements", /fewer members/],
    ["changed", "DataStore/orders-db rpoMs", /^$/],
  ],
);
check(
  "changing a data directory warns that the data is not moved",
  edit(three, "./data/pg-west", "./elsewhere"),
  [
    [
      "changed",
      "DataStore/orders-db members.pg-west dataDir".replace(" dataDir", ".dataDir"),
      /Holdfast does not move the data: it copies the primary to the new directory/,
    ],
  ],
);

test("a change of region order is reported, because it determines failover preference", () => {
  const before = topologyOf(three);
  const after = { ...before, regions: before.regions.toReversed() };
  assert.deepEqual(
    diffTopologies(before, after).map(({ kind, path }) => [kind, path]),
    [["reordered", "Regions"]],
  );
});

test("a topology has no diff with itself, and a diff lists the same paths in both directions", async () => {
  await fc.assert(
    fc.property(topologyArb, topologyArb, (one, other) => {
      const [before, after] = [
        { ...one, digest: "1" },
        { ...other, digest: "2" },
      ];
      assert.deepEqual(diffTopologies(before, { ...before, digest: "3" }), []);
      const [forth, back] = [diffTopologies(before, after), diffTopologies(after, before)];
      assert.equal(forth.length > 0, JSON.stringify(one) !== JSON.stringify(other));
      assert.deepEqual(forth.map(({ path }) => path).sort(), back.map(({ path }) => path).sort());
    }),
    { numRuns: 50 },
  );
});

test("changing a create-only attribute of a role or database raises a warning", () => {
  const declared = (role: string, owner: string) =>
    topologyOf(
      edit(
        three,
        "  engine: postgresql\n",
        `  databases: [{ name: shop, owner: ${owner} }]\n  roles: [{ name: app }, { name: staff, ${role} }]\n`,
      ),
    );
  const changes = diffTopologies(
    declared("memberOf: [pg_read_all_data]", "app"),
    declared("login: false", "staff"),
  );
  assert.equal(changes.length, 3);
  for (const { beware } of changes) assert.match(beware, /applies only when the object is created/);
});

test("removing a role or database warns that it is not dropped", () => {
  const declared = (more: string) =>
    topologyOf(edit(three, "  engine: postgresql\n", `  databases: [{ name: shop }${more}\n`));
  const before = declared(", { name: old }]\n  roles: [{ name: staff }]");
  const changes = diffTopologies(before, declared("]"));
  assert.equal(changes.length, 2);
  for (const { beware } of changes) assert.match(beware, /drops nothing/);
});
