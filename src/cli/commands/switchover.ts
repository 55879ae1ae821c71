/** `holdfast switchover`: move the primary of a data store to another region, without lost writes. */
import type { Command } from "commander";
import { registerRequestCommand } from "../request.ts";

export function register(program: Command): void {
  registerRequestCommand(program, {
    kind: "switchover",
    description: "move the primary of a data store to another region, without lost writes",
    without: "the best candidate",
  });
}
