/** Adds data store, epoch and trace to lines of the log about a member or a data store, so that a failover can be followed through logs. */

import type { AgentState } from "../../core/machine/state.ts";
import { hostOfMember } from "../../core/model/hosts.ts";
import type { HostName } from "../../core/model/id.ts";
import { failoverFields } from "../../host/telemetry/failover-trace.ts";
import type { Log } from "../../runtime/log.ts";

export function logOfEpochs(log: Log, self: HostName, state: () => AgentState): Log {
  return (level, text, fields = {}) => {
    const subject = fields.member ?? fields.subject;
    const { topology, dataStores } = state();
    const known = Object.values(dataStores).find(
      ({ dataStore: { name, members } }) =>
        name === subject || members.some((member) => member.name === subject),
    );
    const lease = known?.lease?.record;
    if (known === undefined || lease === undefined) return log(level, text, fields);
    const { dataStore } = known;
    const part = hostOfMember(dataStore, lease.holder) === self ? [] : [self];
    log(level, text, { ...fields, ...failoverFields(topology.name, dataStore.name, lease.epoch, ...part) });
  };
}
