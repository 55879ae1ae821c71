/** The recipes for RDS and Aurora, with the real AWS CLI. `aws.ts` says what stands in for AWS. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import pg from "pg";
import { eventually } from "../../eventually.ts";
import { settings, skip, startAws } from "./aws.ts";
import { mariadb, postgresql, type Server } from "./servers.ts";
import { type Region, regions, type Staging, startStaging } from "./staging.ts";

const usual = { west: "us-west-2", east: "us-east-1" };
const parameterOf = (call: URLSearchParams) =>
  ["Name", "Value"].map((part) => call.get(`Parameters.Parameter.1.Parameter${part}`)).join(" = ");
const setInPostgres = ({ sql }: Staging, region: Region, call: URLSearchParams) =>
  sql(region, `alter system set ${parameterOf(call)}; select pg_reload_conf()`);
const memberIn = (aws: Readonly<Record<Region, string>>, region: string) =>
  aws.west === region ? "west" : "east";

async function keepsContract({ contract }: Staging, has: Parameters<Staging["contract"]>[0]) {
  const { code, stdout, stderr } = await contract(has);
  assert.equal(code, 0, stdout + stderr);
}

/** A primary in west and its read replica in east, each with its own parameter group. */
async function startRds(
  t: TestContext,
  { engine, server, recipe, aws }: { engine: string; server: Server; recipe: string; aws: typeof usual },
  apply: (staging: Staging, region: Region, call: URLSearchParams) => Promise<unknown>,
) {
  const isChina = aws.west.startsWith("cn-");
  const host = (region: Region) =>
    `${region}.c0ffee.${isChina ? `rds.${aws[region]}.amazonaws.com.cn` : `${aws[region]}.rds.amazonaws.com`}`;
  const staging = await startStaging(t, server, recipe, { west: host("west"), east: host("east") });
  staging.file("settings", settings);
  const retentions: (string | null)[] = [];
  const cloud = await startAws(t, (call, region) => {
    if (call.get("Action") === "PromoteReadReplica") retentions.push(call.get("BackupRetentionPeriod"));
    return apply(staging, memberIn(aws, region), call);
  });
  for (const region of regions)
    await cloud.rds(
      aws[region],
      `create-db-parameter-group --db-parameter-group-name ${region} --db-parameter-group-family ${engine} --description test`,
    );
  const create = (name: string) =>
    cloud.rds(
      aws.west,
      `create-db-instance --db-instance-identifier ${name} --engine ${engine} --engine-version 1 --db-instance-class db.t3.micro --db-parameter-group-name west --backup-retention-period 14`,
    );
  const { DBInstanceArn } = JSON.parse((await create("west")).stdout).DBInstance;
  await cloud.rds(
    aws.east,
    `create-db-instance-read-replica --db-instance-identifier east --source-db-instance-identifier ${DBInstanceArn} --db-parameter-group-name east`,
  );
  return { staging, cloud, create, retentions };
}

test("rds.sh fences and promotes through the AWS CLI, at the endpoints of China", { skip }, async (t) => {
  const aws = { west: "cn-northwest-1", east: "cn-north-1" };
  // No SUPER, which RDS does not grant.
  const server = mariadb("replica monitor, event");
  const { staging, cloud } = await startRds(
    t,
    { engine: "mariadb", server, recipe: "rds.sh", aws },
    ({ sql }, region, call) =>
      sql(
        region,
        call.get("Action") === "PromoteReadReplica"
          ? "stop slave; reset slave all; set global read_only = 0"
          : `set global ${parameterOf(call)}`,
      ),
  );
  const { sql, command } = staging;

  await t.test("a replica is not promoted before it has applied its relay log", async () => {
    await sql("east", "set sql_log_bin = 0; insert into shop.orders values (1)");
    await sql("west", "insert into shop.orders values (1)");
    await eventually("the SQL thread stops", 30_000, async () =>
      /1062/.test(await command("status", "east")),
    );
    await assert.rejects(command("promote", "east"), /1062/);
    assert.deepEqual(cloud.calls, []);
    await sql("east", "set sql_log_bin = 0; delete from shop.orders; start slave sql_thread");
  });

  await t.test("promote undoes a fence that the instance did not confirm", async () => {
    await sql("west", "set sql_log_bin = 0; alter user holdfast account lock");
    await assert.rejects(command("fence", "west"), /does not confirm/);
    await sql("west", "set sql_log_bin = 0; alter user holdfast account unlock");
    await command("promote", "west");
    await cloud.applied();
    assert.equal(await sql("west", "select @@read_only + 0"), "0");
  });

  await t.test("it keeps the contract", async () => {
    await keepsContract(staging, { rejoin: false, stop: false });
    assert.deepEqual(
      cloud.calls.filter((call) => call.startsWith("Promote")),
      ["PromoteReadReplica cn-north-1"],
    );
  });
});

test("rds-postgresql.sh fences and promotes through the AWS CLI", { skip }, async (t) => {
  const { staging, cloud, create, retentions } = await startRds(
    t,
    { engine: "postgres", server: postgresql, recipe: "rds-postgresql.sh", aws: usual },
    (on, region, call) =>
      call.get("Action") === "PromoteReadReplica"
        ? on.sql(region, "select pg_promote()")
        : setInPostgres(on, region, call),
  );
  const { command } = staging;

  await t.test("the fence ends a transaction that was open", async () => {
    const client = new pg.Client("postgres://app@127.0.0.1:23301/shop").on("error", () => {});
    await client.connect();
    await client.query("begin; insert into orders default values");
    await command("fence", "west");
    await assert.rejects(client.query("commit"));
    await command("promote", "west");
    await cloud.applied();
  });

  await t.test("it keeps the contract", () => keepsContract(staging, { rejoin: false, stop: true }));

  await t.test("the new primary keeps its backups as long as the old one", () =>
    assert.deepEqual(retentions, ["14"]),
  );

  await t.test("only instance and cluster endpoints are accepted", async () => {
    const status = (host: string) => command("status", "west", "west", { HOLDFAST_MEMBER_HOST: host });
    for (const id of ["proxy-c0ffee", "cluster-ro-c0ffee", "cluster-custom-c0ffee"])
      assert.match(await status(`west.${id}.us-west-2.rds.amazonaws.com`), /is no endpoint/);
    const script = '. ../aws.sh; echo "$region"';
    const host = "west.c0ffee.eusc-de-east-1.rds.amazonaws.eu";
    assert.equal(await staging.shell("west", `HOLDFAST_MEMBER_HOST=${host}; ${script}`), "eusc-de-east-1");
  });

  await t.test("the fence changes no parameter group that another instance uses", async () => {
    await create("billing");
    const before = cloud.calls.length;
    await assert.rejects(command("fence", "west"), /billing/);
    assert.equal(cloud.calls.length, before);
  });
});

/** Aurora's function for the member's own region, as PostgreSQL's streaming replication would fill it. */
const globalStatus = `create function aurora_global_db_status(out aws_region text, out highest_lsn_written bigint,
    out durability_lag_in_msec int, out rpo_lag_in_msec int) language sql as $$
  select case inet_server_port() when 23301 then '${usual.west}' else '${usual.east}' end,
    case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_lsn() end - '0/0', lag, lag
  from (select case when pg_is_in_recovery() then 0 else -1 end) as one (lag) $$`;

test("aurora.sh keeps the contract, with a switchover and then a failover", { skip }, async (t) => {
  const host = (region: Region) => `${region}.cluster-c0ffee.${usual[region]}.rds.amazonaws.com`;
  // Aurora replaces the storage of a former primary when that returns.
  const start = `if [ -e replace ]; then rm -r replace data; HOLDFAST_PRIMARY_PORT=23301; ${postgresql.createReplica}; else ${postgresql.start}; fi`;
  const staging = await startStaging(t, { ...postgresql, start }, "aurora.sh", {
    west: host("west"),
    east: host("east"),
  });
  const { sql, shell, file } = staging;
  file("settings", settings);
  await sql("west", globalStatus);
  const cloud = await startAws(t, async (call, region) => {
    const target = call.get("TargetDbClusterIdentifier");
    if (!target) return setInPostgres(staging, memberIn(usual, region), call);
    const [from, to] = target.endsWith(":cluster:east") ? regions : (["east", "west"] as const);
    if (call.get("AllowDataLoss") === "true") await shell(from, "touch replace");
    else {
      await shell(from, `${postgresql.stop}; touch data/standby.signal; ${postgresql.start}`);
      await sql(
        from,
        "alter system set primary_conninfo = 'host=127.0.0.1 port=23302 user=postgres'; select pg_reload_conf()",
      );
    }
    return sql(to, "select pg_promote()");
  });
  await cloud.rds(
    usual.west,
    "create-global-cluster --global-cluster-identifier crm --engine aurora-postgresql",
  );
  for (const region of regions) {
    const group = `--db-cluster-parameter-group-name ${region}`;
    await cloud.rds(
      usual[region],
      `create-db-cluster-parameter-group ${group} --db-parameter-group-family aurora-postgresql15 --description test`,
    );
    await cloud.rds(
      usual[region],
      `create-db-cluster --db-cluster-identifier ${region} --global-cluster-identifier crm --engine aurora-postgresql ${group}
      --master-username postgres --master-user-password testing123`,
    );
  }
  await keepsContract(staging, { rejoin: true, stop: true });
  // A planned change, in which the old primary refuses one connection.
  await staging.command("fence", "west");
  await staging.command("promote", "east", "west", {
    HOLDFAST_CHANGE: "switchover",
    HOLDFAST_PRIMARY_PORT: "23399",
  });
  assert.deepEqual(
    cloud.calls.filter((call) => call.includes("GlobalCluster")),
    [
      "SwitchoverGlobalCluster us-west-2",
      "FailoverGlobalCluster us-west-2",
      "SwitchoverGlobalCluster us-west-2",
    ],
  );
});
