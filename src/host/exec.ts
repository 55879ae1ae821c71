/** Turns this process into another program: same process id, so signals and supervisors reach it. */
import { pathToFileURL } from "node:url";

type Execve = (file: string, args: readonly string[], env: NodeJS.ProcessEnv) => never;

/** null before Node 22.15. Standard streams are inherited as they are. */
export const execve: Execve | null = (process as { readonly execve?: Execve }).execve ?? null;

/** Flags of Node. Without them, any process of the same account can open this one's debugger with SIGUSR1. */
export const noInspector: readonly string[] = execve ? ["--disable-sigusr1"] : [];

/**
 * `args` are Node's flags, the program's file and its arguments. Resolves only if Node cannot replace the
 * process.
 */
export async function execNode(args: readonly string[]): Promise<void> {
  execve?.(process.execPath, [process.execPath, ...noInspector, ...args], process.env);
  // Fall back to loading the program into this process, which only costs memory.
  const [program = "", ...rest] = args.slice(args.findIndex((arg) => !arg.startsWith("-")));
  process.argv.splice(1, Number.POSITIVE_INFINITY, program, ...rest);
  // A command exits when its output is closed, but a server must keep running.
  process.stdout.removeAllListeners("error");
  await import(pathToFileURL(program).href);
}
