/** Records when a session changed the settings that PostgreSQL applies while it parses a statement, such as the time zone of a constant. */
import type { Assignment } from "../text/assignment.ts";
import { copyString } from "../text/cache.ts";
import { isAscii, isDigit, tokenize } from "../text/tokens.ts";

/** The part of a statement that a setting affects. */
type Aspect = "dates" | "escapes" | "encoding" | "names" | "anything";

/**
 * Settings for which PostgreSQL sends a ParameterStatus after each change that outlasts a request. `time` and `names` are SET TIME ZONE
 * and SET NAMES.
 */
const reported = new Map<string, Aspect>([
  ["datestyle", "dates"],
  ["intervalstyle", "dates"],
  ["timezone", "dates"],
  ["time", "dates"],
  ["standard_conforming_strings", "escapes"],
  ["client_encoding", "encoding"],
  ["names", "encoding"],
]);
const unreported = new Map<string, Aspect>([
  ["timezone_abbreviations", "dates"],
  ...["search_path", "schema", "role"].map((name) => [name, "names"] as const),
  ...["transform_null_equals", "array_nulls", "lc_monetary", "xmloption", "xml"].map(
    (name) => [name, "anything"] as const,
  ),
]);
const customNamesMax = 50;
const relativeDates = ["'now", "'today", "'tomorrow", "'yesterday"];

export class ParseSettings {
  /** This counter grows with each change. */
  version = 0;
  /** Custom settings that finished transactions have set. Even after SET LOCAL or a rollback they exist, with an empty value. */
  readonly customNames = new Set<string>();
  readonly #newNames = new Set<string>();
  readonly #changedIn = new Map<Aspect, number>();
  /** Changes that the end of the transaction may revert. */
  readonly #changedInTransaction = new Set<Aspect>();
  /** Changes that a failover reverts, without a ParameterStatus. */
  readonly #reportedInTransaction = new Set<Aspect>();
  /** Changes that RESET ALL reverts. */
  readonly #assigned = new Set<Aspect>();

  /** A ParameterStatus has arrived. */
  recordParameterStatus(name: string): void {
    const aspect = reported.get(name.toLowerCase());
    if (aspect === undefined) return;
    this.#change(aspect);
    this.#reportedInTransaction.add(aspect);
  }

  /** A statement with this assignment may have run. */
  recordAssignment({ name, isLocal }: Assignment): void {
    if (name === "all") for (const aspect of this.#assigned) this.#change(aspect);
    const aspect = unreported.get(name ?? "role") ?? (isLocal ? reported.get(name ?? "") : undefined);
    if (aspect === undefined) return;
    this.#assigned.add(aspect);
    this.#changedInTransaction.add(aspect);
  }

  /** Records a custom setting that a statement has certainly set. */
  recordCustomSetting(name: string): void {
    if (!this.customNames.has(name) && this.customNames.size + this.#newNames.size < customNamesMax)
      this.#newNames.add(copyString(name));
  }

  /** `isLost` is true if a failover has interrupted the transaction. */
  endTransaction(isLost: boolean): void {
    if (this.#newNames.size > 0) {
      if (!isLost) for (const name of this.#newNames) this.customNames.add(name);
      this.#newNames.clear();
    }
    if (this.#reportedInTransaction.size > 0) {
      if (isLost) for (const aspect of this.#reportedInTransaction) this.#change(aspect);
      this.#reportedInTransaction.clear();
    }
    if (this.#changedInTransaction.size === 0) return;
    for (const aspect of this.#changedInTransaction) this.#change(aspect);
    this.#changedInTransaction.clear();
  }

  #change(aspect: Aspect): void {
    this.#changedIn.set(aspect, ++this.version);
  }

  hasChanged(aspect: Aspect, sinceVersion: number): boolean {
    return sinceVersion < (this.#changedIn.get(aspect) ?? 0);
  }

  /** Whether the text may mean something else now. Names do not count: PostgreSQL resolves them again after a change of the search path. */
  changesMeaning(text: string, sinceVersion: number): boolean {
    return (
      this.hasChanged("anything", sinceVersion) ||
      (this.hasChanged("escapes", sinceVersion) && text.includes("\\")) ||
      (this.hasChanged("encoding", sinceVersion) && !isAscii(text)) ||
      (this.hasChanged("dates", sinceVersion) &&
        (tokenize(text)?.some(({ tokens }) => tokens.some(mayBeDate)) ?? true))
    );
  }
}

/** The shortest dates and times, such as `1/2/3` and `1:00`, have three digits. */
function mayBeDate(token: string): boolean {
  if (token[0] !== "'") return false;
  let digits = 0;
  for (let at = 1; at < token.length; at++) if (isDigit(token.charCodeAt(at))) digits++;
  return 3 <= digits || relativeDates.includes(token.toLowerCase());
}
