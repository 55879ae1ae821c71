/** `holdfast uninstall`: stop everything that runs on this host, in order, and remove what Holdfast made. */
import type { Command } from "commander";
import { absolutePath } from "../host-options.ts";
import { hostOptions } from "../setup/host.ts";
import type { UninstallArguments } from "../setup/uninstall.ts";

export function register(program: Command): void {
  program
    .command("uninstall")
    .description("stop everything on this host, in order; databases and backups stay")
    .addOption(hostOptions.configDir())
    .option(
      "--state-dir <dir>",
      "directory for data and state (default: that of the installed units, else /var/lib/holdfast)",
      absolutePath,
    )
    .option(
      "--purge",
      "also remove units, topology, secrets and state. Files that Holdfast did not make stay",
    )
    .option("--force", "continue even if a data store has no primary without this host")
    .option("--dry-run", "print what would be stopped, removed and kept; change nothing")
    .option(
      "--purge-list <file>",
      "write the paths that --purge would remove to this file, so that a package manager can remove them later",
    )
    .action(async (options: UninstallArguments) => {
      const { uninstall } = await import("../setup/uninstall.ts");
      await uninstall(options);
    });
}
