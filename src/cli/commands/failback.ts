/** `holdfast failback`: move the primary of a data store back to its home region. */
import type { Command } from "commander";
import { registerRequestCommand } from "../request.ts";

export function register(program: Command): void {
  registerRequestCommand(program, {
    kind: "failback",
    description: "move the primary of a data store back to its home region",
    without: "the region of the first promotable member in the topology",
  });
}
