/** Standbys as the source of a new copy, and of the last commits, on real members. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Database } from "../../../../src/ports/database.ts";
import { installations, Lab } from "../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../contract/database.ts";

for (const { name, binDir } of await installations())
  test(`${name}: a standby is seeded from another standby, and fetches missing commits from it before promotion`, {
    timeout: 180_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b", "pg-c"]);
    const [a, b, c] = (await lab.cluster(1)) as readonly [Database, Database, Database];
    const upstream = lab.upstream("pg-a", 1);
    const sourcesWith = async (neighbour: typeof upstream) => {
      const lines: string[] = [];
      ok(
        await c.rejoin(
          { upstream, neighbour, replace: true, onProgress: (line) => lines.push(line) },
          within(60_000),
        ),
      );
      return [...new Set(lines.flatMap((line) => /^seeded .* from (\S+)$/.exec(line)?.[1] ?? []))];
    };
    ok(await b.end(within(5000)));
    assert.deepEqual(await sourcesWith(lab.upstream("pg-b", 1)), ["pg-a"]);
    ok(await b.rejoin({ upstream, onProgress: () => undefined }, within(60_000)));
    assert.deepEqual(await sourcesWith(lab.upstream("pg-b", 1)), ["pg-b"]);
    const { replicas } = await a.inspect(5000);
    assert.ok(replicas.some(({ member }) => member === "pg-c"));

    const basis = 7;
    const before = ok(await c.seal({ basis }, within(5000))).position;
    const writer = await lab.writer("pg-a");
    await writer.write("missed");
    writer.close();
    const read = b.readSealed;
    assert.ok(read);
    await assert.rejects(read(before, 100, within(5000)), { code: "HOLDFAST_PG_DIVERGED" });
    ok(await a.end(within(5000)));
    const { position } = ok(await b.seal({ basis }, within(5000)));
    assert.ok(before < position);
    assert.equal(ok(await c.takeWal({ basis, position, read }, within(20_000))).position, position);
    ok(await c.promote({ epoch: 2, acknowledgements: 1, standbys: ["pg-b"] }, within(20_000)));
    ok(await b.follow({ upstream: lab.upstream("pg-c", 2), promotedAt: null }, within(20_000)));
    const reader = await lab.writer("pg-c");
    await reader.write("after");
    assert.ok((await reader.keys()).has("missed"));
    reader.close();
  });
