/** What a WAL copy stores in its `state.json`. */
import type { Lsn } from "../../../core/model/database/lsn.ts";
import type { Epoch, Incarnation } from "../../../core/model/id.ts";

export interface PersistentState {
  readonly schema: 1;
  readonly incarnation: Incarnation | null;
  readonly floor: Epoch;
  readonly publication: number;
  readonly epoch: Epoch;
  readonly sealedBasis: number;
  readonly sealedPosition: Lsn;
  readonly systemId: string;
  readonly segmentBytes: number;
  readonly timeline: number;
  /** Content of its history file. */
  readonly history: string;
}

export const initialState: PersistentState = {
  schema: 1,
  incarnation: null,
  floor: 0,
  publication: 0,
  epoch: 0,
  sealedBasis: 0,
  sealedPosition: 0,
  systemId: "",
  segmentBytes: 2 ** 24,
  timeline: 0,
  history: "",
};

/** The changes of the state when the copy begins to follow a primary of `epoch`. */
export function following({ floor }: PersistentState, epoch: Epoch): Partial<PersistentState> {
  return { epoch, floor: epoch, sealedBasis: 0, sealedPosition: 0, ...(floor < epoch && { publication: 0 }) };
}
