/** Classifies database errors, whichever driver or ORM has wrapped them. */
import { subscribe } from "node:diagnostics_channel";

/** A failed call to another service has the same system error as a failed SQL connection, so its HTTP client must tell them apart. */
const failedHttpCalls = new WeakSet<object>();
for (const channel of ["http.client.request.error", "undici:request:error"])
  subscribe(channel, (message) => {
    const { error } = message as { readonly error: unknown };
    if (typeof error === "object" && error !== null) failedHttpCalls.add(error);
  });

/** The fields that drivers, ORMs and system errors provide. */
interface ErrorFields {
  readonly name?: unknown;
  readonly message?: unknown;
  readonly code?: unknown;
  /** Prisma's fields for the SQLSTATE and for initialization errors. */
  readonly originalCode?: unknown;
  readonly errorCode?: unknown;
}

/** The fields that hold a wrapped error in JavaScript, TypeORM, Sequelize and Prisma. */
const causeFields = ["cause", "driverError", "original", "meta", "driverAdapterError"] as const;
const causesMax = 20;

/** Returns the error and all of its nested causes. */
function causesOf(error: unknown): readonly ErrorFields[] {
  const found: object[] = [];
  const queue = [error];
  while (0 < queue.length && found.length < causesMax) {
    const one = queue.shift();
    if (typeof one !== "object" || one === null || found.includes(one)) continue;
    found.push(one);
    const fields = one as Readonly<Record<string, unknown>>;
    queue.push(...causeFields.map((name) => fields[name]));
    // A failed connection has one error per address.
    if (one instanceof AggregateError) queue.push(...one.errors);
  }
  return found;
}

function codesIn(errors: readonly ErrorFields[]): readonly string[] {
  return errors
    .flatMap(({ code, originalCode, errorCode }) => [code, originalCode, errorCode])
    .filter((code) => typeof code === "string");
}

/** A deadlock or serialization failure, which PostgreSQL rolled back. Prisma reports it as P2034. */
export function isConflict(error: unknown): boolean {
  return codesIn(causesOf(error)).some((code) => code === "40001" || code === "40P01" || code === "P2034");
}

/** On a standby, or while a member is being demoted. */
export function isReadOnly(error: unknown): boolean {
  return codesIn(causesOf(error)).includes("25006");
}

/**
 * SQLSTATE 08 (connection; not 08P01, which is a mistake in the protocol), 57P (shut down, crashed, starting), 53300 (no connection left) and 25006 (read only); Prisma P1001, P1002,
 * P1008, P1017, P2024, P2037; postgres.js; the system.
 */
const unavailableCodes =
  /^(?:08(?!P01)[0-9A-Z]{3}|57P0[1-5]|53300|25006|P10(?:01|02|08|17)|P20(?:24|37)|CONNECT(?:_TIMEOUT|ION_(?:CLOSED|ENDED|DESTROYED))|ECONN(?:REFUSED|RESET|ABORTED)|EPIPE|ETIMEDOUT|EHOSTUNREACH|ENETUNREACH)$/;
/** `pg`, its pool, Knex, Sequelize and PgBouncer report these without a code of their own. */
const unavailableMessages =
  /^(?:Connection (?:terminated|ended) |Client has encountered a connection error|timeout exceeded when trying to connect$|Query read timeout$|Knex: Timeout acquiring a connection|query_wait_timeout|server (?:conn crashed|login has been failing|closed the connection))|^ConnectionManager\.getConnection/;
/** Errors of outgoing HTTP calls: undici and `fetch`, axios, got, node-fetch. */
const httpClientErrors =
  /^(?:UND_ERR_|ERR_BAD_|ERR_NETWORK)|^fetch failed$|^(?:AxiosError|FetchError|RequestError)$/;

/**
 * Recognizes a transient loss of the primary, as during a failover. Returns a code or a driver's message
 * without addresses, which is safe to show to clients. Returns null for other errors.
 */
export function whyUnavailable(error: unknown): string | null {
  const causes = causesOf(error);
  if (causes.some((cause) => failedHttpCalls.has(cause))) return null;
  const texts = causes
    .flatMap(({ name, message }) => [name, message])
    .filter((text) => typeof text === "string");
  const codes = codesIn(causes);
  if ([...codes, ...texts].some((text) => httpClientErrors.test(text))) return null;
  return (
    codes.find((code) => unavailableCodes.test(code)) ??
    texts.find((text) => unavailableMessages.test(text)) ??
    null
  );
}
