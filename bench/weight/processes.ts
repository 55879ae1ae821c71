/** The programs that `holdfast server run` supervises on a host, and the CPU time of their start. */
import { readFileSync, readlinkSync, statSync } from "node:fs";
import { logFileIn, pidFile } from "../../src/cli/setup/background.ts";
import { eventually } from "../../test/eventually.ts";
import { childrenSeconds, processorSeconds } from "../shared/processor.ts";

export const roles = ["fencer", "edge", "agent"] as const;
export type Role = (typeof roles)[number];

/** What each program logs once it serves. */
const startedText = { fencer: '"ready":true', edge: "edge-started", agent: "agent-started" };

const supervisorOf = (stateDir: string) => Number(readFileSync(pidFile(stateDir), "utf8"));

/** The main process of a role, followed by its workers. Empty if the host lacks the role. */
export function processesOf(stateDir: string, role: Role): readonly number[] {
  const main = nodeChildrenOf(supervisorOf(stateDir)).find((pid) =>
    new RegExp(`[\\0/ -]${role}[\\0/ ]`).test(readFileSync(`/proc/${pid}/cmdline`, "utf8")),
  );
  return main === undefined ? [] : [main, ...nodeChildrenOf(main)];
}

function nodeChildrenOf(parent: number): readonly number[] {
  const children = readFileSync(`/proc/${parent}/task/${parent}/children`, "utf8").split(" ").filter(Boolean);
  return children.map(Number).filter((pid) => readlinkSync(`/proc/${pid}/exe`) === process.execPath);
}

/** Kills a program, which the supervisor starts again. Resolves with the CPU time until it serves, in ms, with that of its preparation. */
export async function restartMs(stateDir: string, role: Role): Promise<number> {
  const [supervisor, log] = [supervisorOf(stateDir), logFileIn(stateDir)];
  const withChildren = (pid: number) => processorSeconds(pid) + childrenSeconds(pid);
  const mainProcess = () => processesOf(stateDir, role)[0] as number;
  // The supervisor's account gains the whole time of the killed process.
  const before = childrenSeconds(supervisor) + withChildren(mainProcess());
  const logged = statSync(log).size;
  process.kill(mainProcess(), "SIGKILL");
  const hasStarted = () => readFileSync(log).includes(startedText[role], logged);
  await eventually(`the ${role} has started again`, 60_000, hasStarted, 10);
  return 1000 * (withChildren(mainProcess()) + childrenSeconds(supervisor) - before);
}
