/** The errors of `holdfast adopt` and `holdfast release` when there is nothing to adopt or release. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { exit } from "../../../src/cli/exit.ts";
import { writeOneRegion } from "../../cli/one-region.ts";
import { holdfast } from "../../cli/run.ts";

let cwd = "";

before(() => {
  cwd = mkdtempSync(join(tmpdir(), "holdfast-adopt-"));
  const more = `---
apiVersion: holdfast/v1
kind: DataStore
metadata: { name: shop-db }
spec:
  members: [{ name: pg-west, region: west, address: "127.0.0.1:5", gate: "127.0.0.1:6", dataDir: ./data }]
`;
  const ports = { agent: 1, origin: 2, http: 3, admin: 4 };
  writeOneRegion(cwd, { name: "adopt", leaseProfile: "balanced", ports, more });
});

after(() => rmSync(cwd, { recursive: true, force: true }));

test("an unknown data store or member is refused, and the known ones are listed", async () => {
  for (const command of ["adopt", "release"]) {
    const { code, stderr } = await holdfast([command, "nope"], { cwd });
    assert.equal(code, exit.invalid);
    assert.match(stderr, /no data store nope in holdfast\.yaml; known data stores: shop-db/);
  }
  const { code, stderr } = await holdfast(["adopt", "shop-db", "--member", "pg-east"], { cwd });
  assert.equal(code, exit.invalid);
  assert.match(stderr, /promotable members: pg-west/);
});

test("a directory without a cluster cannot be adopted, and a cluster that was never adopted cannot be released", async () => {
  const adopting = await holdfast(["adopt", "shop-db", "--dry-run"], { cwd });
  assert.equal(adopting.code, exit.failed);
  assert.match(
    adopting.stderr,
    /there is no PostgreSQL cluster in .*data: name its directory with --data-dir/,
  );
  const releasing = await holdfast(["release", "shop-db"], { cwd });
  assert.equal(releasing.code, exit.refused);
  assert.match(releasing.stderr, /no cluster of this host was adopted for shop-db/);
});

test("an external primary must be replicated before its writes are handed over", async () => {
  for (const [args, code, output] of [
    [["--from", "10.1.0.7"], exit.usage, /such as postgres:\/\/postgres@10\.1\.0\.7:5432/],
    [["--stop-command", "true"], exit.usage, /need --finish/],
    [
      ["--finish"],
      exit.refused,
      /pg-west does not replicate from an external primary: begin with "holdfast adopt shop-db --from/,
    ],
    [["--cancel"], exit.refused, /pg-west does not replicate from an external primary/],
  ] as const) {
    const run = await holdfast(["adopt", "shop-db", ...args], { cwd });
    assert.equal(run.code, code, run.stderr);
    assert.match(run.stderr, output);
  }
});
