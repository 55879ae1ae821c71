/** Prints the completed steps of a setup command. */
import { paintFor } from "../output/paint.ts";

export type StepVerb =
  | "found"
  | "kept"
  | "written"
  | "created"
  | "started"
  | "waiting"
  | "next"
  | "missing"
  | "risk"
  | "joined"
  | "moved"
  | "ended"
  | "removed";

let output: NodeJS.WriteStream = process.stdout;

/** For a command whose standard output is JSON. */
export function printStepsTo(stream: NodeJS.WriteStream): void {
  output = stream;
}

export function printStep(verb: StepVerb, text: string): void {
  const paint = paintFor(output);
  output.write(
    `${paint(["waiting", "next", "missing", "risk"].includes(verb) ? "yellow" : "green", verb.padEnd(8))} ${text}\n`,
  );
}
