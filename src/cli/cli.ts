/** The CLI's entry point. */
import { commands } from "./command-groups.ts";
import { runCommandLine } from "./command-line.ts";

await runCommandLine(commands);
