/** Size limits and timeouts for clients, for both HTTP/1.1 and HTTP/2. */

/** The same limit as nginx. Cookies of a whole domain and tokens with many roles reach 20 KB. */
export const headMaxBytes = 32 * 1024;
/** Node's servers ignore all fields after the first 2000, and those that the edge adds come last. */
export const fieldsMax = 1900;
/** Bodies up to this size are buffered, so that they can be sent again. Memory must hold this for every held request. */
export const bufferedBodyMaxBytes = 1024 * 1024;

/**
 * Client timeouts (CLIENT-3 of `client-connection.ts`). Shorter timeouts disconnect slow clients, and longer ones let each
 * slow client occupy a connection for longer.
 */
export interface ClientLimits {
  /** The time limit from the first byte of a head, or from the start of the connection, to the end of the head. */
  readonly headWithinMs: number;
  /** The timeout between two reads of a request body. An upload has no total time limit while it makes progress. */
  readonly bodyWithinMs: number;
  /** The keep-alive timeout between requests. Longer than the usual 60 s of balancers, so that the client closes first. */
  readonly idleForMs: number;
  /** The timeout for a client that does not read its response. */
  readonly takenWithinMs: number;
  /** The timeout between two chunks of a streamed response (server-sent events), or without traffic on a WebSocket. */
  readonly quietForMs: number;
}
