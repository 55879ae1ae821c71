/** The log of an agent: a level, a sentence, and details. */

export type Log = (
  level: "info" | "warning" | "alarm",
  text: string,
  fields?: Readonly<Record<string, unknown>>,
) => void;
