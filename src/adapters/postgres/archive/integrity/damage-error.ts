/** An error that says which part of an archive is damaged, so that it can be recorded and avoided. */
import type { Finding } from "../../../../core/archive/damage.ts";
import type { Damage } from "../../../../core/model/archive.ts";
import { HoldfastError } from "../../../../core/model/error-code.ts";

export class DamageError extends HoldfastError {
  readonly finding: Finding;
  /** False if the object may be intact: no listed key opens it, or it may still be on its way. */
  readonly isCertain: boolean;

  constructor(
    damage: Damage,
    { code, message, cause }: HoldfastError,
    isCertain = code === "HOLDFAST_ARCHIVE_DAMAGED",
  ) {
    super(code, message, cause);
    this.finding = { damage, because: message };
    this.isCertain = isCertain;
  }
}

/** A rejection handler for reads of the object that `damage` names. A destination that does not respond is not damaged. */
export const blame =
  (damage: Damage) =>
  (error: unknown): never => {
    const isOfObject =
      error instanceof HoldfastError &&
      (error.code === "HOLDFAST_ARCHIVE_DAMAGED" || error.code === "HOLDFAST_ARCHIVE_KEY");
    throw isOfObject ? new DamageError(damage, error) : error;
  };

/** What to record of a failure. */
export const findingsOf = (error: unknown): readonly Finding[] =>
  error instanceof DamageError && error.isCertain ? [error.finding] : [];
