/** Makes tables, columns and ordered changes here as they are in another region, and remembers what could not be made. */
import type { SpanMs } from "../../../core/model/time.ts";
import type { Session } from "../server/session.ts";
import { type Alteration, noteAlteration, repeatAlteration } from "./alterations.ts";
import { asOwner } from "./rights.ts";
import type { Query, SharedTable } from "./shared-table.ts";
import type { Surveyed } from "./survey.ts";

const makeIt = "create the table in this region too, with numbers that no other region gives";
/** What could not be made is tried every few seconds, for as long as it is missing. */
const unmadeMs: SpanMs = 15_000;
/** A change takes as long as it took the user. */
const changeMaxMs: SpanMs = 86_400_000;

export class TableMaker {
  readonly #admin: Query;
  readonly #session: Session;
  readonly #captureOf: (table: Surveyed) => string;
  readonly #unmade = new Map<string, { readonly because: string; readonly at: number }>();

  /** `session`: of the sharing role, for this alone. `captureOf`: the statements that share a table. */
  constructor(admin: Query, session: Session, captureOf: (table: Surveyed) => string) {
    this.#admin = admin;
    this.#session = session;
    this.#captureOf = captureOf;
  }

  /** Why the table, or a part of it, could not be made; absent: nothing failed. */
  whyUnmade(table: string): string | undefined {
    const tried = this.#unmade.get(table);
    return tried && performance.now() < tried.at + unmadeMs ? tried.because : undefined;
  }

  /** The table is there now. */
  forget(table: string): void {
    this.#unmade.delete(table);
  }

  /** As it is there, after the changes `made`, and shared from its first row on. Never rejects. */
  async makeTable(there: Surveyed, definition: string, made: readonly Alteration[]): Promise<void> {
    const { name } = there.table;
    const counted = there.facts.columns.find(({ sequence }) => sequence !== null);
    if (counted) return this.#fail(name, `a sequence counts ${counted.name}: ${makeIt}`);
    const statements = [definition, this.#captureOf(there), ...made.map((one) => noteAlteration(one, true))];
    await this.#make(name, () => this.#admin(statements.join(";"), []));
  }

  /** Never rejects. */
  async addColumn(table: SharedTable, statement: string): Promise<void> {
    const add = (name: string) => this.#change(`select ${name}(null, null)`, []);
    await this.#make(table.name, () => asOwner(this.#admin, table, statement, add));
  }

  /** Resolves with whether it is made. Never rejects. */
  alter(table: SharedTable, alteration: Alteration): Promise<boolean> {
    return this.#make(table.name, () => repeatAlteration(this.#admin, this.#change, table, alteration));
  }

  /** Also ends a change that is under way. */
  close(): void {
    this.#session.close();
  }

  readonly #change: Query = <R extends object>(text: string, values: readonly unknown[]) =>
    this.#session.query<R & Record<string, unknown>>(text, values, changeMaxMs);

  async #make(table: string, make: () => Promise<unknown>): Promise<boolean> {
    try {
      await make();
      this.forget(table);
      return true;
    } catch (error) {
      this.#fail(table, `it could not be made as in another region: ${(error as Error).message}`);
      return false;
    }
  }

  #fail(table: string, because: string): void {
    this.#unmade.set(table, { because, at: performance.now() });
  }
}
