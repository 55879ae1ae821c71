/** The definition of an idempotent route, which all framework adapters share. */
import type { Answer } from "./answer.ts";
import type { SqlSession } from "./session.ts";

/** The handler's input, besides the session. */
export interface Asked<Request> {
  /** The framework's request object. */
  readonly request: Request;
  /** The raw body, or the result of the framework's parser. */
  readonly body: unknown;
}

export interface Route<Session extends SqlSession, Request, Result = Answer, Scope = string> {
  /**
   * Returns the key's owner, such as the signed-in account. Do not use a token, which may be renewed between
   * retries. `() => ""` shares keys and responses among all callers.
   */
  readonly scopeOf: (request: Request) => Scope;
  /**
   * Returns the content that identifies a request, besides its method and path: a string, bytes or a JSON
   * value. Defaults to the body and the uploads in `file` and `files`. Set it if uploads are stored
   * elsewhere.
   */
  readonly contentOf?: (request: Request, body: unknown) => unknown;
  /** By default a request without a key gets a 400. If false, it runs and is not stored. */
  readonly required?: boolean;
  /**
   * The handler that must run once, in the session's transaction. If it throws, the transaction is rolled
   * back and the framework handles the error. It must not commit or roll back itself.
   */
  readonly work: (session: Session, input: Asked<Request>) => Result | Promise<Result>;
}

/** What every adapter accepts: a route whose `scopeOf` may be asynchronous. */
export type AsyncRoute<Session extends SqlSession, Request, Result = Answer> = Route<
  Session,
  Request,
  Result,
  string | Promise<string>
>;

/** Thrown when a request body exceeds the limit. */
export class BodyTooLarge extends Error {}

/** Buffers at most `maxBytes`. Drains a larger body, so that the client can receive the error response. */
export async function readBody(chunks: AsyncIterable<Uint8Array>, maxBytes: number): Promise<Buffer> {
  const buffered: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    bytes += chunk.length;
    if (bytes <= maxBytes) buffered.push(chunk);
    else buffered.length = 0;
  }
  if (maxBytes < bytes) throw new BodyTooLarge(`${bytes} bytes: at most ${maxBytes} are accepted`);
  return Buffer.concat(buffered);
}
