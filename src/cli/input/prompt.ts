/** Prompts the user at the terminal. */

import { createInterface } from "node:readline/promises";
import { terminalText } from "../../core/model/primitives/terminal-text.ts";
import { forLineEditor } from "../../host/terminal.ts";

interface Terminal {
  readonly input: NodeJS.ReadableStream;
  readonly output: NodeJS.WritableStream;
}

/** Returns the trimmed input, or null after Ctrl-C or Ctrl-D. */
export async function promptUser(
  question: string,
  { input, output }: Terminal = { input: process.stdin, output: process.stderr },
): Promise<string | null> {
  const lines = createInterface({ input, output: forLineEditor(output) });
  const closed = new AbortController();
  lines.on("close", () => closed.abort());
  try {
    return (
      await lines.question(question.split("\n").map(terminalText).join("\n"), { signal: closed.signal })
    ).trim();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ABORT_ERR") throw error;
    output.write("\n");
    return null;
  } finally {
    lines.close();
  }
}
