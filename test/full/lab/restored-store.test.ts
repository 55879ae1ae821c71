/**
 * A control store restored from a backup of the same epoch promotes no member from an outdated replication quorum
 * (PUBLISH-1).
 */
import assert from "node:assert/strict";
import { chmodSync, copyFileSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { openStore } from "../../../src/adapters/adapters.ts";
import { untilRedundant } from "../../../src/lab/drill.ts";
import { dataStoreName, layOut } from "../../../src/lab/layout.ts";
import { type ObservedState, Observer } from "../../../src/lab/observer.ts";
import type { World } from "../../../src/lab/world.ts";
import { eventually } from "../../eventually.ts";
import { compile, newWorld } from "../../lab/world.ts";

const published = ({ leases }: ObservedState): readonly string[] =>
  leases.get(dataStoreName)?.durable.standbys.map(({ member }) => member) ?? [];

async function end(world: World, region: string): Promise<void> {
  for (const one of world.of(region)) one.kill();
  await Promise.all(world.of(region).map((one) => one.gone()));
  await world.endPostgres(region);
}

test("a control store restored from a backup promotes no standby from its outdated replication quorum, and service resumes when the last primary returns", {
  timeout: 300_000,
}, async () => {
  const root = mkdtempSync(join(tmpdir(), "holdfast-restored-"));
  // PostgreSQL runs as another user when the test runs as root.
  chmodSync(root, 0o755);
  const layout = await layOut({
    root,
    profile: "balanced",
    witness: false,
    store: "embedded",
    rtoMs: 10_000,
  });
  const [west, central, north] = layout.regions.map(({ name }) => name) as [string, string, string];
  const topology = compile(layout);
  const world = newWorld(layout);
  const signal = AbortSignal.timeout(280_000);
  let observer: Observer | null = null;
  const watch = async () => new Observer(await openStore(topology, layout.secretsDir, 2000));
  try {
    await world.start(signal);
    observer = await watch();
    await untilRedundant(observer, topology, 120_000, signal);
    const before = observer.seen.leases.get(dataStoreName);
    assert.equal(before?.holder, "pg-west");

    // At this moment, the lease promises that every acknowledged write is on pg-central.
    await end(world, north);
    await observer.until(
      "pg-central alone",
      60_000,
      (seen) => published(seen).join() === "pg-central",
      signal,
    );
    const backup = join(root, "backup.db");
    using store = new DatabaseSync(layout.storeFile, { readOnly: true });
    store.exec(`VACUUM INTO '${backup}'`);
    store.close();

    // Writes that are acknowledged from now on may be only on pg-north.
    await world.returnRegion(north, signal);
    await untilRedundant(observer, topology, 120_000, signal);
    const { epoch, durable } = observer.seen.leases.get(dataStoreName) ?? {};
    assert.equal(epoch, before.epoch);
    const publication = durable?.publication ?? 0;
    assert.ok(publication > 0, JSON.stringify(durable));
    for (const { member } of layout.regions)
      await eventually(`${member?.name} remembers publication ${publication}`, 10_000, () => {
        const memory = JSON.parse(readFileSync(`${member?.dataDir}.holdfast/member.json`, "utf8"));
        return memory.floor === epoch && memory.publication === publication;
      });

    await observer.close();
    observer = null;
    await Promise.all([west, central, north].map((region) => end(world, region)));
    for (const suffix of ["", "-wal", "-shm"]) rmSync(`${layout.storeFile}${suffix}`, { force: true });
    copyFileSync(backup, layout.storeFile);
    await Promise.all([central, north].map((region) => world.startRegion(region, signal)));
    observer = await watch();
    const holds = new RegExp(
      `it records version \\d+ of the replication quorum of epoch ${epoch}, but a member has saved version ${publication}`,
    );
    await observer.until(
      "pg-central holds",
      60_000,
      ({ agents }) => holds.test(agents.get(central)?.holding[dataStoreName] ?? ""),
      signal,
    );
    await sleep(3000);
    assert.equal(observer.seen.leases.get(dataStoreName)?.epoch, epoch);

    await world.startRegion(west, signal);
    await untilRedundant(observer, topology, 120_000, signal);
    const after = observer.seen.leases.get(dataStoreName);
    assert.ok(after && epoch < after.epoch);
    assert.equal(after.holder, "pg-west");
  } finally {
    await observer?.close();
    await world.close();
    rmSync(root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  }
});
