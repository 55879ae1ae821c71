/** Writes results to standard output. */

export function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** The form of every `--json`. */
export function printJson(value: unknown): void {
  print(JSON.stringify(value, null, 2));
}
