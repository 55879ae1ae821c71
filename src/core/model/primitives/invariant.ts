/** Assertions for impossible states. A violation is a bug: the agent exits, its lease expires, and another agent takes over. */

export class InvariantViolation extends Error {
  override readonly name = "InvariantViolation";
}

export function invariant(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantViolation(message);
}
