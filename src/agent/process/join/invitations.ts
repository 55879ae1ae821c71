/**
 * A host's invitations: files in its state directory, which "holdfast invite" writes and the agent reads.
 *
 * - INVITE-1. An invitation admits one host. The first to use it creates a claim file, which is never
 *   replaced.
 * - The same host may retry, because a response can be lost.
 * - The secret is not stored. Its hash is the invitation's file name.
 */

import { createHash } from "node:crypto";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { WallMs } from "../../../core/model/time.ts";
import type { Address } from "../../../core/model/topology.ts";
import { readOrMakeFile, replaceFile } from "../../../host/files/atomic-file.ts";
import { jsonIn, namesIn } from "../../../host/files/best-effort.ts";

export interface Invitation {
  readonly region: string;
  /** The address at which this host's agent listens for invited hosts. */
  readonly listen: Address;
  readonly until: WallMs;
}

export interface InvitationClaim {
  /** A random ID that the joining host chose. */
  readonly guest: string;
  readonly at: WallMs;
}

export const invitationValidityMs = 3_600_000;
/** Used and expired invitations are kept this long, so that a late host gets a specific error. */
const retentionMs = 24 * 3_600_000;

export const invitationsIn = (stateDir: string) => join(stateDir, "invitations");

export function idOf(secret: string): string {
  return createHash("sha256").update(secret).digest("hex").slice(0, 32);
}

export function writeInvitation(directory: string, secret: string, invitation: Invitation): void {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  replaceFile(join(directory, `${idOf(secret)}.json`), `${JSON.stringify(invitation)}\n`);
}

/**
 * Lists the invitations, including used and expired ones. Deletes those past their retention. An unreadable one stays: it
 * belongs to root between its creation and the change of its owner.
 */
export function readInvitations(directory: string, now: WallMs): readonly Invitation[] {
  return filesIn(directory).flatMap((file) => {
    const found = jsonIn<Invitation>(join(directory, file));
    if (found === null) return [];
    if (now < found.until + retentionMs) return [found];
    for (const name of [file, claimFile(file)]) rmSync(join(directory, name), { force: true });
    return [];
  });
}

export function findInvitation(directory: string, secret: string): Invitation | null {
  return jsonIn<Invitation>(join(directory, `${idOf(secret)}.json`));
}

/** Claims the invitation for `guest`, and returns the winning claim (INVITE-1). */
export function claimInvitation(
  directory: string,
  secret: string,
  guest: string,
  at: WallMs,
): InvitationClaim {
  const path = join(directory, claimFile(`${idOf(secret)}.json`));
  readOrMakeFile(path, () => JSON.stringify({ guest, at }));
  return readInvitationClaim(directory, secret) ?? { guest: "", at };
}

/** Returns null if the invitation is unclaimed. */
export function readInvitationClaim(directory: string, secret: string): InvitationClaim | null {
  return jsonIn<InvitationClaim>(join(directory, claimFile(`${idOf(secret)}.json`)));
}

const claimFile = (file: string) => file.replace(/\.json$/, ".taken");

function filesIn(directory: string): readonly string[] {
  return namesIn(directory).filter((name) => name.endsWith(".json"));
}
