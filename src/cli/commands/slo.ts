/** `holdfast slo`: export the topology's objectives as Prometheus rules or OpenSLO, or import them from OpenSLO. */
import type { Command } from "commander";
import { openSlo, prometheusRules } from "../../core/config/slo.ts";
import { importOpenSlo } from "../../core/config/slo-import.ts";
import { exit, fail } from "../exit.ts";
import { defaultFile, printWarnings, requireText, requireTopology } from "../topology/topology-file.ts";

interface Options {
  readonly openslo?: boolean;
  readonly import?: string;
}

export function register(program: Command): void {
  program
    .command("slo")
    .description("print rules for Prometheus that watch the error budgets of all services")
    .argument("[file]", "topology file", defaultFile)
    .option("--openslo", "print the objectives as OpenSLO documents instead")
    .option(
      "--import <file>",
      "print the topology with the availabilities of these OpenSLO documents instead, and list what cannot be imported",
    )
    .action((file: string, options: Options) => {
      const loaded = requireTopology(file);
      if (options.import === undefined)
        return void process.stdout.write(
          options.openslo ? openSlo(loaded.topology) : prometheusRules(loaded.topology),
        );
      const text = requireText(options.import);
      const read = importOpenSlo(loaded, { file: options.import, text });
      printWarnings({ warnings: read.problems, text });
      for (const { service, before, availability } of read.taken)
        process.stderr.write(
          `${service}: availability ${before} -> ${Number((availability * 100).toPrecision(12))}%\n`,
        );
      if (read.taken.length === 0)
        fail(`${options.import} has no objective that can be imported into the topology`, exit.invalid);
      process.stdout.write(read.text);
    });
}
