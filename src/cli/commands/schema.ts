/** `holdfast schema`: the JSON Schema of a topology file, for editors. */
import type { Command } from "commander";
import { topologySchema } from "../../core/config/json-schema.ts";

export function register(program: Command): void {
  program
    .command("schema")
    .description("print the JSON Schema of holdfast.yaml, for editors")
    .action(() => {
      process.stdout.write(`${JSON.stringify(topologySchema(), null, 2)}\n`);
    });
}
