/**
 * Supplies a standby with archived WAL that its primary has already removed. PostgreSQL replays what it finds in `pg_wal` between its
 * attempts to stream, so no `restore_command` is involved, and PostgreSQL needs neither the archive's credentials nor its key.
 *
 * CATCHUP-1. Only WAL that leads to the timeline and epoch of the upstream is used, and only if the standby's last bytes are part of it.
 */

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { BranchRange } from "../../../core/archive/history.ts";
import { readWalName } from "../../../core/archive/layout.ts";
import { formatLsn, type Lsn } from "../../../core/model/database/lsn.ts";
import { messageOf } from "../../../core/model/error-code.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { Upstream } from "../../../ports/database.ts";
import type { Objects } from "../../../ports/objects.ts";
import type { MissingWalSource } from "../changes/rejoin.ts";
import type { WalTail } from "../changes/upstream.ts";
import { openUpstream } from "../replication/open-upstream.ts";
import { AuxiliaryProcess } from "../server/process/activity.ts";
import type { Server } from "../server/server.ts";
import { writeDurable } from "../server/storage/durable-file.ts";
import { lineageOf, readCatalogue } from "./catalogue.ts";
import { readArchived, type Segment, segmentsFrom } from "./segments.ts";

/** Bounds the disk space for WAL that is not replayed yet. */
const aheadBytes = 256 * 2 ** 20;
const downloadsMax = 4;
const pollMs: SpanMs = 200;
/** Most standbys stream within this time, and never open the archive. */
const probeEveryMs: SpanMs = 1000;
const lookUpWithinMs: SpanMs = 30_000;
/** The archive learns of a new primary within about 15 s. */
const lookUpsMax = 5;
const lookUpEveryMs: SpanMs = 4000;
/** After so many attempts that ended at the same position, the member is cloned. */
const attemptsMax = 3;

interface Source {
  readonly place: Objects;
  readonly lineage: readonly BranchRange[];
  readonly segmentBytes: number;
  /** Where the WAL that the primary still has begins. */
  readonly retainedFrom: Lsn;
}

export class ArchiveCatchUp implements MissingWalSource {
  readonly #server: Server;
  readonly #places: readonly Objects[];
  #attempts = { from: 0, count: 0 };

  constructor(server: Server, places: readonly Objects[]) {
    this.#server = server;
    this.#places = places;
  }

  async isAvailable(upstream: Upstream, signal: AbortSignal): Promise<boolean> {
    return this.#places.length > 0 && (await this.#sources(upstream, null, signal)).length > 0;
  }

  async coversGap(upstream: Upstream, tail: WalTail, signal: AbortSignal): Promise<boolean> {
    const { from } = tail;
    this.#attempts = { from, count: from === this.#attempts.from ? this.#attempts.count + 1 : 1 };
    if (this.#places.length === 0 || attemptsMax < this.#attempts.count) return false;
    for (let left = lookUpsMax; left > 0; left--) {
      const sources = await this.#sources(upstream, null, signal);
      let isCertain = sources.length > 0;
      for (const source of sources) {
        const result = await bridges(source, tail, signal).catch(() => null);
        if (result) return true;
        isCertain &&= result === false;
      }
      if (isCertain) break;
      await sleep(lookUpEveryMs, undefined, { signal });
    }
    return false;
  }

  async supply(
    upstream: Upstream,
    onProgress: (text: string) => void,
    follow: () => Promise<void>,
  ): Promise<void> {
    if (this.#places.length === 0) return follow();
    const done = new AbortController();
    const feeding = this.#feed(upstream, onProgress, done.signal).catch(() => undefined);
    try {
      await follow();
    } finally {
      done.abort();
      await feeding;
    }
  }

  /** Runs until the signal aborts. If it delivers nothing, the standby's own wait for WAL times out. */
  async #feed(upstream: Upstream, onProgress: (text: string) => void, signal: AbortSignal): Promise<never> {
    const startup = new AuxiliaryProcess(this.#server.dataDir, "startup");
    // A new clone accepts no query yet, but this process names the segment that it reads or waits for.
    const wanted = () => /\b[0-9A-F]{24}\b/.exec(startup.read("cmdline"))?.[0] ?? "";
    const delivered = new Set<string>();
    for (;;) {
      await sleep(probeEveryMs, undefined, { signal });
      const name = wanted();
      if (name === "") continue;
      for (const source of await this.#sources(upstream, name, signal).catch(() => []))
        await this.#deliver(source, wanted, delivered, onProgress, signal).catch((error: unknown) => {
          signal.throwIfAborted();
          onProgress(`cannot catch up from ${source.place.title}: ${messageOf(error)}`);
        });
    }
  }

  /** Writes the missing segments ahead of the replay. */
  async #deliver(
    source: Source,
    wanted: () => string,
    delivered: Set<string>,
    onProgress: (text: string) => void,
    signal: AbortSignal,
  ): Promise<void> {
    const { place, segmentBytes } = source;
    const { dataDir, files } = this.#server;
    const position = () => readWalName(wanted(), segmentBytes)?.from ?? 0;
    const from = position();
    if (from === 0) return;
    const missing = (await removedSegments(source, from, signal)).filter(({ name }) => !delivered.has(name));
    if (missing.length === 0) return;
    onProgress(
      `catching up from ${place.title}: WAL from ${formatLsn(from)} to ${formatLsn(source.retainedFrom)}`,
    );
    // A standby that attaches reconnects every 5 ms. The ordinary settings spare its primary that.
    await files.setRole(files.role());
    const download = async (segment: Segment) => {
      const bytes = await readArchived(place, segment, segmentBytes, signal);
      await writeDurable(join(dataDir, "pg_wal", segment.name), bytes, this.#server.context.account);
      delivered.add(segment.name);
    };
    // A recovery reads its checkpoint first, and then goes back to where that checkpoint began.
    for (let at = from; missing[0] && from <= at; at = position()) {
      const batch = missing[0].begin < at + aheadBytes ? missing.splice(0, downloadsMax) : [];
      if (batch.length === 0) await sleep(pollMs, undefined, { signal });
      for (const result of await Promise.allSettled(batch.map(download)))
        if (result.status === "rejected") throw result.reason;
    }
  }

  /** The readable destinations with the upstream's history (CATCHUP-1). None if the upstream still has the segment `wanted`. */
  async #sources(upstream: Upstream, wanted: string | null, signal: AbortSignal): Promise<readonly Source[]> {
    const { systemId, timeline, oldest } = await this.#inspect(upstream, signal);
    if (wanted !== null && oldest.slice(8) <= wanted.slice(8)) return [];
    const open = async (place: Objects): Promise<readonly Source[]> => {
      if ((await place.keys?.())?.canDecrypt === false) return [];
      const catalogue = await readCatalogue(
        place,
        AbortSignal.any([signal, AbortSignal.timeout(lookUpWithinMs)]),
      );
      const found = [...catalogue.timelines].findLast(
        ([, one]) => one.systemId === systemId && one.timeline === timeline && one.epoch === upstream.epoch,
      );
      if (!found) return [];
      const [id, { segmentBytes }] = found;
      return [
        {
          place,
          lineage: lineageOf(catalogue, id),
          segmentBytes,
          retainedFrom: readWalName(oldest, segmentBytes)?.from ?? 0,
        },
      ];
    };
    return (await Promise.all(this.#places.map((place) => open(place).catch(() => [])))).flat();
  }

  async #inspect(upstream: Upstream, signal: AbortSignal) {
    const connection = await openUpstream(this.#server, upstream, signal);
    try {
      // The first eight digits are the timeline.
      const [row] = await connection.sql(
        `select name from pg_ls_dir('pg_wal', false, false) as name where name ~ '^[0-9A-F]{24}$' order by substr(name, 9) collate "C" limit 1`,
      );
      return { ...(await connection.identify()), oldest: String(row?.name) };
    } finally {
      connection.close();
    }
  }
}

/** The complete archived segments from that of `from` on, up to the first gap or the first that the primary has. */
async function removedSegments(
  { place, lineage, segmentBytes, retainedFrom }: Source,
  from: Lsn,
  signal: AbortSignal,
): Promise<readonly Segment[]> {
  const { segments } = await segmentsFrom(place, lineage, from, segmentBytes, signal);
  return segments.filter(({ begin, end }) => begin < retainedFrom && end === begin + segmentBytes);
}

/** Whether the archive has the standby's last bytes (CATCHUP-1), and everything between them and the primary's WAL. */
async function bridges(source: Source, { from, bytes }: WalTail, signal: AbortSignal): Promise<boolean> {
  const segments = await removedSegments(source, from, signal);
  const [first] = segments;
  if (!first || segments.at(-1)?.end !== source.retainedFrom) return false;
  const archived = await readArchived(source.place, first, source.segmentBytes, signal);
  return archived.subarray(from - first.begin, from - first.begin + bytes.length).equals(bytes);
}
