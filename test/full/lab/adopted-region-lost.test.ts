/**
 * An adopted cluster's region is lost right after the adoption; it returns, becomes primary again, and is
 * released.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { Client } from "pg";
import { killTree } from "../../../src/adapters/postgres/server/process/process-tree.ts";
import { OldCluster } from "../../adapters/postgres/old-cluster.ts";
import { eventually } from "../../eventually.ts";
import { CopyingRegions, done } from "../../lab/copying-regions.ts";

const protectedText = /if it fails now, (central|west) takes over/;

test("nothing is missing after the loss of the region, and the cluster is an ordinary one again after its release", {
  timeout: 240_000,
}, async () => {
  await using old = await OldCluster.make();
  for (const [database, statement] of [
    ["postgres", "create role developer login password 'of developer'"],
    ["postgres", "create database shop owner developer"],
    ["shop", "create table kept (n int primary key); alter table kept owner to developer"],
  ] as const) {
    const admin = await old.admin(database);
    await admin.query(statement);
    await admin.end();
  }
  await using regions = await CopyingRegions.make("", true);
  const acknowledged: number[] = [];
  /** Adds rows with the cluster's own role, as its clients do. */
  const write = async (port: number) => {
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
      for (let rows = 0; rows < 20; rows++) {
        const next = (acknowledged.at(-1) ?? 0) + 1;
        await client.query("insert into kept values ($1) on conflict do nothing", [next]);
        acknowledged.push(next);
      }
      const { rows } = await client.query("select n from kept order by n");
      assert.deepEqual(
        rows.map(({ n }) => n),
        acknowledged,
      );
    } finally {
      await client.end().catch(() => undefined);
    }
  };
  const isWritten = (port: number) => () =>
    write(port).then(
      () => true,
      (error: Error) => {
        if (error instanceof assert.AssertionError) throw error;
        return false;
      },
    );

  await write(old.port);
  const folder = ["--data-dir", old.dataDir];
  done(await regions.adopt(...folder, "--no-wait"));
  await regions.start();
  done(await regions.adopt(...folder));
  await eventually("it is protected", 60_000, async () =>
    protectedText.test((await regions.status()).stdout),
  );
  await write(regions.port);

  regions.killRegion("west");
  await killTree(
    { dataDir: old.dataDir, pidFile: join(old.dataDir, "postmaster.pid") },
    AbortSignal.timeout(5000),
  );
  await eventually("the other region serves writes", 60_000, isWritten(regions.secondPort));

  regions.startRegion("west");
  await eventually("it is back", 90_000, async () => protectedText.test((await regions.status()).stdout));
  done(await regions.switchover("west"));
  await eventually("it serves writes", 30_000, isWritten(regions.port));
  done(await regions.release());
  await write(old.port);
});
