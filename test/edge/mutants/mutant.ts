/** A deliberate bug in the edge, and the tests that must fail because of it. */
export interface EdgeMutant {
  readonly name: string;
  /** Relative to `src/edge/sql/`. */
  readonly file: string;
  /** Occurs exactly once in the file. */
  readonly from: string;
  readonly to: string;
  /** A test file, relative to `test/`. */
  readonly tests: string;
  /** A pattern for the titles of the tests to run. Absent: all in the file. */
  readonly title?: string;
}
