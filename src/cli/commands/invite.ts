/** `holdfast invite`: make a token with which another host joins. */
import type { Command } from "commander";
import { type HostDirectories, hostOptions } from "../setup/host.ts";

export function register(program: Command): void {
  program
    .command("invite")
    .description("print the command with which another host joins; it works once, for an hour")
    .argument("<host>", "host in holdfast.yaml, or a region that is one host")
    .addOption(hostOptions.configDir())
    .addOption(hostOptions.stateDir())
    .action(async (region: string, options: HostDirectories) => {
      const { inviteOne } = await import("../setup/invite.ts");
      await inviteOne(region, options);
    });
}
