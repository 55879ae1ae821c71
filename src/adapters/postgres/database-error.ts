/** Errors of the PostgreSQL adapter. Each message says what the operator can do next. */

export type DatabaseErrorCode =
  | "HOLDFAST_BACKUP_NOT_FOUND"
  | "HOLDFAST_BACKUP_NOT_TAKEN"
  | "HOLDFAST_BACKUP_NO_ROOM"
  | "HOLDFAST_BACKUP_NO_SOURCE"
  | "HOLDFAST_BACKUP_UNTESTED"
  | "HOLDFAST_PG_NOT_FOUND"
  | "HOLDFAST_PG_USER"
  | "HOLDFAST_PG_FOLDER"
  | "HOLDFAST_PG_FOREIGN_DATA"
  | "HOLDFAST_PG_DISK"
  | "HOLDFAST_PG_SETTING"
  | "HOLDFAST_PG_START"
  | "HOLDFAST_PG_STATE"
  | "HOLDFAST_PG_EPOCH"
  | "HOLDFAST_PG_UPSTREAM"
  | "HOLDFAST_PG_DIVERGED"
  | "HOLDFAST_PG_SEED"
  | "HOLDFAST_PG_TOOL";

/**
 * An error that is known to have left no lasting change. It does not leave the adapter; outcomes carry its
 * message.
 */
export class DatabaseError extends Error {
  override readonly name = "DatabaseError";
  readonly code: DatabaseErrorCode;
  readonly retryable: boolean;
  /** True if the member cannot follow that upstream with its current data. */
  readonly mustRejoin: boolean;

  constructor(
    code: DatabaseErrorCode,
    message: string,
    options: { retryable?: boolean; mustRejoin?: boolean; cause?: unknown } = {},
  ) {
    super(message, { cause: options.cause });
    this.code = code;
    this.retryable = options.retryable ?? false;
    this.mustRejoin = options.mustRejoin ?? false;
  }
}
