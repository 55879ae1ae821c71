/** The `backups` field: its defaults, its allowed locations, and the effect of changing it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { diffTopologies } from "../../../src/core/config/diff.ts";
import { compile, edit, exampleText, topologyOf } from "./text.ts";

const three = exampleText("three-regions.yaml");
const asking = (backups: string, text = three) =>
  edit(text, "  members: # the first", `  backups: ${backups}\n  members: # the first`);

test("the default age limits suit a daily backup and a weekly test", () => {
  const { dataStores } = topologyOf(asking("{ region: eu-north, folder: /srv/backups }"));
  assert.deepEqual(dataStores[0]?.backups, {
    region: "eu-north",
    folder: "/srv/backups",
    maxAgeMs: 26 * 3_600_000,
    testMaxAgeMs: 8 * 86_400_000,
  });
  assert.ok(!("backups" in (topologyOf(three).dataStores[0] ?? {})));
});

function refused(what: string, text: string, message: RegExp, hint: RegExp): void {
  test(what, () => {
    const compiled = compile(text);
    assert.ok(compiled.kind === "invalid");
    const [problem] = compiled.problems;
    assert.match(problem?.message ?? "", message);
    assert.match(problem?.hint ?? "", hint);
    assert.equal(compiled.problems.length, 1);
  });
}

refused(
  "backups in a region without a member are rejected",
  edit(
    asking("{ region: eu-north, folder: /srv/backups }"),
    / {4}- name: pg-north\n(?: {6}.*\n)+/.exec(three)![0],
    "",
  ),
  /but the data store has no member there/,
  /eu-west, eu-central/,
);
refused(
  "backups inside a data directory are rejected, because reseeding the member would delete them",
  asking("{ region: eu-north, folder: ./data/pg-north/backups }"),
  /one of the directories/,
  /each member, each edge and the backups of each data store need a separate directory: copying the primary replaces everything in the member's directory/,
);
refused(
  "a backup maxAge of 0s is rejected",
  asking("{ region: eu-north, folder: /srv/backups, maxAge: 0s }"),
  /maxAge|0s|1 ms|shorter/,
  /.*/,
);

test("changing the backup location warns that existing backups stay behind", () => {
  const before = topologyOf(asking("{ region: eu-north, folder: /srv/backups }"));
  const after = topologyOf(asking("{ region: eu-west, folder: /srv/backups, maxAge: 2d }"));
  assert.deepEqual(
    diffTopologies(before, after).map(({ path, beware }) => [path, beware]),
    [
      [
        "DataStore/orders-db backups.region",
        "existing backups stay in the old location, and Holdfast no longer checks them",
      ],
      ["DataStore/orders-db backups.maxAgeMs", ""],
    ],
  );
});
