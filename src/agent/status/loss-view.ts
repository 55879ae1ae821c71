/** Writes that a failover has lost or could lose, as the status reports them. */

import type { AgentState } from "../../core/machine/state.ts";
import type { DivergedWrites, LossView } from "../../core/model/database/loss.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { MemberName, StoreName } from "../../core/model/id.ts";
import { describeNames, describeSpan } from "../../core/model/primitives/describe.ts";
import type { LeaseRecord, MemberReport } from "../../core/model/record.ts";
import type { DataStoreView } from "../../core/model/status.ts";
import { type DataStore, type Member, membersAndWalCopy } from "../../core/model/topology.ts";
import { wasSeenAlive } from "./served-by.ts";

/**
 * Omits writes that were never acknowledged to a client: commits waited for standbys, and the next primary
 * provably had all acknowledged writes.
 */
export function lossesOf(
  state: AgentState,
  store: DataStore,
  reports: ReadonlyMap<MemberName, MemberReport | undefined>,
  lease: LeaseRecord | undefined,
): Pick<DataStoreView, "losses"> {
  const { name: dataStore, replication, members } = store;
  const losses = membersAndWalCopy(store).flatMap(({ name, ...place }) =>
    ((reports.get(name) ?? state.agents[hostOf(place)]?.record.members[name])?.aside ?? [])
      .filter(({ early, epoch }) => replication === "asynchronous" || early || epoch < (lease?.lossAt ?? 0))
      .map((aside) => ({
        ...aside,
        member: name,
        region: place.region,
        text: lossText(dataStore, name, aside),
      })),
  );
  // A live standby has no divergent history, and a claim may still be abandoned.
  const gone = members.filter(
    ({ name, ...place }) =>
      name !== lease?.holder &&
      !(reports.get(name)?.state === "standby" && wasSeenAlive(state, hostOf(place))),
  );
  const hasStarted = lease?.lossAt !== undefined && (lease.phase !== "claimed" || lease.lossAt < lease.epoch);
  const away = hasStarted ? lossesAway(dataStore, gone, reports, lease) : [];
  return losses.length + away.length === 0 ? {} : { losses: [...losses, ...away] };
}

/** Returns the writes that may exist only on members that have been unavailable since the epoch began. */
function lossesAway(
  dataStore: StoreName,
  members: readonly Member[],
  reports: ReadonlyMap<MemberName, MemberReport | undefined>,
  { lossAt: epoch = 0, lossMaxMs }: LeaseRecord,
): readonly LossView[] {
  return members.flatMap(({ name, region }) => {
    const report = reports.get(name);
    if (report === undefined || epoch <= report.floor) return [];
    const bound = lossMaxMs === undefined ? "" : `, at most those of the last ${describeSpan(lossMaxMs)}`;
    const rest =
      report.state === "absent"
        ? ", whose agent finds no data"
        : `; writes that only it has are saved and listed here when ${name} is back`;
    const text = `writes of ${dataStore} may be lost${bound}: epoch ${epoch} began without ${name}${rest}`;
    return [{ id: `${epoch}-${name}`, epoch, member: name, region, text }];
  });
}

function lossText(dataStore: StoreName, member: MemberName, aside: DivergedWrites): string {
  const { transactions, from, to, tables, folder } = aside;
  const many = transactions === 1 ? "1 transaction" : `${transactions} transactions`;
  const where = tables.length === 0 ? "" : ` in ${describeNames(tables)}`;
  return `${many}${where} lost by a failover: ${dataStore} lacks the writes that ${member} committed from ${from} to ${to}; the data is saved in ${folder} on the host of ${member}`;
}

export function asyncCommitsText({
  early = [],
}: Pick<MemberReport, "early"> = {}): Pick<DataStoreView, "early"> {
  if (early.length === 0) return {};
  const fixes = early.map(({ mend }) => mend).join("; ");
  const causes = [...new Set(early.map(({ cause = "synchronous_commit" }) => cause))].join("; ");
  return {
    early: `commits of ${describeNames(early.map(({ who }) => who))} wait for no standby (${causes}), and a failover loses the latest of them; to fix that: ${fixes}`,
  };
}
