/**
 * A killed primary leaves its standbys a partial last record. It is never replayed, and does not stop them
 * from following the next primary.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { eventually, ok, within } from "../../../../contract/database.ts";

const pageBytes = 8192;

for (const { name, binDir } of await installations())
  for (const way of ["unseen", "after a comparison"])
    void test(`${name}: a standby with a partial record follows the next primary ${way}`, {
      timeout: 180_000,
    }, async () => {
      await using lab = await Lab.make(binDir);
      const [a, b, c] = await lab.cluster(1);
      assert.ok(a && b && c);
      // These write WAL on their own schedule, which would flush the rest of the record. They are killed with their server.
      const admin = await lab.admin("pg-a");
      const writers = await admin.query(
        "select pid from pg_stat_activity where backend_type in ('background writer', 'autovacuum launcher')",
      );
      for (const { pid } of writers.rows) process.kill(pid, "SIGSTOP");
      await admin.end();
      const client = await lab.client("pg-a");
      // The end of a transaction wakes the WAL writer, which then flushes all of it. So the second one stays open.
      await client.query("select pg_logical_emit_message(false, 'whole', 'x')");
      await client.query("begin");
      const { rows } = await client.query(
        "select pg_logical_emit_message(false, 'half', repeat('x', 20000)) - '0/0' as end",
      );
      // No commit waits for it, so that only its whole pages are written and sent.
      const torn = Number(rows[0].end) - (Number(rows[0].end) % pageBytes);
      for (const each of [b, c]) await eventually(each, ({ position }) => position === torn);
      await client.end().catch(() => undefined);
      ok(await a.end(within(5000)));

      const upstream = lab.upstream("pg-b", 2);
      for (const each of [b, c]) ok(await each.seal({ basis: 1 }, within(5000)));
      const { position, fork } = ok(
        await b.promote({ epoch: 2, acknowledgements: 1, standbys: ["pg-c"] }, within(5000)),
      );
      assert.ok(fork && position < torn);
      const reported = way === "unseen" ? { promotedAt: position, fork } : { promotedAt: null };
      ok(await c.follow({ upstream, ...reported }, within(5000)));
      const { timeline, streaming } = await c.inspect(5000);
      assert.deepEqual({ timeline, streaming }, { timeline: fork.timeline, streaming: true });
    });
