/** One direction between two places: computes when a packet leaves, or that it is lost. Pure: time and random draws are arguments. */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";

export interface LineQuality {
  readonly delayMs: SpanMs;
  /** Added to the delay, uniformly between 0 and this. */
  readonly jitterMs: SpanMs;
  readonly lossPercent: number;
  /** 0: no limit. */
  readonly rateMbit: number;
  /** A packet that would wait longer for the line is dropped. Default: only `bufferMaxBytes` limits the queue. */
  readonly queueMs?: SpanMs | undefined;
}

/** Buffer size, beyond which packets are dropped, as in a router: 8 MiB are a second at 67 Mbit/s, and little memory for a lab. */
export const bufferMaxBytes = 8 << 20;

/** The round trip between two zones of a region. Their link is local, so its rate has no limit. */
export const zoneRoundTripMs: SpanMs = 2;

export interface Line {
  /** When the last packet leaves. Packets do not overtake one another, as on a single path. */
  leavesAt: InstantMs;
  /** Until when the line is busy with earlier bytes. */
  busyUntil: InstantMs;
  keptBytes: number;
}

export function newLine(): Line {
  return { leavesAt: Number.NEGATIVE_INFINITY, busyUntil: Number.NEGATIVE_INFINITY, keptBytes: 0 };
}

/** When the packet leaves, or null if it is lost. `chance`: random draws, 0 <= x < 1. */
export function enter(
  line: Line,
  quality: LineQuality,
  packet: { readonly bytes: number; readonly now: InstantMs },
  chance: { readonly loss: number; readonly jitter: number },
): InstantMs | null {
  if (chance.loss * 100 < quality.lossPercent) return null;
  if (line.keptBytes + packet.bytes > bufferMaxBytes) return null;
  if (quality.queueMs !== undefined && packet.now + quality.queueMs < line.busyUntil) return null;
  const occupiesMs = quality.rateMbit > 0 ? (packet.bytes * 8) / (quality.rateMbit * 1000) : 0;
  line.busyUntil = Math.max(line.busyUntil, packet.now) + occupiesMs;
  const leavesAt = line.busyUntil + quality.delayMs + chance.jitter * quality.jitterMs;
  line.leavesAt = Math.max(line.leavesAt, leavesAt);
  line.keptBytes += packet.bytes;
  return line.leavesAt;
}

export function leave(line: Line, bytes: number): void {
  line.keptBytes -= bytes;
}
