/**
 * The invitations of a host: files in its state folder, which "holdfast invite" writes and the agent reads.
 *
 * - INVITE-1. An invitation is for one host. The first host to take it creates the file that says so, and nobody replaces that file.
 * - The same host may ask again, since an answer may be lost on its way.
 * - The secret itself is in no file: an invitation bears its digest as its name.
 */

import { createHash } from "node:crypto";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { WallMs } from "../../../core/model/time.ts";
import type { Address } from "../../../core/model/topology.ts";
import { replaceFile } from "../../../host/files/atomic-file.ts";
import { jsonIn, namesIn } from "../../../host/files/best-effort.ts";

export interface Invitation {
  readonly region: string;
  /** Where the agent of this host answers those whom it invited. */
  readonly listen: Address;
  readonly until: WallMs;
}

export interface InvitationClaim {
  /** A random name that the host gave itself. */
  readonly guest: string;
  readonly at: WallMs;
}

export const invitationValidityMs = 3_600_000;
/** So long a host can say that an invitation was used or is over. */
const keptForMs = 24 * 3_600_000;

export const invitationsIn = (stateDir: string) => join(stateDir, "invitations");

export function idOf(secret: string): string {
  return createHash("sha256").update(secret).digest("hex").slice(0, 32);
}

export function writeInvitation(folder: string, secret: string, invitation: Invitation): void {
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  replaceFile(join(folder, `${idOf(secret)}.json`), `${JSON.stringify(invitation)}\n`);
}

/** Also of those that were used or are over. Removes what is too old to be asked for. */
export function readInvitations(folder: string, now: WallMs): readonly Invitation[] {
  return filesIn(folder).flatMap((file) => {
    const found = jsonIn<Invitation>(join(folder, file));
    if (found !== null && now < found.until + keptForMs) return [found];
    for (const name of [file, takenFile(file)]) rmSync(join(folder, name), { force: true });
    return [];
  });
}

export function findInvitation(folder: string, secret: string): Invitation | null {
  return jsonIn<Invitation>(join(folder, `${idOf(secret)}.json`));
}

/** Who has taken the invitation; `guest`, if nobody had before (INVITE-1). */
export function claimInvitation(folder: string, secret: string, guest: string, at: WallMs): InvitationClaim {
  const path = join(folder, takenFile(`${idOf(secret)}.json`));
  try {
    writeFileSync(path, JSON.stringify({ guest, at }), { flag: "wx", mode: 0o600 });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
  }
  return readInvitationClaim(folder, secret) ?? { guest: "", at };
}

/** null: nobody has. */
export function readInvitationClaim(folder: string, secret: string): InvitationClaim | null {
  return jsonIn<InvitationClaim>(join(folder, takenFile(`${idOf(secret)}.json`)));
}

const takenFile = (file: string) => file.replace(/\.json$/, ".taken");

function filesIn(folder: string): readonly string[] {
  return namesIn(folder).filter((name) => name.endsWith(".json"));
}
