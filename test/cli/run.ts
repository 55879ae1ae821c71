/** Runs the CLI in a separate process as a user does, and returns its output and exit code. */
import { spawn } from "node:child_process";
import { text } from "node:stream/consumers";
import { programFile } from "../../src/host/program-file.ts";

const cli = programFile("src/cli/cli.ts");

export interface Run {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs `holdfast ...args` in `cwd`, with `input` on standard input. Sends Ctrl-C as soon as it prints `interruptAt`. */
export async function holdfast(
  args: readonly string[],
  options: {
    readonly cwd?: string;
    readonly input?: string;
    readonly env?: NodeJS.ProcessEnv;
    readonly timeoutMs?: number;
    readonly interruptAt?: string;
    /** What to run instead of this checkout's command. */
    readonly command?: readonly string[] | undefined;
  } = {},
): Promise<Run> {
  const [program = "", ...first] = options.command ?? [process.execPath, cli];
  const child = spawn(program, [...first, ...args], {
    cwd: options.cwd,
    env: { ...process.env, NO_COLOR: undefined, FORCE_COLOR: undefined, ...options.env },
    // A command that hangs fails its test, and leaves nothing behind.
    timeout: options.timeoutMs ?? 120_000,
    killSignal: "SIGKILL",
  });
  const ended = new Promise<number | null>((resolve, reject) => {
    child.once("error", reject);
    child.once("close", resolve);
  });
  // A command that reads no input may have exited already.
  child.stdin.on("error", () => undefined).end(options.input ?? "");
  const { interruptAt } = options;
  if (interruptAt !== undefined)
    child.stderr.on("data", (output: Buffer) => output.includes(interruptAt) && child.kill("SIGINT"));
  const [stdout, stderr, code] = await Promise.all([text(child.stdout), text(child.stderr), ended]);
  return { code, stdout, stderr };
}
