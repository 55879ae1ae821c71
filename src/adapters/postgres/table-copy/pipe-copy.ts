/** Streams rows from one `COPY` into another, with backpressure. */
import type { Duplex } from "node:stream";
import type { Client } from "pg";

interface Statement {
  readonly client: Client;
  readonly text: string;
}

/** Internals of `pg` that its types omit. */
interface Wire {
  query(text: string): void;
  sendCopyFromChunk(bytes: Buffer): void;
  endCopyFrom(): void;
  readonly stream: Duplex;
}

/** Each row is a message of its own, and a write for each would take most of the time. */
const batchBytes = 64 * 1024;

/** Resolves with the number of rows. After a failure, neither session can be reused. */
export function pipeCopy(from: Statement, to: Statement): Promise<number> {
  return new Promise((resolve, reject) => {
    let rows = 0;
    const run = ({ client, text }: Statement, handlers: object) =>
      client.query({
        submit: (wire: unknown) => (wire as Wire).query(text),
        handleError: reject,
        handleCommandComplete: () => undefined,
        ...handlers,
      });
    const feed = (destination: Wire) => {
      let batch: Buffer[] = [];
      let bytes = 0;
      const flush = () => {
        destination.sendCopyFromChunk(Buffer.concat(batch));
        [batch, bytes] = [[], 0];
      };
      run(from, {
        handleCopyData({ chunk }: { readonly chunk: Buffer }, { stream }: Wire) {
          // `pg` reuses the chunk's buffer.
          batch.push(Buffer.from(chunk));
          bytes += chunk.length;
          if (bytes < batchBytes) return;
          flush();
          if (!destination.stream.writableNeedDrain || stream.isPaused()) return;
          stream.pause();
          destination.stream.once("drain", () => stream.resume());
        },
        handleReadyForQuery() {
          flush();
          destination.endCopyFrom();
        },
      });
    };
    run(to, {
      handleCopyInResponse: feed,
      handleCommandComplete({ text }: { readonly text: string }) {
        rows = Number(text.slice("COPY ".length));
      },
      handleReadyForQuery: () => resolve(rows),
    });
  });
}
