/** Problems of a text with their exact locations, as values for users and programs, never as exceptions. */

/** A stretch of a text; lines and columns count from 1, columns in UTF-16 units as editors do. */
export interface SourceSpan {
  readonly line: number;
  readonly column: number;
  /** Characters that it spans, 1 or more; may run past the end of the line. */
  readonly length: number;
}

export interface Problem extends SourceSpan {
  readonly severity: "error" | "warning";
  readonly file: string;
  /** Such as `DataStore/orders-db spec.members[1].region`; empty if the text is not valid YAML. */
  readonly path: string;
  /** What was found. */
  readonly message: string;
  /** What would be valid; empty if the message says it. */
  readonly hint: string;
  /** Further locations of the problem, such as the first of two equal names. */
  readonly related: readonly Related[];
  /** A syntax error after the first of its document, which probably causes it. It only helps to judge a repair. */
  readonly isFollowUp?: true;
}

export interface Related extends SourceSpan {
  readonly label: string;
}

/** All problems of a text, in its order; at least one. */
export interface Invalid {
  readonly kind: "invalid";
  readonly problems: readonly Problem[];
}

/** Sorts problems in the order of the file. */
export function sortProblems(problems: readonly Problem[]): readonly Problem[] {
  return [...problems].sort((a, b) => a.line - b.line || a.column - b.column);
}
