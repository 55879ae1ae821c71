/** `holdfast completion`: what a shell needs to complete commands, options and their values. */
import { Argument, type Command } from "commander";
import { completionFor, type Shell, shells } from "../help/completion.ts";

export function register(program: Command): void {
  program
    .command("completion")
    .description("print a shell completion script for commands, options and values")
    .addArgument(new Argument("<shell>", "your shell").choices(shells))
    .action((shell: Shell) => void process.stdout.write(completionFor(shell, program)));
}
