/**
 * Keeps a clone of this host out of the commit quorum. The clone has the standby's name and certificate, so the primary can tell them
 * apart only while both replicate (CLONE-3). Its PostgreSQL would outlive its agent, and confirm commits that no seal accounts for.
 *
 * CLONE-1. An agent whose host lacks the address of the topology detaches its standbys and exits. It cannot start again there.
 * CLONE-2. Behind NAT, a clone may have the same local address. An agent that exits as a duplicate (RIVAL-2, RIVAL-3) detaches its
 *   standbys too, and starts again only after the other agent has fallen silent.
 */
import dns from "node:dns";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { detachStandby, openStore } from "../../adapters/adapters.ts";
import { messageOf } from "../../core/model/error-code.ts";
import { hostNamed } from "../../core/model/hosts.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { Topology } from "../../core/model/topology.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { localHost } from "../../host/network/nat.ts";
import { canBindAnyAddress, lacksAddress } from "../../host/network/own-address.ts";
import { membersIn, walCopiesIn } from "../units.ts";
import type { AgentSetup } from "./setup.ts";

type GuardedHost = Pick<AgentSetup, "region" | "stateDir" | "secretsDir" | "log"> & {
  readonly topology: () => Topology;
};

/** A standby needs 5 s to give up the connection from its former address. */
const addressCheckEveryMs = 500;
/** Five times the longest pause between two heartbeats, and longer than the restart of an agent. */
const silenceMs = 10_000;
const storeTimeoutMs = 5000;

const duplicateMarker = ({ stateDir }: GuardedHost) => join(stateDir, "duplicate");

/** CLONE-1. Call this before anything that needs the network. */
export async function watchOwnAddress(host: GuardedHost): Promise<void> {
  const { region, log } = host;
  const name = localHost(hostNamed(host.topology(), region)?.agent.host ?? "");
  // Through the module's property, which the DNS cache replaces.
  const addresses = name === "" ? [] : await promisify(dns.lookup)(name, { all: true }).catch(() => []);
  if (addresses.length === 0) return;
  const isElsewhere = async () => (await Promise.all(addresses.map(lacksAddress))).every(Boolean);
  const leave = () => {
    log(
      "alarm",
      `this host does not have ${name}, the address of ${region}, so it stops receiving WAL: if it is a clone, switch it off; otherwise restore the address`,
    );
    process.exit(1);
  };
  const check = async () => {
    if ((await isElsewhere()) && (detachStandbys(host) || walCopiesIn(host.topology(), region).length > 0))
      leave();
  };
  if (await isElsewhere()) {
    detachStandbys(host);
    // Otherwise the agent fails with its own advice when it tries to listen.
    if (addresses.some(canBindAnyAddress)) leave();
  }
  setInterval(() => void check(), addressCheckEveryMs).unref();
}

/** CLONE-2 */
export function exitAsDuplicate(host: GuardedHost): never {
  try {
    detachStandbys(host);
    replaceFile(duplicateMarker(host), "");
  } finally {
    process.exit(1);
  }
}

/** CLONE-2. Resolves at once unless this host's last agent exited as a duplicate. */
export async function awaitOtherAgentSilent(host: GuardedHost, recovery: string): Promise<void> {
  if (!existsSync(duplicateMarker(host))) return;
  const { region, secretsDir, log } = host;
  log(
    "alarm",
    `another agent of ${region} was running, so this one starts after that has been silent for ${silenceMs / 1000} s: switch off the host that is a clone`,
  );
  const store = await openStore(host.topology(), secretsDir, storeTimeoutMs, region, recovery);
  const readRevision = async () =>
    (await store.get(recordKeys.agent(region), AbortSignal.timeout(storeTimeoutMs)))?.revision;
  try {
    for (let before = await readRevision(); ;) {
      const now = await sleep(silenceMs).then(readRevision);
      if (now === before) break;
      before = now;
    }
  } finally {
    await store.close();
  }
  rmSync(duplicateMarker(host));
}

/** Returns whether any standby had an upstream. */
function detachStandbys({ topology, region, log }: GuardedHost): boolean {
  const detach = ({ name, dataDir }: { readonly name: string; readonly dataDir: string }) => {
    try {
      return detachStandby(dataDir);
    } catch (error) {
      log("alarm", `could not detach ${name} from its primary; stop its PostgreSQL: ${messageOf(error)}`);
      return true;
    }
  };
  return membersIn(topology(), region).map(detach).includes(true);
}
