/** Runs a command in a pseudo-terminal, with `script` of util-linux, and answers its prompts. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { stripVTControlCharacters } from "node:util";
import { eventually } from "../eventually.ts";

export class Terminal {
  readonly #child;
  readonly #closed: Promise<unknown>;
  #raw = "";
  /** The length of the output when the last key was typed. */
  #typedAt = 0;

  constructor(command: string, prefix: readonly string[] = []) {
    const sized = `stty columns 80 rows 24; exec ${command}`;
    const [program, ...args] = [...prefix, "script", "--quiet", "--return", "-c", sized, "/dev/null"];
    this.#child = spawn(program, args, { stdio: ["pipe", "pipe", "inherit"] });
    this.#child.stdout.setEncoding("utf8").on("data", (text: string) => {
      this.#raw += text;
    });
    this.#closed = once(this.#child, "close");
  }

  get output(): string {
    return stripVTControlCharacters(this.#raw).replaceAll("\r", "");
  }

  /** Waits for new output that matches, and resolves with all output. */
  async until(expected: RegExp, seconds = 60): Promise<string> {
    const what = () => `expected ${expected} after:\n${this.output}`;
    await eventually(what, 1000 * seconds, () => expected.test(this.output.slice(this.#typedAt)));
    return this.output;
  }

  type(keys: string): void {
    this.#typedAt = this.output.length;
    this.#child.stdin.write(keys);
  }

  async answer(dialog: readonly (readonly [question: RegExp, line: string])[]): Promise<void> {
    for (const [question, line] of dialog) {
      await this.until(question);
      this.type(`${line}\r`);
    }
  }

  async exitCode(): Promise<number | null> {
    await this.#closed;
    return this.#child.exitCode;
  }

  [Symbol.dispose](): void {
    this.#child.kill();
  }
}
