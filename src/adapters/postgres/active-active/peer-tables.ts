/**
 * Compares the local replicated tables with another region's, and applies missing tables and schema changes.
 *
 * A table pauses while its columns differ, or while only one region has applied a change that affects rows.
 * It is then copied in full. Other tables keep replicating.
 */
import {
  type Definition,
  type Difference,
  differences,
  repairs,
} from "../../../core/active-active/definition.ts";
import type { TableRule } from "../../../core/model/database/active-active.ts";
import { alterationsIn } from "./alterations.ts";
import { definitionOf } from "./definition.ts";
import type { SchemaApplier } from "./schema-applier.ts";
import { type Query, type SharedTable, schema } from "./shared-table.ts";
import { surveyTable, type TableSurvey } from "./survey.ts";

/** The progress of a full table copy. Tombstones are copied after the rows. */
export interface ScanPosition {
  readonly isGone: boolean;
  readonly after: string | null;
}

export interface LocalTables {
  /** The tables that this region replicates. */
  tables(): readonly SharedTable[];
  /** Configured tables that do not exist here yet. */
  missing(): ReadonlyMap<string, TableRule>;
  /** Tables whose changes are captured, even if they cannot be replicated at the moment. */
  captured(): readonly TableSurvey[];
  /** Requests a new survey of the tables. */
  changed(): void;
  /** Runs a query as the superuser. */
  admin: Query;
  readonly schemaApplier: SchemaApplier;
  query: Query;
}

/** A schema change normally reaches the other region within this time. */
const mismatchGraceMs = 15_000;
/** A constraint is checked against all rows, while users wait. */
const repairEveryMs = 10_000;

interface Stored {
  readonly name: string;
  readonly digest: string;
  /** Identifies all schema changes of the table. */
  readonly changes: string;
  readonly owes_constraints: boolean;
}

interface Differing {
  readonly name: string;
  readonly differences: readonly Difference[];
  /** Why the local repair failed, or "" if none was attempted. */
  readonly because: string;
}

export class PeerTables {
  readonly #local: LocalTables;
  /** The remote definitions of the tables whose changes are read. */
  #matching: readonly SharedTable[] = [];
  #followed: ReadonlySet<string> = new Set();
  /** Each table's shape at the last check. Rows of any other shape were not read. */
  readonly #shapes = new Map<string, string>();
  readonly #differing = new Map<string, Differing & { readonly since: number; readonly triedAt: number }>();
  #isSettled = true;
  readonly #mismatched = new Map<string, { readonly since: number; readonly because: string }>();
  /** Tables that are being copied in full. */
  readonly copies = new Map<string, ScanPosition>();

  constructor(own: LocalTables) {
    this.#local = own;
  }

  get matching(): readonly SharedTable[] {
    return this.#matching;
  }

  get followed(): readonly string[] {
    return [...this.#followed];
  }

  get shapes(): readonly (readonly [string, string])[] {
    return [...this.#shapes];
  }

  /** No table has just begun to wait for a schema change. */
  get isSettled(): boolean {
    return this.#isSettled;
  }

  get differing(): readonly Differing[] {
    return [...this.#differing.values()]
      .filter(({ since }) => since + mismatchGraceMs < performance.now())
      .map(({ name, differences, because }) => ({ name, differences, because }));
  }

  /** Whether every replicated table is followed, and no full copy is in progress. */
  get isFullyCopied(): boolean {
    return this.copies.size === 0 && this.#local.tables().every(({ name }) => this.#followed.has(name));
  }

  get mismatched(): readonly { readonly name: string; readonly because: string }[] {
    return [...this.#mismatched]
      .filter(([, { since }]) => since + mismatchGraceMs < performance.now())
      .map(([name, { because }]) => ({ name, because }));
  }

  begin(
    followed: readonly string[],
    shapes: PeerTables["shapes"],
    copies: readonly (readonly [string, ScanPosition])[],
  ): void {
    this.#matching = [];
    this.#followed = new Set(followed);
    this.#shapes.clear();
    for (const [name, shape] of shapes) this.#shapes.set(name, shape);
    this.copies.clear();
    for (const [name, position] of copies) this.copies.set(name, position);
  }

  /** `remote` must be a session that never runs a statement on a user's table. */
  async reconcile(remote: Query): Promise<void> {
    for (const [name, rule] of this.#local.missing()) await this.#create(remote, name, rule);
    await this.#applyChanges(remote);
    const matching: SharedTable[] = [];
    const own = this.#local.tables();
    for (const table of own) {
      const found = await surveyTable(remote, table.name, table.rule);
      if (found?.isCaptured && columnsOf(found.table) === columnsOf(table)) {
        matching.push(found.table);
        this.#mismatched.delete(table.name);
      } else {
        const { since } = this.#mismatched.get(table.name) ?? { since: performance.now() };
        this.#mismatched.set(table.name, { since, because: describeMismatch(table, found) });
      }
    }
    for (const name of this.#mismatched.keys())
      if (!own.some((table) => table.name === name)) this.#mismatched.delete(name);
    for (const table of matching) {
      const [name, shape] = [table.name, `${table.shape} ${table.history}`];
      const isAsBefore = this.#followed.has(name) && (this.#shapes.get(name) ?? shape) === shape;
      if (!isAsBefore) this.copies.set(name, { isGone: false, after: null });
      this.#shapes.set(name, shape);
    }
    this.#followed = new Set(matching.map(({ name }) => name));
    if (JSON.stringify(matching) !== JSON.stringify(this.#matching)) this.#matching = matching;
    this.#isSettled = this.#mismatched.size === this.mismatched.length;
    await this.#compareDefinitions(remote);
  }

  async #create(remote: Query, name: string, rule: TableRule): Promise<void> {
    if (!(await surveyTable(remote, name, rule))?.isCaptured) return;
    const applied = async () => (await alterationsIn(remote)).filter(({ tab }) => tab === name);
    const before = await applied();
    const found = await surveyTable(remote, name, rule);
    if (!found?.isCaptured) return;
    const [row] = await remote<{ readonly definition: Definition }>(
      `select ${definitionOf("$1::regclass")} as definition`,
      [found.table.sql],
    );
    if (!row || before.length !== (await applied()).length) return;
    if (await this.#local.schemaApplier.createTable(found, row.definition, before)) this.#local.changed();
  }

  /**
   * Applies changes in order across all tables, which may share types. A failed change blocks only its own
   * table.
   */
  async #applyChanges(remote: Query): Promise<void> {
    const known = await this.#local.admin<{ readonly id: string }>(
      `select id from ${schema}.alterations where is_made`,
      [],
    );
    const blockedTables = new Set<string>();
    for (const alteration of await alterationsIn(
      remote,
      known.map(({ id }) => id),
    )) {
      const found = this.#local.captured().find(({ table }) => table.name === alteration.tab);
      if (!found || blockedTables.has(alteration.tab)) continue;
      if (await this.#local.schemaApplier.alter(found.table, alteration)) this.#local.changed();
      else blockedTables.add(alteration.tab);
    }
  }

  /** Definitions differ after conflicting changes in two regions, and after changes that no guard saw. */
  async #compareDefinitions(remote: Query): Promise<void> {
    const [theirs, ours] = [await storedIn(remote), await storedIn(this.#local.admin)];
    const differing = ours.filter(({ name, digest }) =>
      theirs.some((one) => one.name === name && one.digest !== digest),
    );
    for (const name of this.#differing.keys())
      if (!differing.some((one) => one.name === name)) this.#differing.delete(name);
    for (const { name } of differing) {
      const [[other], [own]] = [await storedIn(remote, name), await storedIn(this.#local.admin, name)];
      if (!other || !own) continue;
      const known = this.#differing.get(name) ?? {
        since: performance.now(),
        triedAt: Number.NEGATIVE_INFINITY,
        because: "",
      };
      const now = { ...known, name, differences: differences(own.definition, other.definition) };
      const parts =
        own.changes === other.changes ? repairs(own.definition, other.definition, own.owes_constraints) : [];
      // Rows in transit may still replace those that violate a constraint.
      const isDue =
        parts.some(({ kind }) => kind === "row security") ||
        (this.#followed.has(name) && !this.copies.has(name));
      if (parts.length > 0 && isDue && known.triedAt + repairEveryMs < performance.now()) {
        now.because = await this.#local.schemaApplier.repair(name, own.digest, parts);
        now.triedAt = performance.now();
      }
      if (now.differences.length === 0) this.#differing.delete(name);
      else this.#differing.set(name, now);
    }
  }
}

/**
 * With `only`, returns just that table, including its definition. A region that is not set up yet has none.
 */
async function storedIn(query: Query, only: string | null = null) {
  return query<Stored & { readonly definition: Definition }>(
    `select name, digest, owes_constraints, case when name = $1 then definition end as definition,
      (select string_agg(id, '' order by id collate "C") from ${schema}.alterations where tab = $1 and is_made) as changes
      from ${schema}.definitions where name = coalesce($1, name)`,
    [only],
  ).catch((error) => {
    if ((error as { code?: unknown }).code === "42P01") return [];
    throw error;
  });
}

const columnsOf = ({ key, columns, history }: SharedTable) =>
  JSON.stringify([history, key, columns.toSorted((a, b) => (a.name < b.name ? -1 : 1))]);

function describeMismatch(local: SharedTable, remote: TableSurvey | null): string {
  if (!remote?.isCaptured) return "the table is not replicated in that region";
  const [own, others] = [local, remote.table].map(({ key, columns }) =>
    [...key, ...columns].map(({ name, type }) => `${name} ${type}`),
  ) as [string[], string[]];
  const differing = [
    ...own.filter((one) => !others.includes(one)).map((one) => `${one} exists only in this region`),
    ...others.filter((one) => !own.includes(one)).map((one) => `${one} exists only in the other region`),
  ];
  if (differing.length > 0) return `its columns differ: ${differing.join(", ")}`;
  return local.history === remote.table.history
    ? "its keys differ"
    : "one of the two regions has not applied a schema change yet";
}
