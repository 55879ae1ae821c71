/** Replaces zod's validation messages with ones that tell an operator what was expected. */

/**
 * The fields of a zod issue that are used here. They are redeclared so that this module does not import zod.
 */
interface Issue {
  readonly code?: string | undefined;
  readonly input?: unknown;
  readonly expected?: string;
  readonly keys?: readonly string[];
  readonly values?: readonly unknown[];
  readonly errors?: readonly (readonly Issue[])[];
  /** What is too small or too big: a number, or the length of something. */
  readonly origin?: string;
  readonly minimum?: number | bigint;
  readonly maximum?: number | bigint;
}

const kinds: Readonly<Record<string, string>> = {
  number: "a number, without quotes",
  int: "a whole number, without quotes",
  string: "text in quotes",
  boolean: "true or false, without quotes",
  object: "an object in { }",
  record: "an object in { }",
  array: "a list in [ ]",
};
const lengths: Readonly<Record<string, string>> = { string: " characters", array: " elements" };

/**
 * For `safeParse(value, { error: describeIssue })`. A schema's own message takes precedence. Returns
 * undefined to keep zod's default.
 */
export function describeIssue(issue: Issue): string | undefined {
  if (issue.code === "unrecognized_keys")
    return `has no field ${(issue.keys ?? []).map((key) => JSON.stringify(key)).join(", ")}`;
  const expectations = [...new Set(expectationsOf(issue))];
  if (expectations.length === 0) return undefined;
  return `${issue.input === undefined ? "is missing, and " : ""}takes ${expectations.join(", or ")}`;
}

function expectationsOf(issue: Issue): readonly string[] {
  const { code, expected, values = [], errors = [], origin = "", minimum, maximum } = issue;
  if (code === "too_small") return [`at least ${minimum}${lengths[origin] ?? ""}`];
  if (code === "too_big") return [`at most ${maximum}${lengths[origin] ?? ""}`];
  if (code === "invalid_type" && expected !== undefined) return [kinds[expected] ?? expected];
  if (code === "invalid_value") return values.map((value) => JSON.stringify(value));
  if (code === "invalid_union") return errors.flatMap((each) => (each[0] ? expectationsOf(each[0]) : []));
  return [];
}
