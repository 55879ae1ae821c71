/**
 * The protocol between agent and fencer: one JSON object per line over a unix socket, with responses matched
 * by `id`. `pet` is a keepalive, and `burntEpoch` the highest epoch in
 * which the fencer fired.
 */

import type { KeepAliveRequest } from "../../core/model/database/keepalive.ts";

export type FencerRequest =
  | ({ readonly id: number; readonly ask: "pet" } & KeepAliveRequest)
  | { readonly id: number; readonly ask: "disarm"; readonly epoch: number }
  /** Whether the fencer is armed for the epoch and sees the singleton. */
  | { readonly id: number; readonly ask: "guards"; readonly epoch: number; readonly name: string }
  | { readonly id: number; readonly ask: "state" };

/** A request that only a newer version knows; the fencer responds with a refusal and keeps the connection. */
export interface UnknownRequest {
  readonly id: number;
  readonly ask: "unknown";
}

export interface FencerReply {
  readonly id: number;
  /** For `pet` and `disarm`: whether the request took effect. */
  readonly done: boolean;
  /** The reason for a refusal, or "". */
  readonly because: string;
  /** Version of Holdfast. A very old fencer omits this and `reads`, and the version check must still report it. */
  readonly version?: string;
  /** Its capabilities (`core/model/formats.ts`). */
  readonly reads?: readonly string[];
  /** State of the fencer after the request. */
  readonly state: {
    readonly armed: boolean;
    readonly epoch: number;
    /** Null means no deadline, because JSON has no infinity. */
    readonly deadline: number | null;
    readonly burntEpoch: number;
    readonly fired: number;
    readonly lastFiring: string;
  };
}

/** Longest line; a keepalive has some 80 bytes. The fencer closes a connection that sends more. */
export const lineBytesMax = 4096;

/** Parses a request; null if it is malformed, which makes the fencer close the connection. */
export function parseRequest(line: string): FencerRequest | UnknownRequest | null {
  let value: unknown;
  try {
    value = JSON.parse(line);
  } catch {
    return null;
  }
  if (typeof value !== "object" || value === null) return null;
  const { id, ask, epoch, deadline, name, singletonsAfter } = value as Record<string, unknown>;
  if (!isCount(id)) return null;
  if (ask === "state") return { id, ask };
  if (ask === "guards") return isCount(epoch) && typeof name === "string" ? { id, ask, epoch, name } : null;
  if (typeof ask === "string" && ask !== "pet" && ask !== "disarm") return { id, ask: "unknown" };
  if (!isCount(epoch)) return null;
  if (ask === "disarm") return { id, ask, epoch };
  if (ask !== "pet" || !isInstant(deadline)) return null;
  return { id, ask, epoch, deadline, ...(isInstant(singletonsAfter) && { singletonsAfter }) };
}

function isInstant(value: unknown): value is number {
  return Number.isFinite(value);
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
