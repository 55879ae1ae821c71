/** Writes results to standard output. */

export function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** The form of every `--json`. */
export function printJson(value: unknown): void {
  print(JSON.stringify(value, null, 2));
}

/** Prints the value with `--json`, and otherwise the text. */
export function printResult({ json }: { readonly json?: boolean }, value: unknown, text: string): void {
  if (json) printJson(value);
  else print(text);
}

/** Returns a function that prints what a command waits for, whenever that changes. */
export function progress(write = (text: string): unknown => process.stderr.write(`${text}\n`)) {
  let last = "";
  return (text = ""): void => {
    if (text !== "" && text !== last) write(text);
    last = text || last;
  };
}
