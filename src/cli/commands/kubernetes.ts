/** `holdfast kubernetes`: generate each region's values and secrets for the Helm chart. */
import type { Command } from "commander";
import { absolutePath } from "../host-options.ts";
import type { GenerateOptions } from "../kubernetes/generate.ts";
import { collectRegion, parseName } from "../setup/questions.ts";

export function register(program: Command): void {
  program
    .command("kubernetes")
    .description(
      "generate each region's values and secrets for the Helm chart; it contacts no cluster (preview)",
    )
    .argument(
      "<directory>",
      "directory with holdfast.yaml and secrets/, which the first run creates",
      absolutePath,
    )
    .option(
      "--image <reference>",
      "image that you built from the Containerfile; default: that of the last run",
    )
    .option(
      "--name <name>",
      "for a new topology: name of your service and its database; default: app",
      parseName,
    )
    .option(
      "--region <name=address>",
      "for a new topology: a cluster with a database, and the IP address or DNS name of its load balancer. Repeat it, in the order of failover",
      collectRegion(false),
    )
    .option(
      "--witness <name=address>",
      "for a new topology: a cluster that votes and has no database",
      collectRegion(true),
    )
    .option(
      "--only <region>",
      "generate only this region, because the others run on plain hosts; may be repeated",
      (name: string, before?: readonly string[]) => [...(before ?? []), name],
    )
    .option(
      "--kit <file>",
      "after the loss of all regions: take the topology and secrets from this recovery kit; --region and --witness give new addresses",
      absolutePath,
    )
    .action(async (directory: string, options: GenerateOptions) => {
      const { generate } = await import("../kubernetes/generate.ts");
      await generate(directory, options);
    });
}
