/** `holdfast approve`: approve a failover that the topology's mode does not allow agents to do on their own. */
import type { Command } from "commander";
import { registerRequestCommand } from "../request.ts";

export function register(program: Command): void {
  registerRequestCommand(program, {
    kind: "approve",
    description: "approve a failover that the topology's mode does not allow agents to do on their own",
    without: null,
  });
}
