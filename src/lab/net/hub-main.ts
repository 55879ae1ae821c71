/**
 * Carries packets between the TUN devices of the places, with delay, loss and a limited rate: `node hub-main.ts CONFIG
 * FD,FD,...`.
 *
 * A line of JSON on its standard input sets the round trip between each two regions, as a matrix.
 * It ends when its standard input closes. Packets to and from the machine's own address pass without delay or loss (NETWORK-3).
 */
import { readFileSync, writeSync } from "node:fs";
import { createInterface } from "node:readline";
import { raiseOwnPriority } from "../../host/priority.ts";
import { enter, type Line, type LineQuality, leave, newLine, zoneRoundTripMs } from "./hub-line.ts";
import { readPackets } from "./tun-reader.ts";

export interface HubConfig {
  readonly quality: LineQuality;
  /** In the order of the descriptors. The first address is the machine's own. */
  readonly addresses: readonly string[];
}

interface Kept {
  readonly packet: Buffer;
  readonly to: number;
  readonly line: Line;
  readonly leavesAt: number;
}

const headerBytes = 20;
/** Offset of the destination in an IPv4 header. */
const destinationAt = 16;

// A high priority, because a real network does not slow down when its users are busy.
raiseOwnPriority(-15);

const config = JSON.parse(readFileSync(process.argv[2] ?? "", "utf8")) as HubConfig;
const { quality } = config;
const descriptors = (process.argv[3] ?? "").split(",").map(Number);
const numberOf = new Map(config.addresses.map((address, index) => [toNumber(address), index]));
const lines = descriptors.map((_, from) =>
  descriptors.map((_, to) => ({ from, to, quality, line: newLine(), kept: [] as Kept[], next: 0 })),
);
const ways = lines.flat();
let timer: NodeJS.Timeout | null = null;
let timerAt = Number.POSITIVE_INFINITY;

createInterface(process.stdin).on("line", (text) => {
  const roundTripsMs = JSON.parse(text) as number[][];
  for (const way of ways) {
    const ms = roundTripsMs[way.from - 1]?.[way.to - 1];
    if (ms === undefined) continue;
    way.quality = { ...quality, delayMs: ms / 2, ...(ms <= zoneRoundTripMs && { rateMbit: 0 }) };
  }
});
process.stdin.on("close", () => process.exit(0));
for (const [from, fd] of descriptors.entries())
  readPackets(
    fd,
    (packet) => carry(from, packet),
    () => {
      process.stderr.write(`hub: cannot read from place ${from}\n`);
      process.exit(1);
    },
  );
process.stdout.write("hub-started\n");

function carry(from: number, packet: Buffer): void {
  // Drops IPv6, which has no addresses here.
  if (packet.length < headerBytes || (packet[0] ?? 0) >> 4 !== 4) return;
  const to = numberOf.get(packet.readUInt32BE(destinationAt));
  if (to === undefined) return;
  const way = lines[from]?.[to];
  if (!way) return;
  if (from === 0 || to === 0) return deliver(to, packet);
  const now = performance.now();
  const chance = { loss: Math.random(), jitter: Math.random() };
  const leavesAt = enter(way.line, way.quality, { bytes: packet.length, now }, chance);
  if (leavesAt === null) return;
  if (leavesAt <= now) {
    leave(way.line, packet.length);
    return deliver(to, packet);
  }
  way.kept.push({ packet, to, line: way.line, leavesAt });
  wakeAt(leavesAt);
}

function wakeAt(at: number): void {
  if (timerAt <= at) return;
  if (timer) clearTimeout(timer);
  timerAt = at;
  timer = setTimeout(release, Math.max(0, at - performance.now()));
}

function release(): void {
  timer = null;
  timerAt = Number.POSITIVE_INFINITY;
  // Timers have no finer resolution than a millisecond, so half a millisecond early is better than a whole one late.
  const now = performance.now() + 0.5;
  let earliest = Number.POSITIVE_INFINITY;
  for (const way of ways) {
    for (let head = way.kept[way.next]; head && head.leavesAt <= now; head = way.kept[way.next]) {
      way.next++;
      leave(head.line, head.packet.length);
      deliver(head.to, head.packet);
    }
    if (way.next > 1024 || way.next === way.kept.length) {
      way.kept = way.kept.slice(way.next);
      way.next = 0;
    }
    earliest = Math.min(earliest, way.kept[way.next]?.leavesAt ?? Number.POSITIVE_INFINITY);
  }
  if (Number.isFinite(earliest)) wakeAt(earliest);
}

function deliver(to: number, packet: Buffer): void {
  try {
    writeSync(descriptors[to] ?? -1, packet);
  } catch {
    // The device is down, so the packet is lost.
  }
}

function toNumber(address: string): number {
  return address.split(".").reduce((sum, part) => sum * 256 + Number(part), 0);
}
