/**
 * Copies operators' conflict resolutions from another region, because every region that saw a conflict stores
 * it.
 */
import { type Query, schema } from "./shared-table.ts";

const atOnce = 10_000;

interface Made {
  /** The time of the decision on the remote region's clock. */
  readonly decided: string;
}

export class ConflictDecisions {
  #since = "-infinity";

  async take(here: Query, there: Query): Promise<void> {
    // Overlap by a minute, because an earlier decision may commit later.
    const made = await there<Made>(
      `select tab, key, part, version::text, settled, decided::text from ${schema}.lost
        where decided > $1::timestamptz - interval '1 minute' order by decided limit ${atOnce}`,
      [this.#since],
    );
    if (made.length === 0) return;
    await here(
      `update ${schema}.lost l set settled = m.settled, decided = clock_timestamp()
        from json_to_recordset($1) m (tab text, key text, part text, version bigint, settled text)
        where l.settled = '' and (l.tab, l.key, l.part, l.version) = (m.tab, m.key, m.part, m.version)`,
      [JSON.stringify(made)],
    );
    this.#since = made.at(-1)?.decided ?? this.#since;
  }
}
