/**
 * Loaded first in a test file's process. At exit, it records the CPU time of the process and its finished
 * children, because elapsed time says little about a file's cost when it runs in parallel with others.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { isMainThread } from "node:worker_threads";

/** The environment variable that names the file for the CPU time in milliseconds. */
export const costFile = "HOLDFAST_TEST_COST";

const stat = "/proc/self/stat";
const msPerTick = 10;

const file = process.env[costFile];
// Child processes count towards this one, and must not write the file.
delete process.env[costFile];
process.execArgv = process.execArgv.filter((each, at, all) => !isOwn(each) && !isOwn(all[at + 1]));

if (file && isMainThread && existsSync(stat))
  process.on("exit", () => {
    const text = readFileSync(stat, "latin1");
    // Counted from the state field after the name in brackets: 11 and 12 are its own times, 13 and 14 those of its children.
    const ticks = text
      .slice(text.lastIndexOf(")") + 2)
      .split(" ")
      .slice(11, 15);
    writeFileSync(file, String(ticks.reduce((sum, each) => sum + Number(each) * msPerTick, 0)));
  });

function isOwn(argument: string | undefined): boolean {
  return argument === import.meta.url || argument === new URL("seed.ts", import.meta.url).href;
}
