/** Gathers what an agent knows about a host that asks to join with its identity. */
import type { SecretsDirectory } from "../../../adapters/adapters.ts";
import { isStoreLost } from "../../../core/machine/idle/heartbeat-pause.ts";
import type { AgentState } from "../../../core/machine/state.ts";
import { hostNamed } from "../../../core/model/hosts.ts";
import type { InstantMs } from "../../../core/model/time.ts";
import { type Admission, decideAdmission } from "../../../features/installation/decisions.ts";
import { isWitness } from "../../../host/witness-secrets.ts";
import type { Guest } from "./host-identity.ts";

export function admissionOf(
  { name, issuedAt }: Guest,
  state: AgentState,
  secrets: SecretsDirectory,
  now: InstantMs,
): Admission {
  const { topology, self, timing } = state;
  const seenAt = state.agents[name]?.seenAt;
  return decideAdmission({
    self,
    guest: name,
    isWitness: isWitness(topology, self),
    reachesStore: state.storeLoaded && !isStoreLost(state, now),
    isListed: hostNamed(topology, name) !== undefined,
    agent: seenAt === undefined ? "new" : now - seenAt <= timing.silentMs ? "alive" : "silent",
    issuedAt,
    revokedAt: secrets.revokedAt(name),
  });
}
