/** Runs a bundled program. The build puts this module beside the bundles, and a file that calls it in the place of each program. */
import { createRequire } from "node:module";
import { dirname } from "node:path";
import type { Build } from "../program-file.ts";
import { type Bundle, compileBundle } from "./bundle.ts";
import { mapStackTraces } from "./stack-traces.ts";

/** What a bundle evaluates to. It resolves when the program's top level has run. */
type Program = (require: NodeJS.Require, meta: { url: string; build: Build }) => Promise<void>;

export function runProgram(file: string, packageDirectory: string): void {
  runBundle(compileBundle(file), packageDirectory);
}

export function runBundle(bundle: Bundle, packageDirectory: string): void {
  mapStackTraces(bundle);
  const { file, script } = bundle;
  const program = script.runInThisContext() as Program;
  const build = { directory: dirname(dirname(file)), packageDirectory };
  // As Node does for a module: a program that waits for something that can no longer happen has not succeeded.
  const onUnsettled = () => {
    process.exitCode ??= 13;
  };
  process.once("beforeExit", onUnsettled);
  // `createRequire` is the only user of the URL, and takes a path too.
  void program(createRequire(file), { url: file, build }).finally(() =>
    process.off("beforeExit", onUnsettled),
  );
}
