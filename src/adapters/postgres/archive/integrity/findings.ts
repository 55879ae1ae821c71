/** Collects what a verification finds: for the operator by file, and for the archive as records of damage. */
import { damageId, type Finding } from "../../../../core/archive/damage.ts";
import type { Damage } from "../../../../core/model/archive.ts";
import type { BackupDamage } from "../../../../core/model/database/backup.ts";
import type { WallMs } from "../../../../core/model/time.ts";
import { DamageError } from "./damage-error.ts";

export class Findings {
  readonly damages: BackupDamage[] = [];
  readonly toRecord: Finding[] = [];
  readonly #ignored: ReadonlySet<string>;
  readonly #unopened: { readonly file: string; readonly storedAt: WallMs; readonly finding: Finding }[] = [];
  #opened = { first: Number.POSITIVE_INFINITY, last: 0 };

  /** `ignored`: damage that is not reported again. */
  constructor(ignored: readonly Damage[]) {
    this.#ignored = new Set(ignored.map(damageId));
  }

  add(file: string, because: string, damage?: Damage): void {
    if (damage && this.#ignored.has(damageId(damage))) return;
    this.damages.push({ file, because });
    if (damage && !this.toRecord.some((one) => damageId(one.damage) === damageId(damage)))
      this.toRecord.push({ damage, because: `${file}: ${because}` });
  }

  /** Notes a `DamageError` of `look`, and rejects with any other. `storedAt` is null for an object that is never encrypted. */
  async read(file: string, storedAt: WallMs | null, look: () => Promise<void>): Promise<void> {
    try {
      await look();
      const { first, last } = this.#opened;
      if (storedAt !== null)
        this.#opened = { first: Math.min(first, storedAt), last: Math.max(last, storedAt) };
    } catch (error) {
      if (!(error instanceof DamageError)) throw error;
      if (error.isCertain) this.add(file, error.message, error.finding.damage);
      else this.#unopened.push({ file, storedAt: storedAt ?? 0, finding: error.finding });
    }
  }

  /**
   * Returns the objects whose key is missing. A changed bit in an object's header also matches no key. A missing key locks all objects of
   * a period, however, so a single object between older and newer ones that opened counts as damage.
   */
  settleKeyless(): readonly BackupDamage[] {
    const [only, other] = this.#unopened;
    if (!only || other || only.storedAt < this.#opened.first || this.#opened.last < only.storedAt)
      return this.#unopened.map(({ file, finding }) => ({ file, because: finding.because }));
    this.add(only.file, "no key opens it, unlike the objects before and after it", only.finding.damage);
    return [];
  }
}
