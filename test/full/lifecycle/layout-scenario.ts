/** layout-scenario.ts LAYOUT [STEP...]: follows docs/guide/choose-a-layout.md under `network.sh`. `install` always runs. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { layouts } from "../../../src/core/config/starter.ts";
import { LayoutSite } from "./layout-site.ts";
import { defaultSteps, install, steps } from "./layout-steps.ts";

const [name, ...chosen] = process.argv.slice(2);
const site = new LayoutSite(layouts.find((one) => one === name) ?? assert.fail(`no layout ${name}`));
const planned = (chosen.length > 0 ? chosen : defaultSteps[site.layout]).map(
  (step) => [step, steps[step] ?? assert.fail(`the steps are ${Object.keys(steps).join(", ")}`)] as const,
);
try {
  for (const [step, run] of [["install", install] as const, ...planned]) {
    const startedAt = performance.now();
    await run(site);
    await site.untilProtected();
    console.log(
      `${site.layout}, ${step}: protected after ${Math.round((performance.now() - startedAt) / 1000)} s`,
    );
  }
} catch (error) {
  console.error(error);
  process.exitCode = 1;
  for (const host of site.running)
    writeFileSync(
      `${host.name}.log`,
      await host.read("holdfast status 2>&1 || true; journalctl -u 'holdfast-*'"),
    );
}
process.exit();
