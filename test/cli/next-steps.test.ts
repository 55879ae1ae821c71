/**
 * The next steps that `holdfast init` prints: following them in order never replaces existing data with an
 * empty database.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { emptyStore, nextSteps } from "../../src/cli/setup/next-steps.ts";
import type { StatusView } from "../../src/core/model/status.ts";

const output = {
  store: "shop-db",
  clusters: [{ name: "15/main", port: "5432", dataDir: "/var/lib/postgresql/15/main", isEmpty: false }],
  invitations: [{ region: "east", command: "holdfast join holdfast-A" }],
  isStarted: true,
  until: "12:00 UTC",
};

test("the adopt command is printed before the join commands", () => {
  assert.match(
    nextSteps(output),
    /shop-db is created empty[\s\S]* run this first:[\s\S]*holdfast adopt shop-db --no-wait --data-dir \/var\/lib\/postgresql\/15\/main\n[\s\S]*holdfast join/,
  );
  assert.match(
    nextSteps({ ...output, clusters: [] }),
    /is created empty[\s\S]*run "holdfast adopt \S+" before[\s\S]*holdfast join/,
  );
  assert.doesNotMatch(nextSteps({ ...output, store: null }), /empty|adopt/);
});

test("a host that was not started is told to start before the others join", () => {
  assert.match(nextSteps({ ...output, isStarted: false }), /^\nStart this host first[\s\S]*holdfast join/);
  assert.doesNotMatch(nextSteps(output), /--no-start/);
});

test("a data store begins empty unless it has a lease, or a cluster to adopt", () => {
  const viewOf = (phase: string, adoption?: string) =>
    ({ dataStores: [{ name: "shop-db", phase, members: [{ adoption }] }] }) as unknown as StatusView;
  assert.equal(emptyStore(["shop-db"], null), "shop-db");
  assert.equal(emptyStore(["shop-db"], viewOf("none")), "shop-db");
  assert.equal(emptyStore(["shop-db"], viewOf("committed")), null);
  assert.equal(emptyStore(["shop-db"], viewOf("none", "its cluster runs as before")), null);
});
