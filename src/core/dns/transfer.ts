/** Encodes zone transfers for secondaries: AXFR (RFC 5936) and IXFR (RFC 1995). */
import { headerFlags, type Query, writeSet } from "./message.ts";
import { readU32, types, u16, u32 } from "./record.ts";
import { serialOf, soaOf, type Zone } from "./zone.ts";

/** Limits on the history for IXFR: versions, and their total records (about 100 bytes each). */
const versionsMax = 64;
const recordsMax = 200_000;
/** Below the 64 KiB of a message, so that a signature fits as well. */
const messageMaxBytes = 48_000;

/** The recent versions of one zone, oldest first. */
export class ZoneHistory {
  readonly #recordsBySerial = new Map<number, readonly string[]>();
  #newest: Zone | null = null;
  #needsFullTransfer = false;

  get newest(): Zone | null {
    return this.#newest;
  }

  /** Forces a full transfer of the next version. */
  forget(): void {
    this.#needsFullTransfer = true;
  }

  /**
   * Returns true if the serial changed, so secondaries must be notified. An unchanged serial keeps its
   * content.
   */
  add(zone: Zone): boolean {
    const serial = serialOf(zone);
    if (this.#newest !== null && serialOf(this.#newest) === serial) return false;
    this.#newest = zone;
    if (this.#needsFullTransfer) this.#recordsBySerial.clear();
    this.#needsFullTransfer = false;
    this.#recordsBySerial.set(serial, recordsOf(zone));
    let records = [...this.#recordsBySerial.values()].reduce((sum, { length }) => sum + length, 0);
    for (const [serial, { length }] of this.#recordsBySerial) {
      if (this.#recordsBySerial.size <= versionsMax && records <= recordsMax) break;
      if (serial === serialOf(zone)) break;
      this.#recordsBySerial.delete(serial);
      records -= length;
    }
    return true;
  }

  /** The messages that answer AXFR and IXFR. */
  *answer(query: Query): Iterable<string> {
    const zone = this.#newest;
    if (zone === null) return;
    const soa = soaRecordOf(zone);
    yield* messagesOf(query, this.#transferRecords(zone, soa, query));
  }

  #transferRecords(zone: Zone, soa: string, { question, authority }: Query): readonly string[] {
    const current = this.#recordsBySerial.get(serialOf(zone)) ?? [];
    if (question.type === types.IXFR) {
      const data = authority.find(({ type }) => type === types.SOA)?.data ?? "";
      const clientSerial = data.length < 20 ? -1 : readU32(data, data.length - 20);
      if (clientSerial === serialOf(zone)) return [soa];
      const previous = this.#recordsBySerial.get(clientSerial);
      if (previous !== undefined) {
        const [previousSet, currentSet] = [new Set(previous), new Set(current)];
        const [oldSoa] = previous;
        return [
          soa,
          oldSoa as string,
          ...previous.slice(1).filter((record) => !currentSet.has(record)),
          soa,
          ...current.slice(1).filter((record) => !previousSet.has(record)),
          soa,
        ];
      }
    }
    return [...current, soa];
  }
}

function soaRecordOf(zone: Zone): string {
  return writeSet(zone.origin, soaOf(zone), false)[0] as string;
}

/** The SOA record first. */
function recordsOf(zone: Zone): readonly string[] {
  const soa = soaRecordOf(zone);
  const all = [...zone.nodes].flatMap(([name, node]) =>
    [...node.values()].flatMap((set) => writeSet(name, set, true)),
  );
  return [soa, ...all.filter((record) => record !== soa)];
}

function* messagesOf(query: Query, records: readonly string[]): Iterable<string> {
  let text = "";
  let count = 0;
  const message = () => {
    const flags = headerFlags.response | headerFlags.authoritative;
    return `${u16(query.id)}${u16(flags)}${u16(1)}${u16(count)}${u32(0)}${query.rawQuestion}${text}`;
  };
  for (const record of records) {
    if (messageMaxBytes < text.length + record.length && count > 0) {
      yield message();
      [text, count] = ["", 0];
    }
    text += record;
    count++;
  }
  if (count > 0) yield message();
}
