/** Turns this process into another program: same process id, so signals and supervisors reach it. */
import { pathToFileURL } from "node:url";

type Execve = (file: string, args: readonly string[], env: NodeJS.ProcessEnv) => never;

/** null before Node 22.15. Standard streams are inherited as they are. */
export const execve: Execve | null = (process as { readonly execve?: Execve }).execve ?? null;

/** Flags of Node. Without them, any process of the same account can open this one's debugger with SIGUSR1. */
export const noInspector: readonly string[] = execve ? ["--disable-sigusr1"] : [];

/** `args`: of Node: flags, the program's file, and its own arguments. Resolves only where Node cannot replace a process. */
export async function execNode(args: readonly string[]): Promise<void> {
  execve?.(process.execPath, [process.execPath, ...noInspector, ...args], process.env);
  // Then the program is loaded beside what is here already, which costs memory and nothing else.
  const [program = "", ...rest] = args.slice(args.findIndex((arg) => !arg.startsWith("-")));
  process.argv.splice(1, Number.POSITIVE_INFINITY, program, ...rest);
  // A command ends when nobody reads it any more; a server goes on.
  process.stdout.removeAllListeners("error");
  await import(pathToFileURL(program).href);
}
