/**
 * `npm run bench -- major-upgrade`: the pause of a major upgrade of PostgreSQL, under pgbench and HTTP requests. It needs four times the size on disk.
 *
 *     npm run bench -- major-upgrade --from 15 --to 18 --megabytes 1024 --rehearse
 */
import assert from "node:assert/strict";
import { startOldDeployment } from "../../test/lab/major-upgrade.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  from: { type: "string", default: "15" },
  to: { type: "string", default: "18" },
  megabytes: { type: "string", default: "1024" },
  rehearse: { type: "boolean" },
  folder: { type: "string" },
  json: { type: "string" },
});
const setting = {
  from: numberFlag("from", values.from),
  to: numberFlag("to", values.to),
  megabytes: numberFlag("megabytes", values.megabytes),
};
await using site = await startOldDeployment({
  ...setting,
  witness: true,
  folder: values.folder ?? null,
  signal: AbortSignal.timeout(3_600_000),
});
const measure = () =>
  site.asAdmin(
    async (client) =>
      (
        await client.query(
          `select pg_size_pretty(pg_table_size('ballast')) as size, sum(hashtext(ballast::text)) from ballast`,
        )
      ).rows[0],
  );
const before = { dump: await site.dump(), ballast: await measure() };
const result = await site.underLoad(async () => {
  for (const mode of [...(values.rehearse ? ["--rehearse"] : []), "--accept unlogged"]) {
    const command = site.upgrade(`--to ${setting.to} ${mode}`);
    command.child.stdout?.pipe(process.stderr);
    const { code, output } = await command;
    assert.equal(code, 0, output);
  }
});
const report = { ...setting, size: before.ballast.size, ...result };
console.log(report);
writeResults(values.json, report);
assert.deepEqual(await measure(), before.ballast);
for (const member of site.members) assert.deepEqual(await site.dump(member), before.dump);
assert.deepEqual([result.lost, result.sqlErrors, result.failedRequests], [[], [], []]);
console.log("the dumps of all members equal the one from before the upgrade");
