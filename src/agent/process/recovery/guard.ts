/** Keeps this host from serving for a control store that a recovery has replaced (RECOVERY-2). */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  FileAuditCopy,
  isServerRunning,
  openMemberReaders,
  terminateServer,
} from "../../../adapters/adapters.ts";
import type { HostName } from "../../../core/model/id.ts";
import type { Topology } from "../../../core/model/topology.ts";
import {
  type Membership,
  nextMembership,
  type Recovery,
} from "../../../features/store-recovery/decisions.ts";
import { decodeRecovery } from "../../../features/store-recovery/record.ts";
import { moveSync } from "../../../host/files/durable.ts";
import type { Log } from "../../../runtime/log.ts";
import { membersIn } from "../../units.ts";
import { findRecoveries, readMembership, saveMembership } from "./membership.ts";

interface GuardedHost {
  readonly region: HostName;
  readonly stateDir: string;
  readonly secretsDir: string;
  readonly topology: () => Topology;
  readonly log: Log;
}

/** Links may come up after the agent, so in its first minute it asks several times per lease. */
const pollMs = () => (process.uptime() < 60 ? 500 : 2000);

/**
 * Resolves when the agent may start, with the ID of its store's recovery, or an empty string for the original store. From then
 * on, the process exits when it finds a newer recovery.
 */
export async function guardAgainstOldStore(host: GuardedHost): Promise<string> {
  const { region, stateDir, log } = host;
  const dataDirs = membersIn(host.topology(), region).map(({ dataDir }) => dataDir);
  const survey = async () => {
    for (const found of (await findRecoveries(host.topology(), host.secretsDir)).values()) learn(host, found);
    return readMembership(stateDir);
  };
  // Beside a running primary, the wait for a silent region would cost the lease.
  const isColdStart = dataDirs.length > 0 && !dataDirs.some(isServerRunning);
  let membership = isColdStart ? await survey() : readMembership(stateDir);
  if (membership?.state === "excluded") {
    log(
      "alarm",
      `${describe(membership.recovery)}, without this host. It runs no database until you run "holdfast join" here`,
    );
    await Promise.all(dataDirs.map(terminateServer));
    while (membership?.state === "excluded") membership = await sleep(1000).then(survey);
  }
  if (membership && membership.state !== "member") await enter(host, membership);
  void watch(host, membership);
  return membership?.recovery.id ?? "";
}

function describe({ by, host, at }: Recovery): string {
  return `${by} recovered the control store on ${host} at ${new Date(at).toISOString()}`;
}

function learn({ region, stateDir }: GuardedHost, found: Recovery): void {
  const next = nextMembership(region, readMembership(stateDir), found);
  if (next) saveMembership(stateDir, next);
}

/** Prepares this host's files for the new store. */
async function enter({ region, stateDir, log }: GuardedHost, { recovery, state }: Membership): Promise<void> {
  // The old cluster may have continued both, and would override the survivors' users and break their audit chain.
  for (const path of state === "returning"
    ? ["audit", "people.json"].map((name) => join(stateDir, name))
    : []) {
    const kept = `${path}.before-${recovery.id}`;
    if (!existsSync(path) || existsSync(kept)) continue;
    moveSync(path, kept);
    log("info", `moved ${path} to ${kept}: this host copies it from the others`);
  }
  if (recovery.host === region) await audit(stateDir, recovery);
  saveMembership(stateDir, { recovery, state: "member" });
}

function audit(stateDir: string, { id, at, host, by, why, survivors }: Recovery): Promise<void> {
  const copy = new FileAuditCopy(join(stateDir, "audit", "audit.jsonl"));
  return copy.savePending([
    ...copy.readPending().filter((draft) => draft.id !== id),
    {
      id,
      at,
      region: host,
      who: by,
      how: "shared-token",
      act: "recover-store",
      on: "",
      outcome: "done",
      why,
      evidence: { survivors: survivors.join(", ") },
      epoch: 0,
    },
  ]);
}

/** Polls each member of etcd on its own, so that a silent one delays no other. */
async function watch(host: GuardedHost, membership: Membership | null): Promise<never> {
  const pause = () => sleep(pollMs() - (performance.now() % pollMs()), undefined, { ref: false });
  for (; ; await pause()) {
    const topology = host.topology();
    const readers = await openMemberReaders(topology, host.secretsDir).catch(() => []);
    await Promise.all(
      readers.map(async (reader) => {
        for (; topology === host.topology(); await pause()) {
          const found = decodeRecovery(await reader.readRecovery());
          const next = found && nextMembership(host.region, membership, found);
          if (next) leave(host, next);
        }
        reader.close();
      }),
    );
  }
}

/** Exits even if the disk is full. Without an agent, the gate and the fencer stop a primary within its lease. */
function leave(host: GuardedHost, { recovery }: Membership): never {
  try {
    host.log("alarm", `${describe(recovery)}. This agent restarts, to leave the old store`);
    learn(host, recovery);
  } finally {
    process.exit(1);
  }
}
