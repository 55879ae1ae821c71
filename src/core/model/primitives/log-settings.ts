/** The settings with which a topology exports its logs. */

/** What records omit unless the topology asks for it. */
export const sensitiveParts = ["query", "sql"] as const;

export interface LogSettings {
  /** `http://10.1.0.9:4318` */
  readonly collector: string;
  /** Gets the records while `collector` does not accept them. */
  readonly fallback?: string | undefined;
  /** The sampling rate for requests that succeed at once, 0 to 1. */
  readonly share: number;
  /** `query`: the query strings of requests. `sql`: PostgreSQL's errors with their statements and values. */
  readonly include?: readonly (typeof sensitiveParts)[number][] | undefined;
}
