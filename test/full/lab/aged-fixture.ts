/**
 * A year of an installation at ten times the usual amounts: 520 changes of primary instead of one a week, a third of them with an
 * alert and a review, and 1,200 requests. Whole agents write the records, audit logs and history, and the shipper writes the archive.
 */
import { cpSync, mkdirSync, readdirSync, rmSync, utimesSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { openDestination, openStore } from "../../../src/adapters/adapters.ts";
import { splitKey } from "../../../src/core/model/record.ts";
import { dataStoreName } from "../../../src/lab/layout.ts";
import type { Lab } from "../../../src/lab/scenarios/lab.ts";
import { day, deploy, promoteOften } from "../../adapters/postgres/archive/fake-deployment.ts";
import { LongRun, lastingHost } from "../../sim/agents/long-run.ts";

const days = 365;
export const changes = 520;
/** The other records describe the running system, and are the same at any age. */
const historyKinds = ["audit", "incident", "request", "evidence", "review", "demand"];
const { signal } = new AbortController();

export interface AgedFixture {
  readonly records: ReadonlyMap<string, string>;
  readonly stateDir: string;
  readonly archiveDir: string;
}

export async function writeAgedFixture(t: TestContext, root: string): Promise<AgedFixture> {
  const startsAt = Date.now() - (days + 2) * day;
  const run = new LongRun(root, startsAt);
  await run.live(days, changes / days);
  const records = new Map([...run.records()].filter(([key]) => historyKinds.includes(splitKey(key)[0])));

  const database = await deploy(t, 12, startsAt);
  await promoteOften(database, changes, days);
  const archiveDir = join(root, "archive");
  mkdirSync(archiveDir);
  const copy = openDestination(
    { name: "aged", to: { kind: "folder", region: "", path: archiveDir } },
    dataStoreName,
  );
  for (const { name } of await database.place.list("", signal)) {
    const content = await database.place.get(name, signal);
    if (content) await copy.put(name, content, signal);
  }
  const endedAt = new Date(startsAt + days * day);
  for (const name of readdirSync(archiveDir, { recursive: true, encoding: "utf8" }))
    utimesSync(join(archiveDir, name), endedAt, endedAt);
  return { records, stateDir: join(root, lastingHost), archiveDir };
}

/** Gives a lab whose agents are stopped that past. In its archives, the year belongs to an earlier cluster. */
export async function installAgedFixture({ world, topology }: Lab, fixture: AgedFixture): Promise<void> {
  const store = await openStore(topology, world.layout.secretsDir, 10_000);
  try {
    for (const { key, revision } of (await store.list("", signal)).records)
      if (historyKinds.includes(splitKey(key)[0])) await store.compareAndSwap(key, revision, null, signal);
    const outcomes = await Promise.all(
      [...fixture.records].map(([key, value]) => store.compareAndSwap(key, 0, value, signal)),
    );
    if (outcomes.some(({ kind }) => kind !== "succeeded"))
      throw new Error("the aged records were not stored");
  } finally {
    await store.close();
  }
  for (const { dir } of world.layout.regions)
    for (const name of ["audit", "history"]) {
      rmSync(join(dir, "state", name), { recursive: true, force: true });
      cpSync(join(fixture.stateDir, name), join(dir, "state", name), { recursive: true });
    }
  for (const { to } of topology.dataStores[0]?.archive?.places ?? [])
    if (to.kind === "folder")
      cpSync(fixture.archiveDir, to.path, { recursive: true, preserveTimestamps: true });
}
