/**
 * The settings of this host's etcd member that Holdfast changes after it has written them.
 *
 * MEMBER-1. A member with a vote has settings that are bound to its data: without the data it does not start. "holdfast join" binds them
 *     before it asks for the vote, and the agent of the host does the same after an interruption.
 */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { LeaseProfile } from "../../core/model/profile.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import type { LocalEtcdMember } from "./local-etcd-member.ts";

export const stateSetting = "ETCD_INITIAL_CLUSTER_STATE=";

/** etcd creates the parent directory before it knows whether it can start. */
export const hasData = (stateDir: string) => existsSync(join(stateDir, "etcd", "member", "wal"));

/**
 * Once etcd has data, it must never start without it: the first member would form a separate, empty control
 * store, and any other would be a voter that has forgotten its votes. With these settings, etcd refuses to do
 * so until the host rejoins. `file` is its settings file. Returns false if etcd has no data yet.
 */
export function bindToData(file: string, stateDir: string, own: LocalEtcdMember): boolean {
  if (!existsSync(file) || !hasData(stateDir)) return false;
  const text = readFileSync(file, "utf8");
  const bound = text.replace(ofFirstStart, () => firstStart([own], "existing"));
  if (bound !== text) replaceFile(file, bound, 0o644);
  return true;
}

export type InitialMembers = readonly Pick<LocalEtcdMember, "name" | "peer">[];
export type InitialState = "new" | "existing";

export function firstStart(all: InitialMembers, state: InitialState): string {
  const members = all.map(({ name, peer }) => `${name}=${peer}`).join(",");
  return `# Read at its first start only:\nETCD_INITIAL_CLUSTER=${members}\n${stateSetting}${state}`;
}

/** Matches what `firstStart` writes, but nothing that an operator wrote. */
const ofFirstStart =
  /^# Read at its first start only:\nETCD_INITIAL_CLUSTER=.*\nETCD_INITIAL_CLUSTER_STATE=.*$/m;

const cautiousTiming =
  "# For the lease profile cautious:\nETCD_HEARTBEAT_INTERVAL=300\nETCD_ELECTION_TIMEOUT=3000\n";

/**
 * etcd's default timing suits round trips up to 100 ms. Only the `cautious` lease outlasts the slower elections that longer ones need.
 * Takes effect when etcd starts. An operator's own values stay.
 */
export function setTiming(file: string, profile: LeaseProfile["name"]): void {
  if (!existsSync(file)) return;
  const text = readFileSync(file, "utf8");
  const others = text.replace(cautiousTiming, "");
  const isWanted =
    profile === "cautious" &&
    ofFirstStart.test(others) &&
    !/^\s*ETCD_(HEARTBEAT_INTERVAL|ELECTION_TIMEOUT)=/m.test(others);
  if (isWanted !== text.includes(cautiousTiming))
    replaceFile(file, isWanted ? `${others.trimEnd()}\n${cautiousTiming}` : others, 0o644);
}
