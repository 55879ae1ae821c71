/** The production SQL merges histories exactly as the core does; `replay.ts` runs more of them. */
import { test } from "node:test";
import { replay } from "../../../../adapters/postgres/active-active/replay.ts";
import { makeRegions } from "../../../../adapters/postgres/active-active/world.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { rules } from "../../../../core/active-active/history.ts";

for (const { name, binDir } of await installations())
  test(`${name} merges random histories of each rule as the core does`, async () => {
    await using lab = await Lab.make(binDir, ["pg-a"], undefined, true);
    await lab.cluster(0);
    const regions = await makeRegions(lab);
    for (const rule of Object.keys(rules)) await replay(regions, rule, 30);
    await Promise.all(regions.map((region) => region.end()));
  });
