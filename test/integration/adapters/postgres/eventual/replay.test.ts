/** The SQL of production ends histories as the core says: `replay.ts` plays more of them. */
import { test } from "node:test";
import { replay } from "../../../../adapters/postgres/eventual/replay.ts";
import { makeRegions } from "../../../../adapters/postgres/eventual/world.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { rules } from "../../../../core/eventual/history.ts";

for (const { name, binDir } of await installations())
  test(`${name} joins random histories of each rule as the core does`, async () => {
    await using lab = await Lab.make(binDir, ["pg-a"], undefined, true);
    await lab.cluster(0);
    const regions = await makeRegions(lab);
    for (const rule of Object.keys(rules)) await replay(regions, rule, 30);
    await Promise.all(regions.map((region) => region.end()));
  });
