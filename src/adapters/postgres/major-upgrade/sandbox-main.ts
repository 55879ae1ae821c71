/** Arguments: a `Sandbox` as JSON, a program and its arguments. This process enters the sandbox and becomes that program. */
import { execve } from "../../../host/exec.ts";
import { enterSandbox, type Sandbox } from "./sandbox.ts";

const [sandbox = "", program = "", ...args] = process.argv.slice(2);
enterSandbox(JSON.parse(sandbox) as Sandbox);
execve?.(program, [program, ...args], process.env);
