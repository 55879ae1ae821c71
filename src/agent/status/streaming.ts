/**
 * Determines which standbys stream from the primary. Both sides report this, and either may have died since
 * its last report.
 */

import type { AgentState } from "../../core/machine/state.ts";
import { hostOfMember } from "../../core/model/hosts.ts";
import type { MemberName } from "../../core/model/id.ts";
import type { MemberReport } from "../../core/model/record.ts";
import type { DataStore } from "../../core/model/topology.ts";

/** Returns true if both sides report streaming. */
export function isStreaming(
  state: Pick<AgentState, "agents">,
  dataStore: DataStore,
  holder: MemberName | undefined,
  name: MemberName,
): boolean {
  const streamsTo = holder === undefined ? undefined : reportOf(state, dataStore, holder)?.streamsTo;
  return reportOf(state, dataStore, name)?.streaming === true && (streamsTo?.includes(name) ?? true);
}

export function reportOf(
  { agents }: Pick<AgentState, "agents">,
  dataStore: DataStore,
  name: MemberName,
): MemberReport | undefined {
  return agents[hostOfMember(dataStore, name) ?? ""]?.record.members[name];
}
