/** An existing cluster is adopted and released through the CLI alone, with a real agent, fencer and edge. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "pg";
import { OldCluster } from "../../adapters/postgres/old-cluster.ts";
import type { Run } from "../../cli/run.ts";
import { AdoptingRegion } from "../../lab/adopting-region.ts";

/** Adds a row as the cluster's own user, and resolves with the row count. */
async function add(port: number): Promise<number> {
  const client = new Client({
    host: "127.0.0.1",
    port,
    user: "developer",
    password: "of developer",
    database: "shop",
  });
  client.on("error", () => undefined);
  try {
    await client.connect();
    await client.query("insert into kept default values");
    return (await client.query("select count(*)::int as n from kept")).rows[0].n;
  } finally {
    await client.end().catch(() => undefined);
  }
}

async function soon(port: number): Promise<number> {
  for (let tries = 0; tries < 50; tries++) {
    try {
      return await add(port);
    } catch {
      await sleep(200);
    }
  }
  return add(port);
}

function done({ code, stdout, stderr }: Run): void {
  assert.equal(code, 0, stdout + stderr);
}

test("holdfast adopt moves a running cluster's clients to an edge, release moves them back, and both can be repeated", {
  timeout: 180_000,
}, async () => {
  await using old = await OldCluster.make();
  for (const [database, statement] of [
    ["postgres", "create role developer login password 'of developer'"],
    ["postgres", "create database shop owner developer"],
    ["shop", "create table kept (id serial); alter table kept owner to developer"],
  ] as const) {
    const admin = await old.admin(database);
    await admin.query(statement);
    await admin.end();
  }
  using region = await AdoptingRegion.make(old);
  done(await region.adopt("--no-wait"));
  assert.equal(await add(old.port), 1);
  region.start();
  done(await region.adopt());
  assert.equal(await soon(region.port), 2);
  await assert.rejects(add(old.port));
  const released = await region.release();
  done(released);
  assert.equal(released.stderr, "");
  assert.equal(await add(old.port), 3);
  // Longer than a lease: neither agent nor fencer may stop a released cluster.
  const [looked] = await Promise.all([region.adopt("--dry-run"), sleep(6000)]);
  done(looked);
  assert.equal(await add(old.port), 4);

  done(await region.adoptAgain());
  assert.equal(await soon(region.port), 5);
  await assert.rejects(add(old.port));
});
