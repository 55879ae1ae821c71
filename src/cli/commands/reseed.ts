/** `holdfast reseed`: replace the damaged copy of a standby with a new copy of the primary. */

import type { Command } from "commander";
import { connect, withConnection } from "../connect.ts";
import { reasonOption } from "../input/reason.ts";
import { askAndFollow, onlyStore, parseEpoch, type WishOptions } from "../request.ts";

export function register(program: Command): void {
  withConnection(
    program
      .command("reseed")
      .description("replace the damaged data of a standby with a new copy of the primary")
      .argument("[data-store]", "data store; may be omitted if there is only one"),
  )
    .requiredOption("--region <name>", "region, host or name of the damaged standby")
    .option("--if-epoch <n>", 'refuse if the epoch is no longer n, the one in "holdfast status"', parseEpoch)
    .addOption(reasonOption("reason, recorded with the request"))
    .option("--no-wait", "do not wait for the outcome")
    .option("--json", "print the request as JSON")
    .action(async (named: string | undefined, options: WishOptions & { readonly region: string }) => {
      const connection = connect(options);
      const dataStore = await onlyStore(named, connection);
      await askAndFollow({ kind: "reseed", dataStore, toRegion: options.region }, options);
    });
}
