/**
 * The adoption marker: a file next to a member's data directory. It records that the directory holds an existing cluster,
 * which is to become the first primary.
 *
 * A standby of an external primary has its own marker (`handover.ts`). Every other way to create a first primary without
 * `initdb` uses this one. An implementation:
 * 1. writes a marker with the phase `ready` (`writeAdoption`). The member's agent then reports it to the other agents
 * (ADOPT-1), and leaves the directory and its processes alone (ADOPT-2);
 * 2. is called by the member's `initialize` once its agent holds the lease (`adopt/take-over.ts`). It leaves a frozen server
 * that Holdfast manages, with its roles and the table `holdfast.epoch`;
 * 3. adds a kind to `FormerCluster` for the data that the takeover and its rollback need.
 *
 * Each phase is on disk before its first step:
 * - `ready`: the old cluster runs as before.
 * - `taken`: the takeover continues, even after an agent restart, until Holdfast's server runs, or rolls back until the old
 *   one does.
 * - `failed`: the takeover was rolled back, and waits for an operator.
 * - `adopted`: the data belongs to this member.
 * - `releasing`: the data no longer belongs to this member, and the next step starts the old cluster.
 * - `released`: the old cluster runs.
 *
 * The marker holds everything that a rollback needs: the overwritten files, and how the cluster was started.
 */
import { join } from "node:path";
import type { OsUser } from "../os-user.ts";
import type { AdoptedSettings } from "./adopted-settings.ts";
import { readMarker, writeDurable } from "./durable-file.ts";

export type AdoptionPhase = "ready" | "taken" | "failed" | "adopted" | "releasing" | "released";

/** How the cluster ran before its adoption, and runs again after its release. */
export interface FormerCluster {
  /** `debian`: started by `pg_ctlcluster`, with a separate configuration directory. `plain`: started in any other way. */
  readonly kind: "debian" | "plain";
  readonly major: number;
  /** Debian's name of the cluster, such as `main`; otherwise empty. */
  readonly name: string;
  /** The directory of `postgresql.conf` and `pg_hba.conf`. */
  readonly configDir: string;
  readonly dataDir: string;
  readonly socketDir: string;
  readonly port: number;
  /** A superuser that the cluster's operating-system user logs in as without a password. */
  readonly superuser: string;
  /** The systemd unit that started the server. The string is empty if no unit started it. */
  readonly unit: string;
  /** The command line that started it, the program first. */
  readonly command: readonly string[];
  /** Maps each path to the file's former content, or to null if the file did not exist. */
  readonly files: Readonly<Record<string, string | null>>;
}

export interface Adoption {
  readonly schema: 1;
  readonly phase: AdoptionPhase;
  readonly former: FormerCluster;
  /** Settings that are stored with the data from then on. */
  readonly brings: AdoptedSettings;
  /** Whether the member's data directory is a link to the cluster's. */
  readonly isLinked: boolean;
  /** Why the last attempt was rolled back; empty if none was. */
  readonly problem: string;
}

export const adoptionFile = "adoption.json";

/** Reads the adoption marker; null if there is none. */
export function readAdoption(stateDir: string): Adoption | null {
  return readMarker(join(stateDir, adoptionFile), "it records how the cluster ran before its adoption");
}

export async function writeAdoption(stateDir: string, adoption: Adoption, account: OsUser): Promise<void> {
  await writeDurable(join(stateDir, adoptionFile), `${JSON.stringify(adoption, null, 2)}\n`, account);
}

/** Whether the directory holds a cluster that is still to be adopted (ADOPT-2). */
export function isPending(adoption: Adoption | null): boolean {
  return adoption !== null && ["ready", "taken", "failed"].includes(adoption.phase);
}
