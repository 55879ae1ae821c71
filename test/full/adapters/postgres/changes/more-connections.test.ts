/**
 * `max_connections` is raised while only two of three agents have the new topology: real members restart in the order of `decideRestart`, the primary
 * hands over, and no replay stops.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { minimumSettingsFor } from "../../../../../src/core/decide/hot-standby-settings.ts";
import { decideRestart } from "../../../../../src/core/decide/restart.ts";
import type { LeaseRecord, MemberReport, MemberRestart } from "../../../../../src/core/model/record.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

const names = ["pg-a", "pg-b", "pg-c"] as const;
type Name = (typeof names)[number];
const onProgress = () => undefined;

const [first] = await installations();
assert.ok(first);

test("a rolling restart that raises max_connections pauses no standby's replay, even if one agent has the old topology", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(first.binDir, [...names]);
  const members = new Map(names.map((name, index) => [name, index])) as ReadonlyMap<Name, number>;
  const open = [...(await lab.cluster(1))];
  const at = (name: Name) => open[members.get(name) ?? 0] as Database;
  // The new topology reaches the agents of the primary and of one standby.
  for (const name of ["pg-a", "pg-b"] as const) {
    await at(name).close();
    open[members.get(name) ?? 0] = await lab.open(name, { settings: { max_connections: "130" } });
  }

  const reportsOf = async () => {
    const found = new Map<string, MemberReport>();
    for (const name of names) found.set(name, (await at(name).inspect(1000)) as unknown as MemberReport);
    return found;
  };
  const wanted = await until(
    async () => {
      const reports = await reportsOf();
      return [...reports.values()].every(({ coupled }) => coupled) ? reports : undefined;
    },
    100,
    within(20_000),
  );
  assert.equal(wanted.get("pg-a")?.coupled?.wants?.max_connections, 130);

  const lease = { epoch: 1, holder: "pg-a", durable: { standbys: [] } } as unknown as LeaseRecord;
  const done: Name[] = [];
  const nextTurn = () =>
    until<MemberRestart>(
      async () => {
        const progress = { members: names, done, turn: null };
        const facts = {
          dataStore: lab.store,
          lease,
          reports: await reportsOf(),
          progress,
          canHandOver: true,
        };
        const decision = decideRestart(facts);
        return decision.kind === "restart" ? decision.next : undefined;
      },
      100,
      within(30_000),
    );
  for (;;) {
    const { member, how } = await nextTurn();
    if (how !== "start") break;
    const atLeast = minimumSettingsFor(member, await reportsOf());
    ok(await at(member as Name).restart({ as: "standby", ...(atLeast && { atLeast }) }, within(30_000)));
    done.push(member as Name);
  }
  assert.deepEqual(done, ["pg-b", "pg-c"]);

  ok(await at("pg-a").stopGracefully(within(20_000)));
  ok(await at("pg-b").promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(10_000)));
  const upstream = lab.upstream("pg-b", 2);
  ok(await at("pg-c").rejoin({ upstream, onProgress }, within(60_000)));
  ok(await at("pg-a").rejoin({ upstream, onProgress }, within(60_000)));
  const writer = await lab.client("pg-b");
  await writer.query("create table after (id int)");
  await writer.end();
  for (const name of names) {
    const admin = await lab.admin(name);
    const isThere = async () =>
      (await admin.query("select to_regclass('after') is not null as there")).rows[0].there
        ? true
        : undefined;
    await until(isThere, 50, within(10_000));
    const { rows } = await admin.query(
      `select current_setting('max_connections') as connections,
         case when pg_is_in_recovery() then pg_get_wal_replay_pause_state() else 'not paused' end as pause`,
    );
    await admin.end();
    assert.deepEqual(rows, [{ connections: "130", pause: "not paused" }], name);
    const log = readFileSync(`${lab.member(name).dataDir}.holdfast/postgresql.log`, "utf8");
    assert.doesNotMatch(log, /insufficient parameter settings/, name);
  }
});

test("a standby starts with lower settings if its host is too small for those of other members", {
  timeout: 120_000,
}, async () => {
  await using lab = await Lab.make(first.binDir, ["pg-a", "pg-b"]);
  const [, b] = await lab.cluster(1);
  assert.ok(b);
  // No host can run this: with the other processes, it exceeds PostgreSQL's maximum.
  const coupled = { max_connections: 262_143 };
  ok(await b.restart({ as: "standby", atLeast: coupled }, within(30_000)));
  ok(await b.end(within(10_000)));
  const upstream = { ...lab.upstream("pg-a", 1), coupled };
  ok(await b.rejoin({ upstream, onProgress }, within(60_000)));
  // A failover may need it at once.
  ok(await b.end(within(10_000)));
  ok(await b.startSealed({ basis: 5 }, within(30_000)));
});
