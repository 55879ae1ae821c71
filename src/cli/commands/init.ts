/** `holdfast init`: set up the first host of a new installation. */
import { type Command, InvalidArgumentError, Option } from "commander";
import { absolutePath } from "../host-options.ts";
import { hostOptions } from "../setup/host.ts";
import type { InitArguments } from "../setup/init.ts";
import { collectRegion, isPort, parseEndpoints, parseMaxAge, parseName } from "../setup/questions.ts";
import { networkOptions } from "../topology/host-network.ts";

export function register(program: Command): void {
  program
    .command("init")
    .description(
      "set up the first host: write holdfast.yaml, create the secrets, start, and invite the others",
    )
    .option(
      "--name <name>",
      "name of your service and of its database, which belongs to the data store NAME-db; default: app",
      parseName,
    )
    .option(
      "--region <name=address>",
      "region with a database, and the address of its host. Repeat it: the order is the failover plan, and the first region gets the first primary",
      collectRegion(false),
    )
    .option(
      "--witness <name=address>",
      "region without a database, and the address of its host. It votes, and if only two regions have a database, it also stores the newest WAL. At least three regions are needed in all, two of them with a database",
      collectRegion(true),
    )
    .option("--here <region>", "region of this host; default: the one whose address this host has")
    .option(
      "--service <port>",
      "port of your HTTP service on the hosts with a database, or none (default). Edges then proxy its requests, and check its health at /healthz",
      parseService,
    )
    .addOption(
      new Option("--mode <mode>", "whether another region takes over by itself, or after your approval")
        .choices(["auto", "approve"])
        .default("auto"),
    )
    .option(
      "--read-only-fallback <max-age>",
      "while there is no primary, serve possibly stale reads until the data is this old, such as 1h; default: off",
      parseMaxAge,
    )
    .option(
      "--session-continuity",
      "replay interrupted SQL after a failover: clients see fewer errors, but writes are slower, and an effect that the edge cannot detect may happen twice; default: off",
    )
    .option(
      "--etcd <url>",
      "URL of an etcd member that you run yourself; repeat it for each. Default: one is set up on each host",
      (text: string, before?: readonly string[]) => [...(before ?? []), ...parseEndpoints(text)],
    )
    .option(
      "--kit <file>",
      "recovery kit, after the loss of every host: its topology and secrets are used. Add --region for regions that have a new address",
      absolutePath,
    )
    .addOption(hostOptions.configDir())
    .addOption(hostOptions.stateDir())
    .addOption(hostOptions.user())
    .addOption(hostOptions.install())
    .addOption(networkOptions.listen())
    .addOption(networkOptions.peerNetworks())
    .option("--no-start", "write the files only")
    .action(async (options: InitArguments) => {
      const { init } = await import("../setup/init.ts");
      await init(options);
    });
}

function parseService(text: string): number | null {
  if (text === "none") return null;
  if (isPort(text)) return Number(text);
  throw new InvalidArgumentError('must be a port, such as 8080, or "none"');
}
