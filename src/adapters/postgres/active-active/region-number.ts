/** Chooses the number of a region's database, with which its writes are marked: no two regions have the same. */
import type { ClientConfig } from "pg";
import { perTick } from "../../../core/active-active/version.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { Session } from "../server/session.ts";
import { schema } from "./shared-table.ts";
import type { Source } from "./source.ts";

const answerWithinMs: SpanMs = 3000;
/** SQLSTATE of a server that answers, and has no such database or table, or lets nobody in yet. */
const notBegun = /^(3D000|42P01|42501)$/;

/**
 * With a number that it had before its data was lost, its new writes would count as made in the knowledge of the lost ones.
 *
 * `place`: of the region in the topology, from 1 on. `isPatient`: rejects while another region is silent.
 */
export async function chooseNumber(
  place: number,
  others: readonly Source[],
  isPatient: boolean,
): Promise<number> {
  const answers = await Promise.all(others.map(({ ways }) => Promise.all(ways.map(takenAt))));
  const isBlind = answers.some((ofMembers) => ofMembers.every((rows) => rows === null));
  if (isBlind && isPatient)
    throw new Error(
      "replication starts when the other regions have reported their region numbers, or after 30 s",
    );
  const taken = new Set(
    answers
      .flat()
      .flatMap((rows) => rows ?? [])
      .map((row) => row.number),
  );
  const all = numbersFor(place, 1 + others.length);
  return all.find((one, at) => !taken.has(one) && !(isBlind && at === 0)) ?? place;
}

/** null: the member does not say. */
function takenAt(way: ClientConfig): Promise<readonly { readonly number: number }[] | null> {
  const session = new Session(() => [{ ...way, application_name: "holdfast-shares" }]);
  const ask = session.query<{ readonly number: number }>(
    `select number from ${schema}.region union select number from ${schema}.readers union select unnest(former) from ${schema}.readers`,
    [],
    answerWithinMs,
  );
  return ask
    .catch((error) => (notBegun.test(String((error as { code?: unknown }).code)) ? [] : null))
    .finally(() => session.close());
}

/** In the order in which the region at `place` of `regions` takes them, from 1 to 31. Since 31 is prime, regions meet late. */
function numbersFor(place: number, regions: number): readonly number[] {
  const count = perTick - 1;
  return Array.from({ length: count }, (_, at) => 1 + ((place - 1 + at * regions) % count));
}
