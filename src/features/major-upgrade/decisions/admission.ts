/** Whether a request may start or cancel a run. */
import type { UpgradeBody, UpgradeRecord } from "../../../core/model/database/major-upgrade.ts";
import { supportedMajors } from "../../../core/model/database/postgres.ts";
import { type StoreFacts, unhealthyReason, withFailure } from "./phases.ts";

/** The next record, or why the request is refused. `archiveProblem`: empty if there is none. */
export function admit(
  facts: StoreFacts,
  body: UpgradeBody,
  last: UpgradeRecord | undefined,
  archiveProblem: string,
): UpgradeRecord | string {
  const { state, dataStore } = facts;
  const { name } = dataStore;
  const { action } = body;
  const command = `holdfast upgrade postgres ${name}`;
  if (action === "cancel") {
    if (!last || last.phase === "done") return `no upgrade of ${name} is in progress`;
    const isTooLate = last.phase === "resuming" || last.phase === "finishing";
    return isTooLate ? last : withFailure(last, `cancelled by ${body.by}`);
  }
  if (last?.id === body.id) return last;
  if (last && last.phase !== "done")
    return `another run (${last.action}, by ${last.by}) is in progress: watch its progress with "${command}", or add --cancel`;
  if (dataStore.shared) return `${name} uses active-active replication, which major upgrades do not support`;
  const unhealthy = unhealthyReason(facts);
  const lease = state.dataStores[name]?.lease?.record;
  if (unhealthy !== null || !lease)
    return `${unhealthy}, and every member must take part: see "holdfast status"`;
  const kept = last?.kept;
  const record: UpgradeRecord = {
    ...body,
    schema: 1,
    action,
    at: facts.wall,
    epoch: lease.epoch,
    primary: lease.holder,
    phase: "checking",
    members: {},
    failure: "",
    kept,
  };
  if (action === "drop-old") return { ...record, phase: "finishing", kept: undefined };
  if (action === "roll-back")
    return kept
      ? { ...record, to: kept.major }
      : `${name} has no data from before an upgrade: use "holdfast restore"`;
  if (!supportedMajors.includes(body.to))
    return `PostgreSQL ${body.to} is not supported: this release of Holdfast runs ${supportedMajors.join(", ")}`;
  if (action !== "upgrade") return record;
  if (kept)
    return `the members still keep data of PostgreSQL ${kept.major}: run "${command} --drop-old" first`;
  return archiveProblem === ""
    ? record
    : `the archive must receive the last WAL of the old version, but: ${archiveProblem}`;
}
