/** When the primary changes, logical replication slots are synchronized, or reported as left behind. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { createCa, issueLeaf } from "../../../../../src/adapters/system/certificate-authority.ts";
import { Credentials } from "../../../../../src/host/trust/credentials.ts";
import { LiveTrust } from "../../../../../src/host/trust/live-trust.ts";
import { allInstallations, Lab } from "../../../../adapters/postgres/lab.ts";
import {
  followThroughChanges,
  majorOf,
  onProgress,
  seen,
  settings,
} from "../../../../adapters/postgres/replication/consumers.ts";
import { ok, within } from "../../../../contract/database.ts";

const installed = await allInstallations();

for (const { name, binDir } of installed.filter((one) => majorOf(one) < 17))
  test(`${name}: an unsynchronized logical slot stays readable on the former primary, or is dropped`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const a = await lab.open("pg-a", { settings });
    const b = await lab.open("pg-b", { settings });
    ok(await a.initialize({ epoch: 1 }, within(30_000)));
    ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
    ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress }, within(60_000)));
    const client = await lab.admin("pg-a");
    await client.query("select pg_create_logical_replication_slot('cdc', 'test_decoding')");
    await client.end();
    assert.deepEqual((await seen(a, ({ slots }) => slots !== undefined)).slots, ["cdc"]);

    ok(await a.stopGracefully(within(20_000)));
    ok(await b.seal({ basis: 1 }, within(10_000)));
    ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(10_000)));
    ok(await a.rejoin({ upstream: lab.upstream("pg-b", 2), onProgress }, within(60_000)));
    const isServedThere = !name.includes("PostgreSQL 15");
    const after = await seen(a, ({ slots, lostSlots }) => (isServedThere ? slots : lostSlots) !== undefined);
    const standby = await lab.admin("pg-a");
    const { rowCount } = await standby.query("select from pg_replication_slots where slot_type = 'logical'");
    await standby.end();
    assert.deepEqual(
      [after.slots, after.lostSlots, rowCount],
      isServedThere ? [["cdc"], undefined, 1] : [undefined, ["cdc"], 0],
    );
  });

for (const { name, binDir } of installed.filter((one) => majorOf(one) >= 17))
  test(`${name}: a client's slot is synchronized even if TLS is required`, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const authority = await createCa("lab");
    const identity = { topology: "lab", region: "here", role: "member", name: "pg-a" } as const;
    const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] });
    const texts = { leaf: key + certificate, authorities: authority.certificate, revoked: "" };
    const trust = new LiveTrust(new Credentials(texts));
    trust.isRequired = true;
    const a = await lab.open("pg-a", { settings, trust });
    ok(await a.initialize({ epoch: 1 }, within(30_000)));
    ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
    const client = await lab.admin("pg-a");
    await client.query("select pg_create_logical_replication_slot('cdc', 'test_decoding')");
    const isMarked = async () => {
      await a.inspect(1000);
      const { rows } = await client.query(
        "select failover from pg_replication_slots where slot_name = 'cdc'",
      );
      return rows[0].failover || undefined;
    };
    await until(isMarked, 100, within(20_000));
    await client.end();
  });

for (const { name, binDir } of installed.filter((one) => majorOf(one) >= 17))
  test(
    `${name}: a subscription misses nothing and gets nothing twice, across a switchover and a failover`,
    {
      timeout: 180_000,
    },
    () => followThroughChanges(binDir),
  );
