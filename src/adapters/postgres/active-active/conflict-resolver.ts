/**
 * Resolves conflicts in a `keep-both` table with the user's function, whose result is applied as an ordinary
 * write.
 *
 * Every region that saw the conflict calls the function. If two write its result concurrently, the rows are
 * equal, and it is not called for them again.
 */
import type { ClientConfig } from "pg";
import type { SpanMs } from "../../../core/model/time.ts";
import { quoteIdentifier, quoteText } from "../server/quote.ts";
import { Session } from "../server/session.ts";
import { textOptions } from "./merge-rows.ts";
import { asOwner } from "./privileges.ts";
import {
  displayNameOf,
  hasKey,
  type Query,
  registersOf,
  type SharedTable,
  schema,
  valueFrom,
} from "./shared-table.ts";

const batchRows = 500;
const queryTimeoutMs: SpanMs = 5000;
/** The function runs with the row locked, so it must be quick and must not wait for users. */
const limits = "-c lock_timeout=10 -c statement_timeout=1000";
/** The SQLSTATE when a user holds the row's lock. */
const lockNotAvailable = "55P03";

interface OpenConflict {
  readonly key: string;
  readonly version: string;
  readonly row: object;
  readonly at: string;
}

export class ConflictResolver {
  readonly #session: Session;
  readonly #admin: Query;
  /** For each table, the time of the last conflict that was passed to the function. */
  readonly #since = new Map<string, string>();
  /** The current error, or "" if there is none. */
  because = "";

  constructor(connection: () => ClientConfig, admin: Query) {
    const options = `${textOptions} ${limits}`;
    this.#session = new Session(() => [{ ...connection(), options, application_name: "holdfast-decides" }]);
    this.#admin = admin;
  }

  /** Never rejects. */
  async step(tables: readonly SharedTable[]): Promise<void> {
    const problems: string[] = [];
    for (const table of tables)
      await this.#decide(table).catch((error: Error & { readonly code?: string }) => {
        if (error.code !== lockNotAvailable) problems.push(`${table.name}: ${error.message}`);
      });
    this.because = problems.join("; ");
  }

  close(): void {
    this.#session.close();
  }

  async #decide(table: SharedTable): Promise<void> {
    const { name, rule } = table;
    if (rule.decide === undefined) return;
    const conflicts = await this.#session.query<OpenConflict & Record<string, unknown>>(
      `select key, version::text, row, at::text from ${schema}.lost
        where tab = $1 and settled = '' and row is not null and at > $2 order by lost.at limit ${batchRows}`,
      [name, this.#since.get(name) ?? "-infinity"],
      queryTimeoutMs,
    );
    if (conflicts.length === 0) return;
    await asOwner(this.#admin, table, resolutionSql(table, rule.decide), async (decide) => {
      for (const { key, version, row } of conflicts) {
        const lost = `tab = ${quoteText(name)} and key = ${quoteText(key)} and version = ${version} and settled = ''`;
        const block = `begin
          if not exists (select from ${schema}.lost where ${lost}) then return; end if;
          perform ${decide}(${quoteText(key)}, ${quoteText(JSON.stringify(row))});
          update ${schema}.lost set settled = ${quoteText(`decided by ${rule.decide}`)}, decided = clock_timestamp() where ${lost};
        exception when sqlstate '${undecided}' then null; end`;
        await this.#session.query(`do ${quoteText(block)}`, [], queryTimeoutMs);
      }
    });
    this.#since.set(name, (conflicts.at(-1) as OpenConflict).at);
  }
}

/** A custom SQLSTATE that leaves the conflict to an operator. */
const undecided = "HF001";

/** `$1` is the key and `$2` the losing values. Columns with their own rule are already merged. */
function resolutionSql(table: SharedTable, decide: string): string {
  const columns = [...registersOf(table).values()].flat();
  const columnList = (row: string) => columns.map(({ name }) => `${row}.${quoteIdentifier(name)}`).join(", ");
  const lost = columns.map(
    (column) =>
      `if $2::jsonb ? ${quoteText(column.name)}::text then holdfast_lost.${quoteIdentifier(column.name)} := ${valueFrom(table, column, "$2")}; end if;`,
  );
  const written = columns.map(
    ({ name }) => `${quoteIdentifier(name)} = holdfast_made.${quoteIdentifier(name)}`,
  );
  return `declare holdfast_counts ${table.sql}; holdfast_lost ${table.sql}; holdfast_made ${table.sql}; begin
    select * into holdfast_counts from ${table.sql} r where ${hasKey(table, "r", "$1")} for update;
    if not found then raise sqlstate '${undecided}'; end if;
    holdfast_lost := holdfast_counts;
    ${lost.join("\n    ")}
    if holdfast_lost::text = holdfast_counts::text then return; end if;
    holdfast_made := ${displayNameOf(decide).map(quoteIdentifier).join(".")}(holdfast_counts, holdfast_lost);
    if holdfast_made is null then raise sqlstate '${undecided}'; end if;
    if row(${columnList("holdfast_made")})::text = row(${columnList("holdfast_counts")})::text then return; end if;
    ${written.length === 0 ? "" : `update ${table.sql} r set ${written.join(", ")} where ${hasKey(table, "r", "$1")};`}
  end`;
}
