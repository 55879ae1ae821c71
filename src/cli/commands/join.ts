/** `holdfast join`: set up this host with the invitation of another one. */
import type { Command } from "commander";
import { hostOptions } from "../setup/host.ts";
import type { JoinArguments } from "../setup/join.ts";
import { networkOptions } from "../topology/host-network.ts";

export function register(program: Command): void {
  program
    .command("join")
    .description("set up this host with an invitation: fetch topology, secrets and certificates, and start")
    .argument(
      "[token]",
      'token that "holdfast init" or "holdfast invite" has printed; not needed on a host that has joined',
    )
    .addOption(hostOptions.configDir())
    .addOption(hostOptions.stateDir())
    .addOption(hostOptions.user())
    .addOption(hostOptions.install())
    .addOption(networkOptions.listen())
    .addOption(networkOptions.peerNetworks())
    .option("--no-start", "write the files only")
    .option(
      "--try",
      "check whether this host meets the requirements, and change nothing: the invitation stays valid",
    )
    .action(async (token: string | undefined, options: JoinArguments & { readonly try?: boolean }) => {
      if (options.try) await (await import("../try-host.ts")).tryHost(token ?? "", options);
      else await (await import("../setup/join.ts")).join(token, options);
    });
}
