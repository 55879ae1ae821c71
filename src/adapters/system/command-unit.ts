/**
 * Runs a command under another account, by connecting to the socket of its systemd unit (ADR 0080). The unit fixes the command line and the
 * account, and kills the command when the connection closes. `systemd/command.sh` is the other end, and describes the protocol.
 */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { basename } from "node:path";
import type { CommandOutcome } from "../../ports/host-commands.ts";
import { environmentOf, killTimeoutMs, outcomeOf, stdoutCharsMax } from "./command-run.ts";

export const installAdvice = 'run "sudo holdfast server units --install" on that host';

/** Holds the trailer of a response, and the end of the output before it. */
const responseTailChars = 1000;

/** Resolves when systemd has closed the connection, which it does after the last process of the unit has exited. */
export async function runInUnit(
  socket: string,
  variables: Readonly<Record<string, string>>,
  signal: AbortSignal,
): Promise<CommandOutcome> {
  const token = randomUUID();
  let connection: Socket;
  try {
    const request = [...variableLines(variables), `run ${token}`, ""].join("\n");
    connection = await connectToUnit(socket);
    if (signal.aborted) connection.end();
    else connection.write(request);
  } catch (error) {
    return { kind: "failed", because: `the command could not start: ${(error as Error).message}` };
  }
  let [head, tail] = ["", ""];
  connection.setEncoding("utf8").on("data", (part: string) => {
    if (head.length < stdoutCharsMax + token.length) head += part;
    tail = `${tail}${part}`.slice(-responseTailChars);
  });
  let timer: NodeJS.Timeout | undefined;
  let isLeftRunning = false;
  const terminate = () => {
    if (connection.writable) connection.write("stop\n");
    timer = setTimeout(() => {
      connection.end();
      timer = setTimeout(() => {
        isLeftRunning = true;
        connection.destroy();
      }, killTimeoutMs);
    }, killTimeoutMs);
  };
  signal.addEventListener("abort", terminate, { once: true });
  if (signal.aborted) terminate();
  await new Promise((onClose) => connection.once("close", onClose));
  clearTimeout(timer);
  signal.removeEventListener("abort", terminate);

  const [output = "", errors = "", status = ""] = tail.split(token);
  const stdout = (head.split(token)[0] ?? "").slice(0, stdoutCharsMax);
  const code = /^ (\d+)\n/.exec(status)?.[1];
  const finish = (kind: CommandOutcome["kind"], summary: string) =>
    outcomeOf(kind, summary, `${output}${errors}`, stdout);
  if (signal.aborted)
    return finish("failed", `the command timed out, and ${isLeftRunning ? "could not be" : "was"} killed`);
  if (code !== undefined) return finish(code === "0" ? "done" : "failed", `exit code ${code}`);
  const name = basename(socket).replace(/\.\w+$/, "");
  return finish("failed", `its unit did not start, or was stopped (see ${unitLog(name)})`);
}

export async function connectToUnit(socket: string): Promise<Socket> {
  const connection = connect(socket);
  // A unit that stops with unread input resets the connection, which then closes.
  connection.on("error", () => undefined);
  try {
    await once(connection, "connect");
    return connection;
  } catch (cause) {
    throw new Error(`${(cause as Error).message}: ${installAdvice}`, { cause });
  }
}

/**
 * Stands in for a singleton among the agent's processes, with the connection as descriptor 3. It exits when the unit has stopped, and passes
 * SIGTERM on. It sends "start" only after the unit has its marker, so the fencer waits for every command that may run (SINGLETON-2).
 */
const relayScript = `printf '%s\\n' "$@" >&3
read -r _ <&3 || exit
trap 'echo stop >&3; interrupted=1' TERM
echo start >&3
while interrupted=; read -r _ <&3 || [ "$interrupted" ]; do :; done`;

export function relayArguments(
  marker: string,
  variables: Readonly<Record<string, string>>,
): readonly string[] {
  return ["/bin/sh", "-c", relayScript, "holdfast-relay", ...variableLines(variables), `singleton ${marker}`];
}

/** The command that shows the output of a command's units. */
export function unitLog(name: string): string {
  return `journalctl -u "holdfast-command-${name}@*"`;
}

function variableLines(variables: Readonly<Record<string, string>>): readonly string[] {
  return Object.entries(environmentOf(variables)).map(([name, value]) => {
    if (/[\n\0]/.test(value)) throw new Error(`${name} has a line feed or a null character`);
    return `${name}=${value}`;
  });
}
