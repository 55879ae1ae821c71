/** Turns this process into another program: same process id, so signals and supervisors reach it. */

/** A flag of Node. Without it, any process of the same account can open this one's debugger with SIGUSR1. */
export const noInspector = "--disable-sigusr1";

/** Standard streams are inherited as they are. */
export function exec(program: string, args: readonly string[], env = process.env): never {
  if (!process.execve) throw new Error(`${process.platform} cannot replace a process`);
  return process.execve(program, [program, ...args], env);
}

/** `args` are Node's flags, the program's file and its arguments. */
export function execNode(args: readonly string[]): never {
  return exec(process.execPath, [noInspector, ...args]);
}
