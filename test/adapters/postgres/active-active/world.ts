/** Several regions as databases of one PostgreSQL, and clocks that a test sets. */
import { Client } from "pg";
import { captureSetupSql, captureSql } from "../../../../src/adapters/postgres/active-active/capture.ts";
import {
  type ChangedRow,
  type Cursor,
  changesFunction,
  changesSince,
  cursorAt,
  readChanges,
  type SentRow,
} from "../../../../src/adapters/postgres/active-active/changes.ts";
import {
  type MergeResult,
  mergeOptions,
  mergeRemoteRows,
  newMergeTuning,
  textOptions,
} from "../../../../src/adapters/postgres/active-active/merge-rows.ts";
import { makeRole } from "../../../../src/adapters/postgres/active-active/privileges.ts";
import { type SharedTable, schema } from "../../../../src/adapters/postgres/active-active/shared-table.ts";
import { verifierOf } from "../../../../src/adapters/postgres/server/passwords.ts";
import { activeActiveRole } from "../../../../src/core/model/database/postgres.ts";
import { type Lab, secrets } from "../lab.ts";

const clockOfTest = `create or replace function ${schema}.tick() returns bigint language sql volatile as
  $$ select current_setting('holdfast_test.tick')::bigint $$`;

export class Region {
  readonly number: number;
  /** A user. */
  readonly user: Client;
  #joiner: Client;
  readonly #newJoiner: () => Promise<Client>;
  readonly #reader: Client;
  readonly #pace = newMergeTuning();
  #cursor: Cursor | null = null;

  private constructor(
    number: number,
    user: Client,
    reader: Client,
    joiner: Client,
    newJoiner: () => Promise<Client>,
  ) {
    this.number = number;
    this.user = user;
    this.#joiner = joiner;
    this.#newJoiner = newJoiner;
    this.#reader = reader;
  }

  /** `number`: 1 or more. */
  static async make(lab: Lab, member: string, number: number, setsClock: boolean): Promise<Region> {
    const server = await lab.admin(member);
    await server.query(`create database region_${number}`);
    await server.end();
    const database = `region_${number}`;
    const user = await lab.admin(member, database);
    await user.query(`${makeRole(await verifierOf(secrets.replicator))} ${captureSetupSql}`);
    if (setsClock) await user.query(clockOfTest);
    const open = async (options: string) => {
      const client = new Client({ ...lab.wayIn(member, database, activeActiveRole), options });
      client.on("error", () => undefined);
      await client.connect();
      return client;
    };
    const newJoiner = () => open(mergeOptions);
    return new Region(number, user, await open(textOptions), await newJoiner(), newJoiner);
  }

  async share(table: SharedTable, create: string): Promise<void> {
    await this.user.query(create);
    await this.user.query(captureSql(table, this.number, `region-${this.number - 1}`));
  }

  /** The changes since the previous call. */
  async changes(tables: readonly SharedTable[], waitMs = 0): Promise<readonly (readonly SentRow[])[]> {
    this.#cursor ??= cursorAt("1:1:");
    await this.#reader.query(changesFunction(tables));
    const rows: SentRow[][] = tables.map(() => []);
    for (;;) {
      const answer = await this.#reader.query<ChangedRow>(changesSince(this.#cursor, waitMs));
      const changes = readChanges(tables, this.number, answer.rows, this.#cursor);
      this.#cursor = changes.next;
      for (const [at, each] of changes.rows.entries()) rows[at]?.push(...each);
      if (changes.next.reading === null) return rows;
    }
  }

  /** Retries like a stream: on a busy machine, PostgreSQL terminates a session that idles with a row lock, and all rows are sent again. */
  async absorb(table: SharedTable, rows: readonly SentRow[]): Promise<MergeResult> {
    for (let tries = 10; ; tries--)
      try {
        return await mergeRemoteRows(this.#joiner, table, this.number, rows, this.#pace);
      } catch (error) {
        if (tries === 0) throw error;
        this.#joiner = await this.#newJoiner();
      }
  }

  async end(): Promise<void> {
    await Promise.all([this.user, this.#joiner, this.#reader].map((client) => client.end()));
  }
}

/** Creates three on one server in sequence, because roles are shared by the whole server. */
export async function makeRegions(lab: Lab): Promise<readonly Region[]> {
  const regions: Region[] = [];
  for (const number of [1, 2, 3]) regions.push(await Region.make(lab, "pg-a", number, true));
  return regions;
}
