/** `holdfast init`: set up the first host of a new installation. */
import { type Command, Option } from "commander";
import { layouts, type StarterRegion } from "../../core/config/starter.ts";
import { absolutePath } from "../host-options.ts";
import { hostOptions } from "../setup/host.ts";
import type { InitArguments } from "../setup/init.ts";
import { parseArchive, parsePager, placements } from "../setup/offers.ts";
import {
  collectRegion,
  parseEndpoints,
  parseMaxAge,
  parseName,
  parseRpo,
  parseService,
  parseZones,
} from "../setup/questions.ts";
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
    .addOption(
      new Option(
        "--layout <layout>",
        "synchronous (default): commits wait for another region. zones: they wait for another zone of the first region, and a second region replicates asynchronously. two-regions: the same without a third site",
      ).choices(layouts),
    )
    .option(
      "--region <name=address>",
      "region with a database, and the address of its host, or of one host per zone with commas between them. Repeat it: the order is the failover plan, and the first region gets the first primary",
      (text: string, before?: readonly StarterRegion[]) => [...(before ?? []), parseZones(text)],
    )
    .option(
      "--witness <name=address>",
      "region without a database, and the address of its host. It votes, and in the layout synchronous with two databases it also stores the newest WAL",
      collectRegion(true),
    )
    .option(
      "--rpo <duration>",
      "in the layouts zones and two-regions: the most that the loss of the primary's region may lose; default: 5s",
      parseRpo,
    )
    .option(
      "--no-postgres",
      "set up no PostgreSQL: for services without a database, or with one that Holdfast does not run",
    )
    .option("--here <region>", "region of this host; default: the one whose address this host has")
    .option(
      "--service <port>",
      "port of your HTTP service on the hosts with a database, or none (default). Edges then proxy its requests, and check its health at /healthz",
      parseService,
    )
    .addOption(
      new Option(
        "--balance <placement>",
        "which region serves a request to your service; default: the primary's, unless it is near or overloaded",
      ).choices(placements),
    )
    .addOption(
      new Option(
        "--mode <mode>",
        "whether a standby takes over by itself, or after your approval; default: auto, but the prompt suggests approve",
      ).choices(["auto", "approve"]),
    )
    .option(
      "--archive <destination>",
      "encrypted archive for base backups and WAL, with a first recovery kit: s3://BUCKET/PREFIX?region=REGION, optionally with &endpoint=URL and &credentialsFile=FILE, or a directory on the second region's first host; default: none",
      parseArchive,
    )
    .option(
      "--pager <kind=target>",
      "receiver of alerts: pagerduty=KEY_FILE, slack=URL_FILE, alertmanager=URL or webhook=URL; default: none",
      parsePager,
    )
    .option(
      "--read-only-fallback <max-age>",
      "while there is no primary, serve possibly stale reads until the data is this old, such as 1h; default: none, but 1h in the layout two-regions",
      parseMaxAge,
    )
    .option(
      "--session-continuity",
      "replay interrupted SQL after a failover: clients see fewer errors, but writes are slower, and an effect that the edge cannot detect may happen twice; default: off",
    )
    .option(
      "--etcd <url>",
      "URL of an etcd member that you run yourself; repeat it for each. Default: Holdfast runs one in each region, or three in the first of two regions",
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
