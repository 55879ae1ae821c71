/** Runs `adopting-process.ts` until it completes a given step, and then kills it. */
import { spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const program = fileURLToPath(new URL("adopting-process.ts", import.meta.url));

/** Resolves with false if the process finished first. */
export async function killedWhen(isThere: () => boolean, what: string, request: object): Promise<boolean> {
  const child = spawn(process.execPath, [program, what, JSON.stringify(request)], { stdio: "inherit" });
  const ended = new Promise<void>((resolve) => child.once("close", () => resolve()));
  while (child.exitCode === null && !isThere()) await sleep(1);
  const isCut = child.exitCode === null;
  child.kill("SIGKILL");
  await ended;
  return isCut;
}
