/** Arguments: a `Sandbox` and an account as JSON, a program and its arguments. This process enters the sandbox and becomes that program. */
import { exec } from "../../../../host/exec.ts";
import type { OsUser } from "../os-user.ts";
import { enterSandbox, type Sandbox } from "./landlock.ts";

const [options = "", program = "", ...args] = process.argv.slice(2);
const { sandbox, account } = JSON.parse(options) as { sandbox: Sandbox; account: OsUser };
enterSandbox(sandbox, account);
exec(program, args);
