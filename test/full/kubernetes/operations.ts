/** Scenario `operations.ts DIRECTORY`: the released package that is unpacked there is installed, upgraded, changed, lost and recovered. */
import { operations } from "./operations-steps.ts";

for (const [name, step] of Object.entries(operations(process.argv[2] ?? ""))) {
  const since = performance.now();
  await step();
  console.log(`ok: ${name} (${Math.round((performance.now() - since) / 1000)} s)`);
}
// The bucket's server ends with the namespaces.
process.exit();
