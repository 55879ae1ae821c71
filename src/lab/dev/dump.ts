/** Loads a plain or gzipped SQL dump into the service's database, without psql. */
import { gunzipSync } from "node:zlib";
import type pg from "pg";
import { readBounded } from "../../host/files/bounded-file.ts";
import { openSession } from "../sql-session.ts";
import { type SqlPart, splitDump } from "./sql-text.ts";

/** A longer text does not fit into one string of Node. */
const bytesMax = 400 * 2 ** 20;

/** Returns a message for each skipped statement. Rejects with the location of the first other failure. */
export async function loadDump(file: string, databaseUrl: string): Promise<readonly string[]> {
  const bytes = readBounded(file, bytesMax);
  if (bytes.subarray(0, 5).toString("latin1") === "PGDMP")
    throw new Error(
      `${file} is not a plain SQL dump: convert it with "pg_restore --no-owner --file dump.sql ${file}"`,
    );
  const text = (
    bytes[0] === 0x1f && bytes[1] === 0x8b ? gunzipSync(bytes, { maxOutputLength: bytesMax }) : bytes
  )
    .toString("utf8")
    .replace(/^\uFEFF/, "");
  await using client = await openSession(databaseUrl);
  const skipped: string[] = [];
  for (const part of splitDump(text)) {
    try {
      await (part.rows === undefined ? client.query(part.text) : copyIn(client, part));
    } catch (error) {
      const { code = "", message } = error as { code?: string; message: string };
      const locatedError = `${file}:${part.line}: ${message}`;
      // Skip ownership and grants for missing roles, and statements that need a superuser.
      if (
        !/^(alter .* owner to|grant|revoke|comment on extension|set)\b/is.test(part.text) ||
        !code.startsWith("42")
      )
        throw new Error(locatedError, { cause: error });
      skipped.push(locatedError);
    }
  }
  return skipped;
}

/** Implements the COPY IN subprotocol, which `pg` leaves to its caller. */
function copyIn(client: pg.Client, { text, rows = "" }: SqlPart): Promise<void> {
  return new Promise((resolve, reject) => {
    let failed: Error | null = null;
    const ignore = () => undefined;
    client.query({
      submit: (connection: pg.Connection) => connection.query(text),
      handleCopyInResponse: (connection: { sendCopyFromChunk(chunk: Buffer): void; endCopyFrom(): void }) => {
        connection.sendCopyFromChunk(Buffer.from(rows));
        connection.endCopyFrom();
      },
      handleError: (error: Error) => {
        failed = error;
        reject(error);
      },
      handleReadyForQuery: () => failed ?? resolve(),
      handleCommandComplete: ignore,
      handleRowDescription: ignore,
      handleDataRow: ignore,
      handleEmptyQuery: ignore,
    } as pg.Submittable);
  });
}
