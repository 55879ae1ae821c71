/** Tests the generated configuration. PostgreSQL queries DNS only for host names that the agent could not resolve. */
import assert from "node:assert/strict";
import test from "node:test";
import {
  conninfo,
  hbaConf,
  postgresqlConf,
  type ServerConfig,
} from "../../../../src/adapters/postgres/server/settings/settings.ts";
import { mergeUserSettings } from "../../../../src/adapters/postgres/server/settings/user-settings.ts";

const member = (name: string, host: string) => ({
  name,
  region: name,
  address: { host, port: 5432 },
  gate: { host, port: 5433 },
  dataDir: `/data/${name}`,
  promotable: true,
});
const west = member("pg-west", "west.test");
const north = member("pg-north", "10.3.0.7");
const place: ServerConfig = {
  member: west,
  store: { name: "orders-db", members: [west, north] } as unknown as ServerConfig["store"],
  socketDir: "/data/socket",
  database: "orders",
  appRole: "app",
  replicationFrom: [],
  overrides: {},
};
const upstream = { member: "pg-west", address: west.address, epoch: 3 };

test("a standby connects to the resolved address without a DNS query", () => {
  const reported = conninfo(place, upstream, "/data/pass", { preferred: null, resolved: ["10.1.0.7"] });
  assert.match(reported, /^host='west\.test' port='5432' hostaddr='10\.1\.0\.7' /);
});

test("every address of a host is tried", () => {
  const reported = conninfo(place, upstream, "/data/pass", {
    preferred: null,
    resolved: ["10.1.0.7", "fd00::7"],
  });
  assert.match(reported, /^host='west\.test,west\.test' port='5432,5432' hostaddr='10\.1\.0\.7,fd00::7' /);
});

test("a temporary address is tried before the upstream's own", () => {
  const preferred = { host: "127.0.0.1", port: 6000 };
  const reported = conninfo(place, upstream, "/data/pass", { preferred, resolved: ["10.1.0.7"] });
  assert.match(reported, /^host='127\.0\.0\.1,west\.test' port='6000,5432' hostaddr=',10\.1\.0\.7' /);
});

test("an unresolved host name is passed without hostaddr", () => {
  assert.match(conninfo(place, upstream, "/data/pass"), /^host='west\.test' port='5432' user=/);
});

test("resolved addresses precede host names in pg_hba.conf, and are used in listen_addresses", () => {
  const found = new Map([["west.test", ["10.1.0.7", "fd00::7"]]]);
  const lines = hbaConf(place, found).split("\n");
  const lineOf = (host: string) =>
    lines.findIndex((line) => line.startsWith(`host replication replicator ${host} `));
  assert.ok(0 < lineOf("10.1.0.7/32") && lineOf("10.1.0.7/32") < lineOf("west.test"));
  assert.ok(0 < lineOf("fd00::7/128") && lineOf("fd00::7/128") < lineOf("west.test"));
  assert.ok(0 < lineOf("10.3.0.7/32"), "an address of the topology is one");
  assert.match(postgresqlConf(place, found), /^listen_addresses = '10\.1\.0\.7,fd00::7'$/m);
  assert.match(postgresqlConf(place), /^listen_addresses = 'west\.test'$/m);
});

test("libraries that a user preloads are loaded beside our own", () => {
  const overrides = { shared_preload_libraries: "auto_explain, pg_stat_statements" };
  const line = /^shared_preload_libraries = 'libpqwalreceiver, plpgsql, auto_explain, pg_stat_statements'$/m;
  assert.match(postgresqlConf({ ...place, overrides }), line);
});

test("a topology's hba rules follow Holdfast's, and admit no client as an agent or a member", () => {
  const hba = ["host all all 0.0.0.0/0 scram-sha-256"];
  const lines = hbaConf({ ...place, store: { ...place.store, hba } }, new Map())
    .trimEnd()
    .split("\n");
  const own = "host all,replication holdfast,replicator,holdfast_reader,holdfast_shared all reject";
  assert.deepEqual(lines.slice(-2), [own, ...hba]);
  assert.doesNotMatch(hbaConf(place, new Map()), /reject/);
});

test("the settings of an agent win over those of the topology", () => {
  const output = {
    settings: { work_mem: "5MB", jit: "off" },
    preload: ["auto_explain", "pg_stat_statements"],
  };
  assert.deepEqual(mergeUserSettings(output, { Work_Mem: "9MB" }), {
    work_mem: "9MB",
    jit: "off",
    shared_preload_libraries: "auto_explain, pg_stat_statements",
  });
});
