/** The oracle's input besides the record of the load, and its possible findings. */

/** The content of the database at the end. */
export interface StoredOrders {
  readonly orders: readonly OrderRow[];
  readonly keys: readonly KeyRow[];
}

export interface OrderRow {
  readonly id: string;
  /** Idempotency-Key, or null if the order had none. */
  readonly key: string | null;
  readonly item: string;
  readonly epoch: number;
  readonly member: string;
}

export interface KeyRow {
  readonly key: string;
  readonly orderId: string;
}

export interface Violation {
  readonly kind: /** Acknowledged, and not there. */
    | "lost"
    /** Requested once, and stored twice. */
    | "doubled"
    /** Stored, but never requested. */
    | "fabricated"
    /** Stored, but different from the request or from the acknowledgement. */
    | "altered"
    /** Half of a transaction: a key without its order, or the reverse. */
    | "torn"
    | "overlap"
    | "epoch-went-down"
    | "epoch-shared";
  /** The reason with the observed values. */
  readonly because: string;
}
