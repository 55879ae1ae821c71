/** Chooses the unique number that marks a region's writes. */
import type { ClientConfig } from "pg";
import { versionsPerTick } from "../../../core/active-active/version.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { Session } from "../server/session.ts";
import { schema } from "./shared-table.ts";
import type { Source } from "./source.ts";

const queryTimeoutMs: SpanMs = 3000;
/** SQLSTATEs of a server that responds, but lacks the database, table or privileges so far. */
const notInitializedCodes = /^(3D000|42P01|42501)$/;

/**
 * Avoids numbers that were used before. If a region reused its number after losing its data, new writes would
 * appear to supersede the lost ones.
 *
 * `position` is the region's 1-based index in the topology. With `requiresAllRegions`, rejects while another
 * region is unreachable.
 */
export async function chooseNumber(
  position: number,
  others: readonly Source[],
  requiresAllRegions: boolean,
): Promise<number> {
  const results = await Promise.all(
    others.map(({ connections }) => Promise.all(connections.map(readUsedNumbers))),
  );
  const hasUnreachableRegion = results.some((ofMembers) => ofMembers.every((rows) => rows === null));
  if (hasUnreachableRegion && requiresAllRegions)
    throw new Error(
      "replication starts when the other regions have reported their region numbers, or after 30 s",
    );
  const taken = new Set(
    results
      .flat()
      .flatMap((rows) => rows ?? [])
      .map((row) => row.number),
  );
  const all = numbersFor(position, 1 + others.length);
  return all.find((one, at) => !taken.has(one) && !(hasUnreachableRegion && at === 0)) ?? position;
}

/** Returns null if the member does not respond. */
function readUsedNumbers(connection: ClientConfig): Promise<readonly { readonly number: number }[] | null> {
  const session = new Session(() => [{ ...connection, application_name: "holdfast-shares" }]);
  const query = session.query<{ readonly number: number }>(
    `select number from ${schema}.region union select number from ${schema}.readers union select unnest(former) from ${schema}.readers`,
    [],
    queryTimeoutMs,
  );
  return query
    .catch((error) => (notInitializedCodes.test(String((error as { code?: unknown }).code)) ? [] : null))
    .finally(() => session.close());
}

/**
 * Lists the numbers 1 to 31 in this region's order of preference. Because 31 is prime, regions' sequences
 * collide late.
 */
function numbersFor(position: number, regions: number): readonly number[] {
  const count = versionsPerTick - 1;
  return Array.from({ length: count }, (_, at) => 1 + ((position - 1 + at * regions) % count));
}
