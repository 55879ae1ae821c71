/**
 * Copies operators' conflict resolutions from another region, because every region that saw a conflict stores
 * it.
 */
import { type Query, schema } from "./shared-table.ts";

const batchRows = 10_000;

interface Decision {
  /** The time of the decision on the remote region's clock. */
  readonly decided: string;
}

export class ConflictDecisions {
  #since = "-infinity";

  async pull(local: Query, remote: Query): Promise<void> {
    // Overlap by a minute, because an earlier decision may commit later.
    const decisions = await remote<Decision>(
      `select tab, key, part, version::text, settled, decided::text from ${schema}.lost
        where decided > $1::timestamptz - interval '1 minute' order by decided limit ${batchRows}`,
      [this.#since],
    );
    if (decisions.length === 0) return;
    await local(
      `update ${schema}.lost l set settled = m.settled, decided = clock_timestamp()
        from json_to_recordset($1) m (tab text, key text, part text, version bigint, settled text)
        where l.settled = '' and (l.tab, l.key, l.part, l.version) = (m.tab, m.key, m.part, m.version)`,
      [JSON.stringify(decisions)],
    );
    this.#since = decisions.at(-1)?.decided ?? this.#since;
  }
}
