/**
 * Compares the tables that are shared here with those of another region, and brings what is missing here.
 *
 * While a table has other columns there than here, it waits, and is read as a whole afterwards. The others go on.
 */
import type { TableRule } from "../../../core/model/shared.ts";
import { alterationsIn, lacking } from "./alterations.ts";
import { additionsOf, definitionOf } from "./definition.ts";
import type { Query, SharedColumn, SharedTable } from "./shared-table.ts";
import { type Surveyed, surveyTable } from "./survey.ts";
import type { TableMaker } from "./table-maker.ts";

/** Up to where a table was read as a whole; removals come after the rows. */
export interface Mark {
  readonly isGone: boolean;
  readonly after: string | null;
}

export interface OwnTables {
  /** Those that are shared here. */
  tables(): readonly SharedTable[];
  /** Those that are to be shared, and are not there. */
  missing(): ReadonlyMap<string, TableRule>;
  /** Also one that was dropped. */
  hadColumn(table: string, column: string): boolean;
  readonly maker: TableMaker;
  query: Query;
}

/** The other region gets a new column sooner. */
const apartMaxMs = 15_000;

export class Counterparts {
  readonly #own: OwnTables;
  /** Tables whose changes are read, as they are there. */
  #alike: readonly SharedTable[] = [];
  #followed: ReadonlySet<string> = new Set();
  /** Table -> its shape when it was looked at last: rows of another shape were not read. */
  readonly #shapes = new Map<string, number | undefined>();
  readonly #apart = new Map<string, { readonly since: number; readonly because: string }>();
  /** Tables that are being read as a whole. */
  readonly copies = new Map<string, Mark>();

  constructor(own: OwnTables) {
    this.#own = own;
  }

  get alike(): readonly SharedTable[] {
    return this.#alike;
  }

  get followed(): readonly string[] {
    return [...this.#followed];
  }

  /** All rows of all shared tables are read, or on their way. */
  get isWhole(): boolean {
    return this.copies.size === 0 && this.#own.tables().every(({ name }) => this.#followed.has(name));
  }

  get apart(): readonly { readonly name: string; readonly because: string }[] {
    return [...this.#apart]
      .filter(([, { since }]) => since + apartMaxMs < performance.now())
      .map(([name, { because }]) => ({ name, because }));
  }

  begin(followed: readonly string[], copies: readonly (readonly [string, Mark])[]): void {
    this.#alike = [];
    this.#followed = new Set(followed);
    this.copies.clear();
    for (const [name, mark] of copies) this.copies.set(name, mark);
  }

  async look(there: Query): Promise<void> {
    for (const [name, rule] of this.#own.missing()) {
      const made = async () => (await alterationsIn(there)).filter(({ tab }) => tab === name);
      const before = await made();
      const found = await surveyTable(there, name, rule);
      if (!found?.isCaptured) continue;
      const definition = await definitionOf(there, found.table);
      if (before.length === (await made()).length) await this.#own.maker.makeTable(found, definition, before);
    }
    const alike: SharedTable[] = [];
    const surveyed: [SharedTable, Surveyed | null][] = [];
    for (const table of this.#own.tables())
      surveyed.push([table, await surveyTable(there, table.name, table.rule)]);
    // Afterwards: a column that one of them has brought must not be added by itself.
    const [ordered, made] = [await alterationsIn(there), await alterationsIn(this.#own.query)];
    for (const [table, found] of surveyed) {
      const due = lacking(made, ordered, table);
      for (const alteration of due) if (!(await this.#own.maker.alter(table, alteration))) break;
      if (found?.isCaptured && due.length === 0) await this.#addColumns(there, table, found.table);
      if (found?.isCaptured && columnsOf(found.table) === columnsOf(table)) {
        alike.push(found.table);
        this.#apart.delete(table.name);
      } else {
        const { since } = this.#apart.get(table.name) ?? { since: performance.now() };
        this.#apart.set(table.name, { since, because: whyApart(table, found) });
      }
    }
    for (const name of this.#apart.keys())
      if (!this.#own.tables().some((table) => table.name === name)) this.#apart.delete(name);
    for (const { name, shape } of alike) {
      const isAsBefore = this.#followed.has(name) && (this.#shapes.get(name) ?? shape) === shape;
      if (!isAsBefore) this.copies.set(name, { isGone: false, after: null });
      this.#shapes.set(name, shape);
    }
    this.#followed = new Set(alike.map(({ name }) => name));
    if (JSON.stringify(alike) !== JSON.stringify(this.#alike)) this.#alike = alike;
  }

  async #addColumns(there: Query, table: SharedTable, other: SharedTable): Promise<void> {
    const isNew = ({ name }: SharedColumn) =>
      !table.columns.some((column) => column.name === name) && !this.#own.hadColumn(table.name, name);
    const added = other.columns.filter(isNew);
    if (added.length === 0) return;
    for (const statement of await additionsOf(there, other, added))
      await this.#own.maker.addColumn(table, statement);
  }
}

const columnsOf = ({ key, columns }: SharedTable) =>
  JSON.stringify([key, columns.toSorted((a, b) => (a.name < b.name ? -1 : 1))]);

function whyApart(here: SharedTable, there: Surveyed | null): string {
  if (!there?.isCaptured) return "it is not shared there";
  const [own, others] = [here, there.table].map(({ key, columns }) =>
    [...key, ...columns].map(({ name, type }) => `${name} ${type}`),
  ) as [string[], string[]];
  const differing = [
    ...own.filter((one) => !others.includes(one)).map((one) => `${one} is only here`),
    ...others.filter((one) => !own.includes(one)).map((one) => `${one} is only there`),
  ];
  return differing.length === 0 ? "its keys differ" : `its columns differ: ${differing.join(", ")}`;
}
