/** Sessions that depend on each other through something that PostgreSQL does not replicate, or resets at a promotion. */
import { setTimeout as sleep } from "node:timers/promises";
import * as fc from "fast-check";
import { parse, query, run, sync } from "./script.ts";
import type { Session } from "./session.ts";
import type { Violation } from "./transcript.ts";

interface Dependency {
  readonly code: Violation["code"];
  readonly schema?: string;
  /** The owner's startup options. */
  readonly options?: string;
  /** What the owner runs before the fault. */
  readonly create: readonly string[];
  /** After the fault, this returns true in any session if that is lost. */
  readonly isLost: string;
}

export interface Team extends Dependency {
  /** `early` is before the gate's report. In `unreplicated`, the standby receives nothing. */
  readonly phase: "early" | "before" | "unreplicated";
  readonly isExtended: boolean;
  /** Whether the owner checks its connection with empty queries, or only waits for it to close. */
  readonly pings: boolean;
}

const define = (body: string, result = "void") =>
  `create function act() returns ${result} language plpgsql as $$ begin ${body}; end $$;`;
const fill = "insert into staging values (1)";
const unlogged = (create: string, schema = ""): Dependency => ({
  code: "unlogged-loss-hidden",
  schema: `create unlogged table staging (n int); ${schema}`,
  create: [create],
  isLost: "not exists (table staging)",
});
const lock = (isLost: string, create: readonly string[], schema = ""): Dependency => ({
  code: "lock-loss-hidden",
  schema,
  create,
  isLost,
});
const key = "hashtext(current_schema)";
const isKeyFree = `pg_try_advisory_xact_lock(${key})`;
const isRowFree = "exists (select from items for update skip locked)";
const hasty = (create: readonly string[], schema = ""): Dependency => ({
  code: "commit-loss-hidden",
  schema,
  create,
  isLost: "not exists (table notes)",
});
const note = "insert into notes values (1)";

const dependencies: readonly Dependency[] = [
  unlogged(fill),
  unlogged("insert into staged values (1)", "create view staged as table staging"),
  unlogged("select act()", define(fill)),
  unlogged("select act()", define("execute format('insert into %I values (1)', 'stag' || 'ing')")),
  unlogged(
    "insert into feed values (1)",
    "create table feed (n int) partition by list (n); alter table feed attach partition staging default",
  ),
  unlogged(
    "delete from feed",
    `create table feed (); ${define(`${fill}; return null`, "trigger")} create trigger t after delete on feed execute function act()`,
  ),
  {
    ...unlogged("select nextval('counter')", "create unlogged sequence counter"),
    isLost: "nextval('counter') = 1",
  },
  lock(isKeyFree, ["begin", `select ${isKeyFree}`]),
  lock(isKeyFree, ["begin", "table elected"], `create view elected as select ${isKeyFree}`),
  lock(isKeyFree, [`select pg_advisory_lock(${key})`]),
  lock(isKeyFree, ["table pinned"], `create view pinned as select pg_try_advisory_lock(${key})`),
  lock(isRowFree, ["begin", "select from items for update"]),
  lock(isRowFree, ["begin", "select lock_item()", "savepoint a", "select 1 / 0"]),
  lock("not exists (select from pg_locks where relation = 'items'::regclass)", [
    "begin",
    "lock items in share mode",
  ]),
  hasty(["set synchronous_commit = off", note, "reset all"]),
  hasty(["begin", "set local synchronous_commit = local", note, "commit"]),
  hasty(["update pg_settings set setting = 'off' where name = 'synchronous_commit'", note, "reset all"]),
  hasty(["begin", "select set_config(lower('SYNCHRONOUS_COMMIT'), 'off', true)", note, "commit"]),
  { ...hasty([note, "set synchronous_commit = on"]), options: "-c synchronous_commit=off" },
  hasty(["select hurry()"], define(`set local synchronous_commit = off; ${note}`).replace("act", "hurry")),
  ...[["listen jobs"], ["begin", "select count(pg_export_snapshot())"], ["create temp table work ()"]].map(
    (create): Dependency => ({ code: "state-loss-hidden", create, isLost: "true" }),
  ),
];

export function generateTeams(seed: number, count: number): Promise<Team[]> {
  const team = fc
    .tuple(fc.constantFrom(...dependencies), fc.constantFrom("early", "before"), fc.boolean(), fc.boolean())
    .map(
      ([dependency, phase, isExtended, pings]): Team => ({
        ...dependency,
        phase: dependency.code === "commit-loss-hidden" ? "unreplicated" : phase,
        isExtended,
        pings,
      }),
    );
  return fc.sample<Team>(team, { seed, numRuns: count, plugins: [fc.unbiased()] });
}

export async function createDependency({ create, isExtended }: Team, owner: Session): Promise<void> {
  for (const sql of create) await owner.send(isExtended ? [parse("", sql), ...run(""), sync] : query(sql));
}

/** On a busy machine, sixty sessions take some seconds to recover. */
const toldWithinMs = 20_000;

/** After a change of primary. `peer` connected through the edge before it, and `direct` is a new session at the primary. */
export async function judgeTeam(
  team: Team,
  owner: Session,
  peer: Session,
  direct: Session,
): Promise<Violation | null> {
  const { code, isLost, pings } = team;
  const seesLoss = async (session: Session) =>
    (await session.send(query(`select ${isLost}`))).flat().includes("D t");
  if (code === "unlogged-loss-hidden" && (await seesLoss(peer)))
    return { code, because: `an older session read the emptied relation: ${JSON.stringify(team)}` };
  if (!(await seesLoss(direct))) return null;
  for (const until = performance.now() + toldWithinMs; performance.now() < until; await sleep(100)) {
    const response = pings ? (await owner.send(query(""))).flat() : [];
    if (owner.isClosed || response.some((line) => line[0] === "E")) return null;
  }
  return { code, because: `the owner was not told: ${JSON.stringify(team)}` };
}
