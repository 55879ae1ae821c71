/**
 * The handover marker: a file next to the data directory of a member that replicates from an external primary on another
 * host. It records how to reach that primary, and the phase of the handover.
 *
 * HANDOVER-1. Each phase is on disk before its first step. `following`: the old primary accepts writes, and the member
 *   replicates from it. `ready`: an operator has requested the handover. `taken`: the old primary may refuse writes after its
 *   next start. `fenced`: it certainly will, and it may be stopped. `adopted`: the data belongs to this member. `cancelled`:
 *   the member no longer replicates.
 * HANDOVER-2. Until `adopted`, neither the lease nor the fencer applies to the member (ADOPT-2).
 * HANDOVER-3. Whether a request is executed or withdrawn is decided once, by the process that first creates the decision file:
 *   the agent or the operator's command.
 */
import { readdir, readFile, readlink, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Address } from "../../../../core/model/topology.ts";
import { makeSymlink, syncPath } from "../../../../host/files/durable.ts";
import type { OsUser } from "../os-user.ts";
import type { AdoptedSettings } from "./adopted-settings.ts";
import { readMarker, writeDurable } from "./durable-file.ts";

export type HandoverPhase = "following" | "ready" | "taken" | "fenced" | "adopted" | "cancelled";

export interface OldPrimary {
  /** Candidate addresses. The first one that accepts writes is used. */
  readonly addresses: readonly Address[];
  /** A superuser, who may also replicate. */
  readonly user: string;
  /** Empty if no password is needed. */
  readonly password: string;
  /** Parameters of libpq for TLS, such as `sslmode` and `sslrootcert`. */
  readonly tls: Readonly<Record<string, string>>;
}

export interface Handover {
  readonly schema: 1;
  readonly phase: HandoverPhase;
  /** The OS user that owns the member's data. */
  readonly runAs: string;
  readonly from: OldPrimary;
  readonly major: number;
  /** Settings that are stored with the data from then on. */
  readonly brings: AdoptedSettings;
  /** The HA manager that runs the old primary, and would fail over to another server; empty if there is none. */
  readonly manager: "" | "Patroni" | "pg_auto_failover";
  /** The address of the server that receives, or already has, the file that makes it start as a standby; null if there is none yet. */
  readonly fencedAt: Address | null;
  /** What stops the old primary: the agent, an operator's command, or nothing, because it is permanently gone. */
  readonly stop: "agent" | "person" | "gone";
  /**
   * Identifies the last handover request (HANDOVER-3). The field is absent if an older version wrote the file, or there was
   * no request.
   */
  readonly order?: string | undefined;
  /** The password of the role that monitors the old primary after the handover; absent if it is not monitored. */
  readonly watch?: string | undefined;
  /** Why the last handover was rolled back; empty if none was. */
  readonly problem: string;
}

const fileName = "handover.json";

/** Returns null if the member has never replicated from an external primary. */
export function readHandover(stateDir: string): Handover | null {
  return readMarker(join(stateDir, fileName), "it records how to reach the primary that this member copies");
}

export async function writeHandover(stateDir: string, handover: Handover, account: OsUser): Promise<void> {
  await writeDurable(join(stateDir, fileName), `${JSON.stringify(handover, null, 2)}\n`, account);
}

/** Removes the marker of a cancelled handover, so that it cannot apply to the member's later data. */
export async function removeHandover(stateDir: string): Promise<void> {
  await rm(join(stateDir, fileName), { force: true });
  await syncPath(stateDir);
}

/** Whether the lease does not apply to the member yet (HANDOVER-2). */
export function isHandoverPending(handover: Handover | null): handover is Handover {
  return handover !== null && handover.phase !== "adopted";
}

/** Whether a request was executed or withdrawn. These values are stored on disk. */
export type HandoverDecision = "carried out" | "taken back";

/** HANDOVER-3. Resolves with the decision that applies: this one, or an earlier one. */
export async function decideHandoverRequest(
  stateDir: string,
  { order }: Pick<Handover, "order">,
  decision: HandoverDecision,
): Promise<HandoverDecision> {
  const path = join(stateDir, `handover.${order ?? "order"}`);
  try {
    // A symlink is created atomically with its content. Its target is the decision, not a file.
    await makeSymlink(decision, path);
    return decision;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
    return (await readlink(path)) === "taken back" ? "taken back" : "carried out";
  }
}

const failureFile = "handover.failure";

/**
 * Records why the operator's command failed to stop the old primary. The file is separate because the agent writes the marker
 * concurrently.
 */
export async function writeStopFailure(stateDir: string, because: string, account: OsUser): Promise<void> {
  await writeDurable(join(stateDir, failureFile), because, account);
}

/** Returns the recorded reason for a failed stop, or an empty string if no failure is known. */
export async function readStopFailure(stateDir: string): Promise<string> {
  return readFile(join(stateDir, failureFile), "utf8").catch(() => "");
}

/** Removes the decision and failure files of earlier requests. */
export async function removeRequestFiles(stateDir: string): Promise<void> {
  for (const name of await readdir(stateDir))
    if (/^handover\.(failure|order.*)$/.test(name)) await rm(join(stateDir, name), { force: true });
}
