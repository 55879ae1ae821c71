/**
 * The message in which a gate reports a session's state to its edge, so that the edge can move the session.
 *
 * - OFFER-1. An offer has a message type that PostgreSQL does not use, and is inserted between two of its messages. It goes only to an
 *   edge that has announced support in the startup packet, and the edge does not forward it.
 * - OFFER-2. `passedBytes` counts the client's bytes that PostgreSQL has received after the startup packet. Later bytes were not
 *   executed, and go to the next session.
 */
import type { NextPrimary } from "../../core/model/session.ts";
import type { RestorableState } from "../../core/sql/move.ts";
import { message } from "../../host/postgres-messages.ts";

export const offerType = "~";

export interface MoveOffer {
  /**
   * If true, the edge must move the session now. If false, the offer only reports state, which is valid until the client's
   * next message.
   */
  readonly isPlanned: boolean;
  readonly passedBytes: number;
  /** The settings and prepared statements to restore in the new session. Released versions read this field name. */
  readonly remake: RestorableState;
  /** The target of a coming switchover, for an early login (EARLY-1). It is absent if there is none. */
  readonly next?: NextPrimary;
}

export function offerMessage(offer: MoveOffer): Buffer {
  return message(offerType, Buffer.from(JSON.stringify(offer)));
}

/** The offer is not validated, because the edges and gates of one topology trust each other. */
export function offerIn(body: Buffer): MoveOffer {
  return JSON.parse(body.toString()) as MoveOffer;
}
