/** The only standby of an asynchronous data store is maintained in every way, while a client in the primary's region writes. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { missingForNetworks } from "../../../src/lab/scenarios/requirements.ts";
import { Installation } from "../../cli/installation/installation.ts";
import { underWrites } from "../../cli/installation/ledger.ts";

const skip = missingForNetworks().join("; ") || false;

/** Corrupts a table that PostgreSQL has not read yet, and reads it. */
async function damageStandby(site: Installation): Promise<void> {
  const [program = "", ...prefix] = site.machines.prefix("east");
  const query = (sql: string) =>
    promisify(execFile)(program, [...prefix, "psql", site.databaseUrl("east", 7434), "-Atc", sql]);
  const table = "information_schema.sql_features";
  const { stdout } = await query(`select pg_relation_filepath('${table}')`);
  // `init` takes every data directory from its own host.
  const file = join(site.stateDir("west"), "pg-east", stdout.trim());
  writeFileSync(file, readFileSync(file).fill(0xff, 4096, 4104));
  await assert.rejects(query(`select count(*) from ${table}`), /invalid page/);
}

test("the only remote standby is rebooted, maintained, reseeded and restarted without a failed write", {
  skip,
}, async (t) => {
  using site = new Installation(["west", "east", "north"]);
  const { machines } = site;
  await machines.connect(site.home);
  await site.init();
  for (const host of ["east", "north"]) await site.join("west", host);
  await site.untilHealthy("east");
  const setStrict = (strict: boolean) =>
    site.apply("west", (topology) =>
      topology.set("DataStore", { replication: { asynchronous: { rpo: "5s", strict } }, walCopy: undefined }),
    );
  const untilRpo = (state: string | undefined) =>
    site.until("west", `the RPO's state is ${state}`, ({ rpo }) => rpo?.state === state);
  const powerOn = () => {
    machines.heal();
    site.boot("east");
  };
  const step = async (name: string, work: () => Promise<unknown>) => {
    const result = await underWrites([site.databaseUrl("west")], async () => {
      await work();
      await site.untilHealthy("west");
      await untilRpo(undefined);
    });
    t.diagnostic(`${name}: ${JSON.stringify(result)}`);
    assert.deepEqual([result.lost, result.bySecondWriter, result.errors], [0, 0, []], name);
  };
  const begin = ["maintenance", "east", "--begin", "--alone", "--reason", "upgrade"];
  await setStrict(false);

  await step("reseed", async () => {
    await damageStandby(site);
    await site.until("west", "pg-east is damaged", ({ members }) => members.some(({ damaged }) => damaged));
    await site.run("west", "reseed", "shop-db", "--region", "east", "--reason", "disk replaced");
  });
  await step("power failure", async () => {
    await machines.powerOff(["east"]);
    await untilRpo("off");
    powerOn();
  });
  await step("reboot", async () => {
    await site.run("east", "run", "--stop");
    await untilRpo("off");
    site.boot("east");
  });
  await step("maintenance for an upgrade", async () => {
    await site.run("west", ...begin);
    await site.run("east", "run", "--stop");
    await untilRpo("off");
    site.boot("east");
    await site.run("west", "maintenance", "east", "--end");
    await site.run("west", "upgrade", "--wait");
  });

  await setStrict(true);
  await step("ending a strict RPO write hold by starting maintenance", async () => {
    await machines.powerOff(["east"]);
    await untilRpo("held");
    await site.run("west", ...begin);
    await untilRpo("off");
    powerOn();
    await site.run("west", "maintenance", "east", "--end");
  });

  await setStrict(false);
  await step("restart", () => site.run("west", "restart"));
  site.hasPassed = true;
});
