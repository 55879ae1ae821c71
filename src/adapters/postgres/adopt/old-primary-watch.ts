/**
 * Monitors an old primary after the handover. If it is restarted and accepts writes, those never reach
 * Holdfast.
 *
 * The check uses a role that can only log in. Each standby creates its own before the handover, and the new
 * primary drops them from its data.
 */

import { randomBytes } from "node:crypto";
import type { Client } from "pg";
import type { MemberName } from "../../../core/model/id.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { BackgroundTask } from "../background-task.ts";
import { verifierOf } from "../server/passwords.ts";
import { quoteBody, quoteText } from "../server/quote.ts";
import { slotOf } from "../server/settings/slot-settings.ts";
import { type Handover, type OldPrimary, readHandover, writeHandover } from "../server/storage/handover.ts";
import type { MemberFile } from "../server/storage/member-file.ts";
import { inspectOldPrimary, textOf } from "./old-primary.ts";

const watchComment = "Holdfast asks with this role whether this server accepts writes after their handover";
const checkIntervalMs: SpanMs = 10_000;
const checkTimeoutMs: SpanMs = 3000;

/** The role bears the name of the copy's slot. */
export const watchRoleOf = slotOf;

/** Creates the role on the old primary; resolves with its password. */
export async function createWatchRole(client: Client, member: MemberName): Promise<string> {
  const role = watchRoleOf(member);
  const password = randomBytes(24).toString("hex");
  await client.query(
    `do ${quoteBody(`begin
       if not exists (select from pg_roles where rolname = '${role}') then create role ${role}; end if;
     end`)};
     alter role ${role} login password ${quoteText(await verifierOf(password))};
     comment on role ${role} is ${quoteText(watchComment)}`,
  );
  return password;
}

/** For the new primary, and for an old one whose copies were all cancelled. */
export const dropWatchRoles = `do ${quoteBody(`declare one name; begin
  for one in select rolname from pg_roles where shobj_description(oid, 'pg_authid') = ${quoteText(watchComment)}
  loop execute format('drop role %I', one); end loop;
end`)}`;

/** Returns why the old primary cannot be monitored, or an empty string. */
export async function unwatchableReason(
  from: OldPrimary,
  member: MemberName,
  watch: string,
): Promise<string> {
  const state = await inspectOldPrimary(loginOf(from, member, watch), checkTimeoutMs);
  return "because" in state ? state.because : "";
}

function loginOf(from: OldPrimary, member: MemberName, password: string): OldPrimary {
  return { ...from, user: watchRoleOf(member), password };
}

export class OldPrimaryWatch {
  readonly #file: MemberFile;
  readonly #task = new BackgroundTask();
  /** The address at which the old primary accepts writes again. Empty if none is known. */
  writesAt = "";

  constructor(file: MemberFile) {
    this.#file = file;
  }

  /** Starts a check in the background, if one is due. */
  look(): void {
    this.#task.run(checkIntervalMs, async () => {
      const handover = readHandover(this.#file.stateDir);
      const isWatched = handover?.phase === "adopted" && handover.watch;
      const state =
        isWatched &&
        (await inspectOldPrimary(loginOf(handover.from, this.#file.state.member, isWatched), checkTimeoutMs));
      this.writesAt = state && state.kind === "writes" ? textOf(state.address) : "";
    });
  }
}

/** Stops monitoring. Returns false if it was not active. */
export async function endWatch(
  stateDir: string,
  handover: Handover,
  account: Parameters<typeof writeHandover>[2],
): Promise<boolean> {
  if (!handover.watch) return false;
  const { watch: _, ...rest } = handover;
  await writeHandover(stateDir, rest, account);
  return true;
}
