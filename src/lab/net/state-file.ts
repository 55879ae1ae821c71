/** The state file of a running lab for other commands (`--state FILE`): its addresses and processes. */

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { commandLineOf } from "../../host/files/best-effort.ts";
import { readBounded } from "../../host/files/bounded-file.ts";
import type { NetworkRecord } from "./network.ts";

export interface LabState {
  readonly schema: 1;
  /** Id of the process that runs the lab. */
  readonly pid: number;
  readonly topologyFile: string;
  readonly profile: string;
  /** Address of the server for drills: http://127.0.0.1:PORT. */
  readonly control: string;
  /** File with the bearer token for the agents and `control`. */
  readonly tokenFile: string;
  /** Only if regions have their own networks (`holdfast lab`). */
  readonly network?: NetworkRecord;
  /** Only if the lab runs without root: the word that marks its processes. */
  readonly enclosure?: string;
  readonly regions: readonly {
    readonly name: string;
    readonly agent: string;
    readonly edge: string;
    readonly edgeAdmin: string;
    /** Connection string to the writer through the region's edge, as services use it. */
    readonly database: string;
    readonly service: string;
  }[];
  readonly members: readonly {
    readonly name: string;
    readonly region: string;
    readonly dataDir: string;
    /** Connection string through the member's gate. */
    readonly gate: string;
    /** Connection string past the gate, for inspection and not for clients. */
    readonly direct: string;
  }[];
  readonly processes: readonly {
    readonly name: string;
    readonly role: string;
    readonly region: string;
    readonly pid: number;
    readonly logFile: string;
    /** Set only for a user's command. The processes that it starts carry this mark too. */
    readonly mark?: string;
  }[];
}

/**
 * Replaces the file atomically, because other processes read it at any time. Only the owner may read it, because connection
 * strings contain a password.
 */
export function writeState(file: string, state: LabState): void {
  replaceFile(file, `${JSON.stringify(state, null, 2)}\n`);
}

/** Throws if the file is not a lab's state file. */
export function readState(file: string): LabState {
  const state = JSON.parse(readBounded(file).toString()) as LabState;
  if (!isState(state)) throw new Error("the file is not the state file of a demo");
  return state;
}

/** Whether the file comes from a lab, so that another lab may replace it. */
export function isLabState(file: string): boolean {
  try {
    return isState(JSON.parse(readFileSync(file, "utf8")));
  } catch {
    return false;
  }
}

function isState(state: Partial<LabState> | null): boolean {
  return state?.schema === 1 && Array.isArray(state.processes) && Array.isArray(state.members);
}

/**
 * Id of the demo or lab that keeps this state file up to date, or null if none does, or it has been killed.
 */
export function runningDemoOf(file: string): number | null {
  if (!isLabState(resolve(file))) return null;
  const { pid } = JSON.parse(readFileSync(resolve(file), "utf8")) as LabState;
  // Another process may have its id by now. `local/main.ts` runs an example.
  const words = commandLineOf(pid);
  return words.some((word) => /^(demo|dev|lab)$|\blocal\/main\.ts$/.test(word)) ? pid : null;
}
