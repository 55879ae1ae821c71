/** An archive that the production shipper and pruning maintain for a fake database, on virtual time. */
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { planRestore } from "../../../../src/adapters/postgres/archive/plan-restore.ts";
import { pruneArchive } from "../../../../src/adapters/postgres/archive/prune.ts";
import { WalShipper } from "../../../../src/adapters/postgres/archive/ship.ts";
import { verifyArchive } from "../../../../src/adapters/postgres/archive/verify.ts";
import type { ArchivedUpTo } from "../../../../src/core/model/archive.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";
import { fakeEngine } from "./history-fake.ts";
import type { Standby } from "./history-model.ts";

export const [hour, day] = [3_600_000, 86_400_000];
const signal = new AbortController().signal;

/** A data store with `keep: 14d`, which has its first base backup. Each write adds the next row. */
export async function deploy(t: TestContext, keepMonths = 12, startsAt?: number) {
  const root = temporaryDirectory(t);
  const engine = fakeEngine(root, false, startsAt);
  const { place, now } = engine;
  let database = await engine.create();
  let writer = { member: "pg", incarnation: "0", epoch: 1 };
  let upTo: ArchivedUpTo | null = null;
  let [rows, promotions] = [0, 0];
  const served = () => upTo?.timeline ?? "";
  const ship = async (isDone = () => false) => {
    const { server, end, timeline } = await database.inspect();
    // PostgreSQL has recycled all but the last three segments.
    const walDir = join(server.dataDir, "pg_wal");
    const files = readdirSync(walDir).filter((name) => name.length === 24);
    for (const name of files.sort().slice(0, -3)) rmSync(join(walDir, name));
    const shipper = new WalShipper(server, now);
    for (let isComplete = false; !isComplete && !isDone();)
      ({ upTo, isComplete } = await shipper.ship({ place, upTo, end, timeline, writer }, signal));
  };
  const store = {
    place,
    served,
    copy: () => database.copy(),
    end: async () => (await database.inspect()).end,
    prune: () => pruneArchive(place, 14 * day, now(), signal, keepMonths, served()),
    /** Resolves with a time just after the write. */
    async write(afterMs: number, paddingShare = 1) {
      await engine.pass(afterMs);
      await database.write(++rows, paddingShare);
      await ship();
      return now() + 1;
    },
    /** Resolves with the end of the backup. */
    async backUp() {
      await database.backUp({ branch: served(), epoch: writer.epoch }, "pg");
      await ship();
      await store.prune();
      return now();
    },
    /** `isCutOff`: the destination gets the record of the new branch, and none of its WAL. */
    async promote(standby: Standby, { epoch = writer.epoch + 1, isCutOff = false } = {}) {
      await engine.pass(60_000);
      database = await standby.promote(epoch);
      writer = { member: "pg", incarnation: String(++promotions), epoch };
      await ship(() => isCutOff && served().endsWith(`-${promotions}`));
    },
    restore: async (to: number | null) =>
      engine.restore(await planRestore(place, to, signal, { served: served() })),
    rowsAt: async (to: number | null) =>
      engine.rowsOf(await planRestore(place, to, signal, { served: served() })),
    damages: async () =>
      (await verifyArchive(place, () => undefined, signal, 0, undefined, served())).damages,
  };
  await store.write(0, 0.2);
  return { ...store, firstBackupAt: await store.backUp() };
}

/** Adds `count` promotions within `days`, with a base backup after every tenth. */
export async function promoteOften(
  store: Awaited<ReturnType<typeof deploy>>,
  count: number,
  days: number,
): Promise<void> {
  for (let done = 1; done <= count; done++) {
    await store.promote(await store.copy());
    await store.write(Math.floor((days * day) / count) - 60_000, 0.03);
    if (done % 10 === 0) await store.backUp();
  }
}
