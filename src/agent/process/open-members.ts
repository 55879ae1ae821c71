/**
 * Opens the members of a region for its agent. A member whose disk fails, or whose data was replaced, is
 * opened as soon as that is fixed. Until then the agent monitors and votes without it; the member's lease is
 * not renewed, so its fencer kills it when the lease expires.
 */

import { existsSync } from "node:fs";
import { isDiskFailure, readAdoption, systemClock } from "../../adapters/adapters.ts";
import { messageOf } from "../../core/model/error-code.ts";
import type { MemberName } from "../../core/model/id.ts";
import type { Member } from "../../core/model/topology.ts";
import type { Log } from "../../runtime/log.ts";
import { sleep } from "../../runtime/waiting.ts";
import type { MemberParts } from "../parts.ts";

/**
 * The retry interval for a member with a failed disk. Each attempt reads one file and creates one directory.
 */
const lateEveryMs = 5000;

export interface OpenedMembers {
  /** Grows when a late member is opened. */
  readonly members: Map<MemberName, MemberParts>;
  /** Calls `take` with each member that opens late. Resolves when none is left or the signal aborts. */
  openLate(take: (name: MemberName, parts: MemberParts) => void, signal: AbortSignal): Promise<void>;
}

/**
 * A region must not lose its vote when an operator copies a data directory by hand, or releases it. At the
 * first start of a member nothing depends on it yet, and the agent exits with the reason.
 */
function isReplaced(member: Member, error: unknown): boolean {
  const { code } = error as { readonly code?: unknown };
  return code === "HOLDFAST_PG_FOREIGN_DATA" && (hasRun(member) || isReleased(member));
}

const hasRun = ({ dataDir }: Member) => existsSync(`${dataDir}.holdfast/member.json`);
const isReleased = ({ dataDir }: Member) => readAdoption(`${dataDir}.holdfast`)?.phase === "released";

/** Rejects if `open` does, unless an operator or a recovering disk can fix the error while the agent runs. */
export async function openMembers(
  wanted: readonly Member[],
  open: (member: Member) => Promise<MemberParts>,
  log: Log,
): Promise<OpenedMembers> {
  const members = new Map<MemberName, MemberParts>();
  const late: Member[] = [];
  for (const member of wanted)
    try {
      members.set(member.name, await open(member));
    } catch (error) {
      const isDisk = isDiskFailure(error);
      if (!isDisk && !isReplaced(member, error)) throw error;
      late.push(member);
      const what = isDisk
        ? `the disk of ${member.name} does not answer`
        : `the data of ${member.name} was ${hasRun(member) ? "replaced" : "released"}`;
      log(
        "alarm",
        `${what}; the agent runs without this member and tries again every 5 s: ${messageOf(error)}`,
        { member: member.name },
      );
    }
  const openLate = async (member: Member, take: (parts: MemberParts) => void, signal: AbortSignal) => {
    for (;;) {
      await sleep(systemClock, lateEveryMs, signal);
      if (signal.aborted) return;
      try {
        const parts = await open(member);
        members.set(member.name, parts);
        log(
          "info",
          `the disk of ${member.name} is available again, with its data; the agent manages this member now`,
          {
            member: member.name,
          },
        );
        return take(parts);
      } catch (error) {
        if (isDiskFailure(error) || isReplaced(member, error)) continue;
        // Other errors are not transient, so an operator must act.
        log("alarm", `cannot open ${member.name}; the agent runs without this member until it is restarted`, {
          error: String(error),
        });
        return;
      }
    }
  };
  return {
    members,
    openLate: async (take, signal) =>
      void (await Promise.all(
        late.map((member) => openLate(member, (parts) => take(member.name, parts), signal)),
      )),
  };
}
