/** A WAL copy follows the next primary on a connection that it has opened in advance. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { openWalCopy } from "../../../../../src/adapters/postgres/wal-copy/wal-copy.ts";
import type { WalCopy } from "../../../../../src/core/model/topology.ts";
import { LiveTrust } from "../../../../../src/host/trust/live-trust.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { startRelay } from "../../../../adapters/etcd/blackhole.ts";
import { installations, Lab, secrets } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

const binDir = (await installations())[0]?.binDir as string;
const walCopy: WalCopy = { name: "orders-db-wal", region: "witness", host: "127.0.0.1", folder: "" };
const basis = 7;

const cases = [
  [
    "has the same WAL as the promoted standby streams on the connection that it opened in advance",
    "level",
    { logins: 0, resumes: true },
  ],
  [
    "gave the promoted standby its last WAL streams on the connection that it opened in advance",
    "fetched",
    { logins: 0, resumes: true },
  ],
  ["has no connection to the next primary logs in only once", "cold", { logins: 1, resumes: true }],
  ["has WAL beyond the promotion compares histories first", "ahead", { logins: 3, resumes: true }],
  ["has other WAL before the promotion starts over", "different", { logins: 3, resumes: false }],
] as const;

for (const [title, kind, expected] of cases)
  test(`WALCOPY-5: a WAL copy that ${title}`, { timeout: 120_000 }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"], walCopy);
    const [a, b] = (await lab.cluster(1)) as readonly [Database, Database];
    let isIdentified = false;
    await using link = await startRelay(
      lab.member("pg-b").address.port,
      kind === "level" ? 0 : 20,
      (bytes) => {
        isIdentified ||= bytes.includes("xlogpos");
      },
    );
    const address = { host: "127.0.0.1", port: link.port };
    const folder = join(lab.root, "wal");
    const copy = await openWalCopy({
      walCopy: { ...walCopy, folder },
      dataStore: "orders-db",
      secrets,
      trust: new LiveTrust(null),
      neededFrom: () => null,
      members: () => (kind === "cold" ? [] : [lab.member("pg-a"), { ...lab.member("pg-b"), address }]),
      note: () => undefined,
    });
    await using _closing = { [Symbol.asyncDispose]: () => copy.close() };
    ok(await copy.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress: () => undefined }, within(30_000)));
    const { incarnation } = await copy.inspect(100);
    while (kind !== "cold" && !isIdentified) await pause(10);

    const isBehind = kind === "fetched" || kind === "ahead";
    if (isBehind) ok(await b.seal({ basis }, within(5000)));
    const standbys = isBehind ? [walCopy.name] : [walCopy.name, "pg-b"];
    ok(await a.setQuorum({ epoch: 1, acknowledgements: standbys.length, standbys }, within(5000)));
    const before = await lab.writer("pg-a");
    await before.write("last of pg-a");
    before.close();
    ok(await a.end(within(5000)));
    ok(await b.seal({ basis }, within(5000)));
    const { position } = ok(await copy.seal({ basis }, within(5000)));
    assert.ok(copy.readTail);
    if (kind !== "ahead") ok(await b.takeWal({ basis, position, read: copy.readTail }, within(20_000)));
    if (kind === "different") changeLastByte(join(folder, "orders-db"));

    const promotion = { epoch: 2, acknowledgements: 1, standbys: [walCopy.name] };
    const { fork } = ok(await b.promote(promotion, within(20_000)));
    assert.ok(fork);
    const connections = link.connections;
    const upstream = { member: "pg-b", address, epoch: 2 };
    ok(await copy.follow({ upstream, promotedAt: null, fork }, within(20_000)));
    const after = await lab.writer("pg-b");
    await after.write("first of pg-b");
    assert.equal((await after.keys()).has("last of pg-a"), kind !== "ahead");
    after.close();

    const seen = await copy.inspect(100);
    const outcome = { logins: link.connections - connections, resumes: seen.incarnation === incarnation };
    assert.deepEqual(outcome, expected);
    assert.deepEqual([seen.epoch, seen.timeline, seen.sealedBasis], [2, fork.timeline, 0]);

    // A lost warm connection is replaced like any other.
    link.cut();
    const later = await lab.writer("pg-b");
    await later.write("second of pg-b");
    later.close();
  });

function changeLastByte(directory: string): void {
  const segments = readdirSync(directory).filter((name) => name.endsWith(".wal"));
  const file = join(directory, segments.sort().at(-1) as string);
  const bytes = readFileSync(file);
  bytes.writeUInt8(bytes.readUInt8(bytes.length - 1) ^ 1, bytes.length - 1);
  writeFileSync(file, bytes);
}
