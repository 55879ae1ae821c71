/**
 * Makes user-created physical replication slots, such as a backup tool's, available on every member. PostgreSQL stores a slot
 * on one server only, so the tool would not find it after a change of primary.
 *
 * - MOVING-1. The primary publishes the slot names. Each standby creates the slots that it lacks, which retain no WAL until a
 *   client uses them.
 * - MOVING-2. A slot that still retains WAL on a former primary is recreated there. A slot that has been read since that
 *   member was primary is in deliberate use, and is left alone.
 * - A slot that a user drops on the primary is dropped on every standby where it retains no WAL.
 */
import { parseLsn } from "../../../core/model/database/lsn.ts";
import { positionOfStandby } from "../server/checks/standby-status.ts";
import type { Server } from "../server/server.ts";
import { isHoldfastSlot } from "../server/settings/slot-settings.ts";
import { readLocalHistory } from "./local-timeline.ts";
import { changeSlots, type PhysicalSlot, type SlotChange } from "./slot-plan.ts";

/** The names of the user-created physical slots. */
export function userPhysicalSlots(slots: readonly PhysicalSlot[]): readonly string[] {
  return slots.filter(({ name, isLogical }) => !isLogical && !isHoldfastSlot(name)).map(({ name }) => name);
}

export class UserPhysicalSlots {
  readonly #server: Server;
  /** Slots that the primary has had while this standby followed it. */
  readonly #published = new Set<string>();

  constructor(server: Server) {
    this.#server = server;
  }

  reset(): void {
    this.#published.clear();
  }

  /** To be called on a standby that streams. `published`: the slots of its primary. */
  async sync(published: readonly string[], slots: readonly PhysicalSlot[]): Promise<void> {
    const physical = slots.filter(({ isLogical }) => !isLogical);
    for (const name of published) {
      this.#published.add(name);
      const slot = physical.find((one) => one.name === name);
      if (slot === undefined) await this.#change("create", name);
      else if (
        !slot.isActive &&
        slot.restartLsn !== null &&
        (await this.#predatesCurrentTimeline(slot.restartLsn))
      )
        await this.#change("recreate", name);
    }
    for (const name of this.#published) {
      if (published.includes(name)) continue;
      this.#published.delete(name);
      if (physical.some((one) => one.name === name && !one.isActive && one.restartLsn === null))
        await this.#change("drop", name);
    }
  }

  /** MOVING-2. Whether a position is from before the current timeline. */
  async #predatesCurrentTimeline(restartLsn: string): Promise<boolean> {
    const [current] = readLocalHistory(this.#server.dataDir, await positionOfStandby(this.#server)).slice(-1);
    return current !== undefined && parseLsn(restartLsn) < current.begin;
  }

  #change(kind: SlotChange["kind"], name: string): Promise<void> {
    return changeSlots(this.#server, [{ kind, name }]);
  }
}
