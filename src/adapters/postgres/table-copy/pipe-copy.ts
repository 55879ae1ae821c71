/** Streams rows from one `COPY` into another, with backpressure. */
import { pipeline } from "node:stream/promises";
import type { Client } from "pg";
import copyStreams from "pg-copy-streams";

interface Statement {
  readonly client: Client;
  readonly text: string;
}

/** Resolves with the number of rows. After a failure, neither session can be reused. */
export async function pipeCopy(from: Statement, to: Statement): Promise<number> {
  const destination = to.client.query(copyStreams.from(to.text));
  await pipeline(from.client.query(copyStreams.to(from.text)), destination);
  return destination.rowCount;
}
