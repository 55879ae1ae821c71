/**
 * Implements `LostVersionStore`: lists row versions that lost a conflict, and restores one as an ordinary
 * write.
 */
import { createHash } from "node:crypto";
import { type Version, writerOf, writtenAt } from "../../../core/active-active/version.ts";
import { databaseOf, type LostVersion, type TableRule } from "../../../core/model/database/active-active.ts";
import type { DataStore } from "../../../core/model/topology.ts";
import type { LostVersionStore } from "../../../ports/lost-versions.ts";
import { quoteIdentifier, quoteText } from "../server/quote.ts";
import type { Server } from "../server/server.ts";
import { Session } from "../server/session.ts";
import { textOptions } from "./merge-rows.ts";
import { asOwner, sharingConnection } from "./privileges.ts";
import { hasKey, type Query, registersOf, type SharedTable, schema, valueFrom } from "./shared-table.ts";
import { surveyTable } from "./survey.ts";

interface Row {
  readonly tab: string;
  readonly key: string;
  readonly part: string;
  readonly version: string;
  readonly winner: string;
  readonly row: LostVersion["values"];
  readonly instead: LostVersion["values"];
  readonly rule: TableRule["row"];
  readonly settled: string;
}

const shownMax = 500;
const queryTimeoutMs = 5000;

const idOf = ({ tab, key, part, version }: Row) =>
  createHash("sha256")
    .update(JSON.stringify([tab, key, part, version]))
    .digest("hex")
    .slice(0, 12);

export class LostVersions implements LostVersionStore {
  readonly #server: Server;

  constructor(server: Server) {
    this.#server = server;
  }

  async list(): Promise<readonly LostVersion[]> {
    return this.#inSession(async (session) => {
      const rows = await rowsIn(session);
      const numbers = await session.query<{ readonly number: number; readonly region: string }>(
        `select number, $1 as region from ${schema}.region union select number, region from ${schema}.readers
          union select unnest(former), region from ${schema}.readers`,
        [this.#store.members[0]?.region],
        queryTimeoutMs,
      );
      const regionOf = (version: Version) =>
        numbers.find(({ number }) => number === writerOf(version))?.region ?? `region ${writerOf(version)}`;
      return rows.map((row) => ({
        id: idOf(row),
        dataStore: this.#store.shared?.of ?? this.#store.name,
        table: row.tab,
        key: JSON.parse(row.key) as readonly string[],
        values: row.row,
        instead: row.instead,
        from: regionOf(Number(row.version)),
        at: writtenAt(Number(row.version)),
        winner: regionOf(Number(row.winner)),
        rule: row.rule,
        settled: row.settled,
      }));
    });
  }

  async resolve(id: string, resolution: "bring-back" | "leave", by: string): Promise<string> {
    return this.#inSession(async (session) => {
      const row = (await rowsIn(session)).find((one) => idOf(one) === id);
      if (!row) return `this region has no stored row version ${id}`;
      const rule = this.#store.shared?.tables[row.tab];
      const found = rule ? await surveyTable(queryOn(session), row.tab, rule) : null;
      if (resolution === "bring-back" && !found) return `${row.tab} is no longer replicated`;
      const columns = Object.keys(row.row ?? {});
      if (
        resolution === "bring-back" &&
        columns.length > 0 &&
        !found?.table.columns.some(({ name }) => columns.includes(name))
      )
        return `${row.tab} no longer has the column ${columns.join(", ")}: write the value with SQL`;
      const settled = `${resolution === "leave" ? "left as it is" : "brought back"} by ${by}`;
      // Without parameters, both statements run in one transaction.
      const markResolved = (write: string) =>
        session.query(
          `${write} update ${schema}.lost set settled = ${quoteText(settled)}, decided = clock_timestamp()
          where tab = ${quoteText(row.tab)} and key = ${quoteText(row.key)} and part = ${quoteText(row.part)} and version = ${row.version}`,
          [],
          queryTimeoutMs,
        );
      if (resolution === "leave" || !found) await markResolved("");
      else await this.#restoreVersion(found.table, row, markResolved);
      return "";
    });
  }

  async #restoreVersion(
    table: SharedTable,
    row: Row,
    markResolved: (write: string) => Promise<unknown>,
  ): Promise<void> {
    const admin = this.#server.openSession("holdfast-versions", databaseOf(this.#store));
    const values = `${quoteText(row.key)}, ${quoteText(JSON.stringify(row.row))}`;
    try {
      await asOwner(queryOn(admin), table, restoreSql(table, row), (name) =>
        markResolved(`select ${name}(${values});`),
      );
    } finally {
      admin.close();
    }
  }

  get #store(): DataStore {
    return this.#server.context.conf.store;
  }

  async #inSession<T>(work: (session: Session) => Promise<T>): Promise<T> {
    const session = new Session(() => [
      {
        ...sharingConnection(this.#server, databaseOf(this.#store)),
        options: textOptions,
        application_name: "holdfast-versions",
      },
    ]);
    try {
      return await work(session);
    } finally {
      session.close();
    }
  }
}

const queryOn =
  (session: Session): Query =>
  <R extends object>(text: string, values: readonly unknown[]) =>
    session.query<R & Record<string, unknown>>(text, values, queryTimeoutMs);

/** Returns one row per losing version, even if it lost several conflicts. Returns none on a standby. */
const rowsIn = (session: Session) =>
  session.query<Row & Record<string, unknown>>(
    `select * from (select distinct on (tab, key, part, version) * from ${schema}.lost order by tab, key, part, version, winner desc) each
      where not pg_is_in_recovery() order by version desc limit ${shownMax}`,
    [],
    queryTimeoutMs,
  );

/**
 * Writes the values `$2` under the key `$1` as a user would, so they become the newest version in all
 * regions.
 */
function restoreSql(table: SharedTable, { part, row }: Row): string {
  const [json, values] = ["$1", "$2"];
  if (row === null) return `delete from ${table.sql} r where ${hasKey(table, "r", json)}`;
  const known = table.columns.filter(({ name }) => Object.hasOwn(row, name));
  const keys = table.key.map(
    ({ name, type }, at) => [quoteIdentifier(name), `(${json}->>${at})::${type}`] as const,
  );
  const all = [
    ...keys,
    ...known.map((column) => [quoteIdentifier(column.name), valueFrom(table, column, values)] as const),
  ];
  const replaced = (registersOf(table).get(part) ?? []).filter(({ name }) => Object.hasOwn(row, name));
  const names = replaced.map(({ name }) => quoteIdentifier(name));
  const update =
    names.length === 0
      ? "nothing"
      : `update set ${names.map((name) => `${name} = excluded.${name}`).join(", ")}`;
  return `insert into ${table.sql} (${all.map(([name]) => name).join(", ")}) overriding system value
    select ${all.map(([, value]) => value).join(", ")} on conflict (${keys.map(([name]) => name).join(", ")}) do ${update}`;
}
