/** Loads a plain or gzipped SQL dump into the service's database, without psql. */
import { pipeline } from "node:stream/promises";
import { gunzipSync } from "node:zlib";
import copyStreams from "pg-copy-streams";
import { readBounded } from "../../host/files/bounded-file.ts";
import { openSession } from "../sql-session.ts";
import { splitDump } from "./sql-text.ts";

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
      if (part.rows === undefined) await client.query(part.text);
      else await pipeline([Buffer.from(part.rows)], client.query(copyStreams.from(part.text)));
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
