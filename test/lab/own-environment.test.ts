/** Isolating the lab from the user's shell environment. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { proxyFor } from "../../src/host/network/proxy.ts";
import {
  forgetPostgresVariables,
  prepareEnvironment,
  reachRegionsDirectly,
} from "../../src/lab/own-environment.ts";

test("the lab removes the shell's PostgreSQL connection variables", () => {
  const kept = { PATH: "/bin", HOLDFAST_PG_BIN: "/opt/pg" };
  const environment = { ...kept, PGHOST: "db.example", PGSSLMODE: "require", PGOPTIONS: "-c x=y" };
  forgetPostgresVariables(environment);
  assert.deepEqual(environment, kept);
});

test("traffic between the lab's regions bypasses the user's proxy", () => {
  for (const NO_PROXY of [undefined, "shop.example"]) {
    const environment: Record<string, string | undefined> = {
      HTTP_PROXY: "http://proxy.example:3128",
      NO_PROXY,
    };
    reachRegionsDirectly(environment);
    const ways = ["http://127.0.0.9:80/", "http://shop.example/"].map((url) => proxyFor(url, environment));
    assert.deepEqual(ways, [null, NO_PROXY ? null : "http://proxy.example:3128"]);
  }
});

test("PostgreSQL's user can enter the lab's directories, whatever root's umask is", (t) => {
  const before = process.umask(0o077);
  t.after(() => process.umask(before));
  prepareEnvironment();
  assert.equal(process.umask(), 0o022);
});
