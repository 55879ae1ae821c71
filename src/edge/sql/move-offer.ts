/**
 * What a gate tells the edge of a session before a planned change: how far it came, and how another session takes its place.
 *
 * - OFFER-1. It is a message of a type that PostgreSQL has not, sent between two of its messages, and only to an edge that has said in
 *   the start-up that it knows it. The edge keeps it from the client.
 * - OFFER-2. `passedBytes` counts what PostgreSQL was given of the client behind its start-up packet: all that came later was not
 *   executed, and goes to the next session.
 */
import type { NextPrimary } from "../../core/model/session.ts";
import type { Remake } from "../../core/sql/move.ts";
import { message } from "../../host/postgres-messages.ts";

export const offerType = "~";

export interface MoveOffer {
  /** The session is about to end. Else it goes on, and what is said here holds until its client says more. */
  readonly isPlanned: boolean;
  readonly passedBytes: number;
  readonly remake: Remake;
  /** A change to this member is near: who logs in there now need not do so while writes stand still. Absent: none is. */
  readonly next?: NextPrimary;
}

export function offerMessage(offer: MoveOffer): Buffer {
  return message(offerType, Buffer.from(JSON.stringify(offer)));
}

/** Between edges and gates of one topology, which believe one another. */
export function offerIn(body: Buffer): MoveOffer {
  return JSON.parse(body.toString()) as MoveOffer;
}
