/** A database for the model of history that writes WAL files without PostgreSQL. Its rows are its commits. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { PackedObjects } from "../../../../src/adapters/objects/packed.ts";
import { encodeRecord } from "../../../../src/adapters/postgres/archive/integrity/record-text.ts";
import type { RestorePlan } from "../../../../src/adapters/postgres/archive/plan-restore.ts";
import { readArchived } from "../../../../src/adapters/postgres/archive/segments.ts";
import { parseHistory } from "../../../../src/adapters/postgres/replication/local-timeline.ts";
import { readCommit, readRecords } from "../../../../src/adapters/postgres/replication/wal-reader.ts";
import type { Server } from "../../../../src/adapters/postgres/server/server.ts";
import { historyFileName, segmentName } from "../../../../src/core/archive/layout.ts";
import type { ArchivedBackup } from "../../../../src/core/model/archive.ts";
import { formatLsn } from "../../../../src/core/model/database/lsn.ts";
import type { ObjectInfo, Objects } from "../../../../src/ports/objects.ts";
import type { Database, Engine, Standby } from "./history-model.ts";
import { MadeWal, segment } from "./made-wal.ts";

/** A data directory. */
interface Data {
  readonly wal: MadeWal;
  readonly timeline: number;
  /** The history file of that timeline. */
  readonly history: string;
}

/** `isLegacy`: backups do not name their branch, as before 0.7.0. */
export function fakeEngine(
  root: string,
  isLegacy: boolean,
  startsAt = Date.UTC(2026, 11, 1, 12),
  options: { readonly place?: Objects; readonly segments?: number } = {},
): Engine {
  let now = startsAt;
  const signal = new AbortController().signal;
  const { place = new PackedObjects(memoryObjects(() => now)), segments: segmentsMax = 24 } = options;
  const rowsByTime = new Map<number, number>();
  /** By name: the WAL that the data of a backup results from. */
  const bases = new Map<string, Buffer>();

  const fork = ({ wal, timeline, history }: Data, next: number, reason: string): Data => {
    const copy = wal.copy();
    copy.commit(++now);
    return { wal: copy, timeline: next, history: `${history}${timeline}\t${formatLsn(wal.at)}\t${reason}\n` };
  };

  const standbyOf = (data: Data): Standby => ({
    async promote() {
      const promoted = fork(data, data.timeline + 1, "no recovery target specified");
      promoted.wal.commit(++now);
      return databaseOf(promoted);
    },
  });

  const databaseOf = (data: Data): Database => {
    const { wal, timeline } = data;
    let server: Server | undefined;
    let writtenUpTo = segment;
    return {
      async write(row, paddingShare) {
        wal.fill(Math.floor(paddingShare * segment));
        rowsByTime.set(++now, row);
        wal.commit(now);
      },
      async inspect() {
        server ??= serverIn(mkdtempSync(join(root, "member-")), data);
        for (let at = writtenUpTo - (writtenUpTo % segment); at < wal.at; at += segment) {
          const owner = parseHistory(timeline, data.history).findLast(({ begin }) => begin < at + segment);
          const name = segmentName(owner?.timeline ?? 1, at, segment);
          writeFileSync(join(server.dataDir, "pg_wal", name), wal.bytes.subarray(at, at + segment));
        }
        writtenUpTo = wal.at;
        return { server, end: wal.at, timeline };
      },
      copy: async () => standbyOf({ ...data, wal: wal.copy() }),
      async backUp({ branch }, member, fields) {
        // A primary begins a new segment for a backup. Tests that count segments give no fields.
        if (fields) wal.fill(segment - (wal.at % segment));
        const [begin, takenAt] = [wal.at, ++now];
        wal.fill(100);
        now += 1000;
        const name = fields?.name ?? String(takenAt);
        const about = {
          store: "orders-db",
          systemId: "7",
          bytes: 1,
          major: 15,
          by: "test",
          pieceBytes: 1,
          files: [],
        };
        const range = { timeline, begin, end: wal.at, takenAt, endedAt: now };
        const record: ArchivedBackup = {
          schema: 1,
          name,
          member,
          ...about,
          ...range,
          ...(!isLegacy && { branch }),
          ...fields,
        };
        bases.set(name, Buffer.from(wal.bytes.subarray(0, wal.at)));
        await place.put(
          `backups/${name}.json`,
          fields ? encodeRecord(record) : Buffer.from(JSON.stringify(record)),
          signal,
        );
      },
      stop: async () => undefined,
    };
  };

  /** Replays as PostgreSQL does, and fails if the WAL does not continue the data of the backup. */
  const replay = async ({ backup, segments, stop }: RestorePlan) => {
    const base = bases.get(backup.name) as Buffer;
    const wal = new MadeWal(segmentsMax);
    base.copy(wal.bytes, 0, 0, backup.begin);
    for (const one of segments) (await readArchived(place, one, segment, signal)).copy(wal.bytes, one.begin);
    assert.ok(
      wal.bytes.subarray(0, base.length).equals(base),
      `the WAL does not belong to the backup ${backup.name}`,
    );
    const source = {
      segmentBytes: segment,
      read: (lsn: number, length: number) => wal.bytes.subarray(lsn, lsn + length),
    };
    const end = stop.isIncluded ? stop.end : stop.lsn;
    const all = [...readRecords(source, segment)];
    assert.ok(
      all.some(({ lsn }) => lsn === stop.lsn),
      "the recovery ends before its target",
    );
    const records = all.filter(({ lsn }) => lsn < end);
    const rows = records.flatMap(
      (record) => rowsByTime.get(Date.parse(readCommit(record)?.committedAt ?? "")) ?? [],
    );
    return { wal: wal.copy(records.at(-1)), rows };
  };

  return {
    place,
    now: () => now,
    async pass(ms) {
      now += ms;
    },
    async create() {
      const wal = new MadeWal(segmentsMax);
      wal.commit(++now);
      return databaseOf({ wal, timeline: 1, history: "" });
    },
    async restore(plan) {
      const { wal } = await replay(plan);
      const { timeline, histories } = plan;
      let next = timeline + 1;
      while (histories.has(historyFileName(next))) next += 1;
      const history = histories.get(historyFileName(timeline)) ?? "";
      return standbyOf(fork({ wal, timeline, history }, next, `before LSN ${formatLsn(wal.at)}`));
    },
    rowsOf: async (plan) => (await replay(plan)).rows,
  };
}

/** Like a clone of an earlier release, it has only the history file of its own timeline. */
function serverIn(dataDir: string, { timeline, history }: Data): Server {
  for (const name of ["global", "pg_wal"]) mkdirSync(join(dataDir, name));
  const control = Buffer.alloc(8192);
  control.writeBigUInt64LE(7n, 0);
  control.writeUInt32LE(timeline, 48);
  writeFileSync(join(dataDir, "global", "pg_control"), control);
  if (history !== "") writeFileSync(join(dataDir, "pg_wal", historyFileName(timeline)), history);
  const conf = { member: { name: "pg" }, store: { name: "orders-db", members: [] } };
  return { dataDir, context: { conf, binaries: { major: 15 } }, files: {} } as unknown as Server;
}

export function memoryObjects(now: () => number): Objects {
  const objects = new Map<string, ObjectInfo & { readonly content: Buffer }>();
  return {
    title: "bucket",
    async put(name, content) {
      const before = objects.get(name);
      if (before) return before.content.equals(content) ? "there" : "differs";
      objects.set(name, { name, content: Buffer.from(content), bytes: content.length, storedAt: now() });
      return "stored";
    },
    get: async (name) => objects.get(name)?.content ?? null,
    list: async (prefix, _signal, after = "") =>
      [...objects.values()]
        .filter(({ name }) => name.startsWith(prefix) && after < name)
        .sort((a, b) => (a.name < b.name ? -1 : 1)),
    remove: async (name) => objects.delete(name),
  };
}
