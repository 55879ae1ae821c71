/** Decides from catalog facts whether a table can converge under active-active replication. */
import type { TableRule } from "../model/database/active-active.ts";
import { isWholeRow, partOf } from "./rule.ts";

export interface TableFacts {
  /** `partitioned` and `partition` refer to partitioning, and `child` to table inheritance. */
  readonly kind: "table" | "partitioned" | "partition" | "child" | "other";
  readonly isLogged: boolean;
  readonly columns: readonly ColumnFacts[];
  /** Columns of the primary key, if the table has one. */
  readonly key: readonly string[];
  readonly isKeyDeferrable: boolean;
  /** Unique or exclusion constraints and indexes that rows with different keys can violate. */
  readonly uniques: readonly string[];
  /**
   * Features that would change a row's meaning in another region. They block only tables that are not
   * replicated yet.
   */
  readonly hazards: readonly { readonly reason: string; readonly hint: string }[];
  /** Foreign keys, from this table or to it. */
  readonly references: readonly { readonly name: string; readonly on: string }[];
  readonly checks: readonly { readonly name: string; readonly columns: readonly string[] }[];
}

export interface ColumnFacts {
  readonly name: string;
  /** The full type, such as `numeric(10,2)`. */
  readonly type: string;
  /** The type without length or precision. For an array, the element type. */
  readonly base: string;
  readonly isArray: boolean;
  /** Whether different strings can compare as equal. */
  readonly isLoose: boolean;
  readonly isGenerated: boolean;
  /** The sequence that generates the column's values, if any. */
  readonly sequence: { readonly name: string; readonly step: number } | null;
}

/** Why a table is not replicated, and the fix. */
export interface Refusal {
  readonly because: string;
  readonly instead: string;
  /** Whether changes can still be captured, so that none looks outdated when replication resumes. */
  readonly canCapture: boolean;
}

/** Sequences with this increment and different offsets never collide. */
const stepMin = 32;

const integers = ["smallint", "integer", "bigint"];
const times = ["date", "timestamp without time zone", "timestamp with time zone"];
/** Types in which equal values have the same text. */
const keyTypes = [
  ...integers,
  ...times,
  "uuid",
  "text",
  "character varying",
  "character",
  "boolean",
  "bytea",
];
const supportedTypes: Readonly<Record<TableRule["columns"][string], readonly string[]>> = {
  counter: [...integers, "numeric"],
  set: [...integers, "text", "character varying", "uuid", "date", "boolean"],
  larger: [...integers, "numeric", "real", "double precision", ...times],
};

/** `isNew` means that the table has not been replicated before. */
export function checkEligibility(
  table: string,
  rule: TableRule,
  facts: TableFacts,
  isNew = true,
): readonly Refusal[] {
  const { kind, isLogged, columns, key, uniques, references, checks } = facts;
  const refusals: Refusal[] = [];
  const refuse = (because: string, instead: string, canCapture = false) =>
    void refusals.push({ because, instead, canCapture });
  if (kind !== "table" || !isLogged) {
    refuse(
      `it is ${isLogged ? { partitioned: "partitioned", partition: "a partition", child: "a part of another table", other: "no table" }[kind as "other"] : "not logged"}`,
      "use an ordinary table",
    );
    return refusals;
  }
  if (key.length === 0 || facts.isKeyDeferrable)
    refuse(
      key.length === 0 ? "it has no primary key" : "its primary key is deferrable",
      `alter table ${table} add primary key (...), without "deferrable"`,
    );
  for (const column of columns.filter(({ name }) => key.includes(name))) {
    if (column.isArray || column.isLoose || !keyTypes.includes(column.base))
      refuse(
        `its key ${column.name} has a type in which equal values can have different text forms: ${column.type}`,
        "use a number, a uuid or a text for the key",
      );
    if (column.sequence !== null && Math.abs(column.sequence.step) < stepMin)
      refuse(
        `its key ${column.name} comes from a separate sequence in each region, so two regions generate the same number`,
        `use a uuid; or give each region its own values: alter sequence ${column.sequence.name} increment by ${stepMin} restart with N, with a different N in each region`,
        true,
      );
  }
  if (isNew) for (const { reason, hint } of facts.hazards) refuse(reason, hint);
  for (const name of uniques)
    refuse(
      `two regions could each accept a row, and the two rows together would violate ${name}`,
      `drop it, or add all columns of the primary key to it`,
      true,
    );
  for (const { name, on } of references)
    refuse(
      `the foreign key ${name} of ${on} could be broken by another region at any moment`,
      `alter table ${on} drop constraint ${name}; the column stays`,
      true,
    );
  for (const [name, columnRule] of Object.entries(rule.columns)) {
    const column = columns.find((one) => one.name === name);
    if (!column)
      refuse(
        `it has no column ${name}, but the topology has a rule for that column`,
        `remove ${name} from "columns", or add the column`,
      );
    else if (key.includes(name) || column.isGenerated)
      refuse(`${name} cannot have a rule, since it never changes`, `remove ${name} from "columns"`);
    else if (!supportedTypes[columnRule].includes(column.base) || column.isArray !== (columnRule === "set"))
      refuse(
        `${name} cannot be a ${columnRule}: its type is ${column.type}`,
        `use ${columnRule === "set" ? "an array of" : ""} ${supportedTypes[columnRule].join(", ")}`,
      );
  }
  const home = columns.find(({ name }) => name === rule.home);
  if (
    rule.home !== undefined &&
    (!home || home.isArray || !["text", "character varying"].includes(home.base))
  )
    refuse(
      `it has no column ${rule.home} for the name of the home region`,
      `alter table ${table} add ${rule.home} text`,
    );
  if (!isWholeRow(rule))
    for (const check of checks) {
      const parts = new Set(check.columns.map((column) => partOf(rule, column)));
      const involvesCounter = check.columns.some((column) => rule.columns[column] === "counter");
      if (parts.size > 1 || involvesCounter)
        refuse(
          `the check ${check.name} could fail for values that come from several regions`,
          `alter table ${table} drop constraint ${check.name}, or resolve conflicts by whole row (the last writer wins)`,
          true,
        );
    }
  return refusals;
}
