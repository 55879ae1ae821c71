/** The writes of a primary on another host are handed over by the commands alone, beside real agents, fencers and edges. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import {
  connect,
  makeOldPrimary,
  missingOf,
  password,
  Writer,
} from "../../adapters/postgres/adopt/old-primary.ts";
import { eventually } from "../../eventually.ts";
import { CopyingRegions, done } from "../../lab/copying-regions.ts";

test("holdfast adopt --from copies a primary elsewhere, and --finish hands its writes over", {
  timeout: 240_000,
}, async (t) => {
  const { old, from } = await makeOldPrimary();
  await using _old = old;
  await using regions = await CopyingRegions.make(password);
  const url = `postgres://${from.user}@127.0.0.1:${old.port}`;
  done(await regions.adopt("--from", url, "--no-wait", "--member", "pg-central"));
  done(await regions.adopt("--from", url, "--no-wait"));
  await regions.start();
  done(await regions.adopt("--from", url));
  const { stdout } = await regions.status();
  assert.match(stdout, /writes to shop-db are served by 127\.0\.0\.1:\d+, which Holdfast does not run/);
  assert.match(stdout, /follows 127\.0\.0\.1:\d+, which Holdfast does not run; \d+ bytes and .* behind/);
  const writer = new Writer([old.port, regions.port], from.user);
  await sleep(500);
  t.diagnostic(done(await regions.adopt("--finish")).trim());
  await writer.stop();
  t.diagnostic(`${writer.acknowledged.length} rows, longest pause ${Math.round(writer.longestMs)} ms`);
  const client = await connect(regions.port, from.user);
  assert.deepEqual(await missingOf(writer, client), []);
  await client.end();
  // If the old primary is started again, it runs as a standby.
  old.start();
  const again = await connect(old.port, from.user);
  await assert.rejects(again.query("insert into kept (note) values ('after')"), /read-only transaction/);
  await again.query("select pg_promote()").finally(() => void again.end());
  await eventually("status names it", 30_000, async () =>
    /the old primary 127\.0\.0\.1:\d+ accepts writes again/.test((await regions.status()).stdout),
  );
  // Each member that has cloned it monitors it.
  for (const member of ["pg-west", "pg-central"]) done(await regions.adopt("--cancel", "--member", member));
  await eventually(
    "it is no longer monitored",
    30_000,
    async () => !/accepts writes again/.test((await regions.status()).stdout),
  );
});
