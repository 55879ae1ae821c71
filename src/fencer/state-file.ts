/**
 * Persists the fencer's state across its restarts.
 *
 * The file has two slots that are written alternately, so that a torn write destroys only one. Both are preallocated, so that
 * a full disk does not matter. After startup all I/O is asynchronous: a hung disk must not stop the fencer from firing.
 *
 * FENCERFILE-2. A keepalive is acknowledged before it is written, and written without fsync. The page cache survives a crash
 *   of the fencer, and a crash of the host also stops the member. If the last write is lost, the deadline is earlier, never
 *   later.
 * FENCERFILE-3. Arming and disarming are synced to disk (fdatasync) before they are acknowledged. A firing is synced after
 *   the kill, in the background.
 */
import { constants, mkdirSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { dirname } from "node:path";
import { crc32 } from "node:zlib";
import { HoldfastError } from "../core/model/error-code.ts";
import type { DeadlineState } from "./deadline.ts";

export interface SavedState {
  /** Boot id of the host. After a reboot the deadline is meaningless and the member's processes are gone. */
  readonly boot: string;
  readonly state: DeadlineState;
  /** How many times the fencer has fired. */
  readonly fired: number;
  readonly lastFiring: string;
}

/** Distance of the slots: more than any disk's sector, so that a torn sector cannot contain both. */
const slotStride = 4096;
const slotBytes = 1024;
/** Truncates the reason for a firing, so that it always fits a slot: a character may take six bytes in JSON. */
const firingTextMax = 100;

export class FencerStateFile {
  readonly #file: FileHandle;
  #sequence: number;
  #pendingWrite: PendingWrite | null = null;
  #writing: Promise<void> | null = null;
  /** Error of the last write; empty if it succeeded. */
  problem = "";

  private constructor(file: FileHandle, sequence: number) {
    this.#file = file;
    this.#sequence = sequence;
  }

  /** Opens or creates the file. `saved` is null for a new file and "unreadable" for damaged or unknown content. */
  static async open(
    path: string,
  ): Promise<{ stateFile: FencerStateFile; saved: SavedState | null | "unreadable" }> {
    try {
      mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      const file = await open(path, constants.O_RDWR | constants.O_CREAT, 0o600);
      const bytes = Buffer.alloc(2 * slotStride);
      const { bytesRead } = await file.read(bytes, 0, bytes.length, 0);
      const slots = [readSlot(bytes, 0), readSlot(bytes, slotStride)];
      const newest = slots.reduce((a, b) => ((b?.sequence ?? -1) > (a?.sequence ?? -1) ? b : a), null);
      if (bytesRead === 0) {
        // Allocates both slots, so that later writes need no free space.
        await file.write(Buffer.alloc(2 * slotStride, " "), 0, 2 * slotStride, 0);
        await file.sync();
      }
      const stateFile = new FencerStateFile(file, newest?.sequence ?? 0);
      return { stateFile, saved: newest?.saved ?? (isBlank(bytes, bytesRead) ? null : "unreadable") };
    } catch (error) {
      throw new HoldfastError(
        "HOLDFAST_FENCER_MEMORY_UNUSABLE",
        `cannot open the fencer's state file ${path}: ${(error as Error).message}`,
        error,
      );
    }
  }

  /** Writes the newest given state, one write at a time, so that a hanging disk blocks only one thread (FENCERFILE-2). */
  save(saved: SavedState): void {
    this.#pendingWrite = {
      saved,
      durable: this.#pendingWrite?.durable ?? false,
      resolvers: this.#pendingWrite?.resolvers ?? [],
    };
    this.#start();
  }

  /** FENCERFILE-3. Resolves with true once this state, or a newer one, is on the disk, and with false if that failed. Never rejects. */
  saveDurably(saved: SavedState): Promise<boolean> {
    return new Promise((resolve) => {
      this.#pendingWrite = {
        saved,
        durable: true,
        resolvers: [...(this.#pendingWrite?.resolvers ?? []), resolve],
      };
      this.#start();
    });
  }

  #start(): void {
    this.#writing ??= this.#write();
  }

  async #write(): Promise<void> {
    for (let job = this.#pendingWrite; job !== null; job = this.#pendingWrite) {
      this.#pendingWrite = null;
      try {
        this.#sequence += 1;
        const slot = formatSlot(this.#sequence, job.saved);
        await this.#file.write(slot, 0, slot.length, (this.#sequence % 2) * slotStride);
        if (job.durable) await this.#file.datasync();
        this.problem = "";
        for (const resolve of job.resolvers) resolve(true);
      } catch (error) {
        this.problem = (error as Error).message;
        for (const resolve of job.resolvers) resolve(false);
      }
    }
    // Cleared here, not in a `finally` of the caller: that runs later, and a state given in between would never be written.
    this.#writing = null;
  }

  async close(): Promise<void> {
    await this.#writing;
    await this.#file.close();
  }
}

interface PendingWrite {
  readonly saved: SavedState;
  readonly durable: boolean;
  readonly resolvers: readonly ((done: boolean) => void)[];
}

/** The state as files hold it since 0.1.0: under `fuse`, with "burnt" for "fired". */
interface StoredState extends Pick<DeadlineState, "epoch"> {
  readonly kind: "disarmed" | "armed" | "burnt";
  /** The deadline is null if the fencer was never armed, because JSON has no infinity. */
  readonly deadline: number | null;
  /** The stored name of `firedEpoch`: the highest epoch in which the fencer fired. */
  readonly burntEpoch: number;
  readonly confirmed: boolean;
  readonly assumed: boolean;
}

interface Stored extends Omit<SavedState, "state"> {
  readonly sequence: number;
  readonly fuse?: StoredState;
}

function toStored(state: DeadlineState): StoredState {
  const { kind, deadline, firedEpoch, isKillConfirmed, isGraceDeadline, ...rest } = state;
  return {
    ...rest,
    confirmed: isKillConfirmed,
    assumed: isGraceDeadline,
    kind: kind === "fired" ? "burnt" : kind,
    deadline: Number.isFinite(deadline) ? deadline : null,
    burntEpoch: firedEpoch,
  };
}

/** Returns null for a state that this version does not know. */
function fromStored(stored: StoredState | undefined): DeadlineState | null {
  if (!stored || !["disarmed", "armed", "burnt"].includes(stored.kind)) return null;
  const { kind, deadline, burntEpoch, confirmed, assumed, ...rest } = stored;
  return {
    ...rest,
    kind: kind === "burnt" ? "fired" : kind,
    deadline: deadline ?? Number.NEGATIVE_INFINITY,
    firedEpoch: burntEpoch,
    isKillConfirmed: confirmed,
    isGraceDeadline: assumed,
  };
}

function formatSlot(sequence: number, saved: SavedState): Buffer {
  const lastFiring = saved.lastFiring.slice(0, firingTextMax);
  const { state, ...rest } = saved;
  const text = JSON.stringify({ sequence, ...rest, lastFiring, fuse: toStored(state) });
  const sum = crc32(text).toString(16).padStart(8, "0");
  const slot = Buffer.alloc(slotBytes, " ");
  slot.write(`${sum} ${text}`);
  slot.write("\n", slotBytes - 1);
  return slot;
}

function readSlot(bytes: Buffer, at: number): { sequence: number; saved: SavedState | "unreadable" } | null {
  const slot = bytes.toString("utf8", at, at + slotStride).trimEnd();
  const text = slot.slice(9);
  if (slot.slice(0, 8) !== crc32(text).toString(16).padStart(8, "0")) return null;
  const { sequence, fuse, ...rest } = JSON.parse(text) as Stored;
  // A newer version wrote a form that is unknown here. The older slot is no substitute: its deadline may be outdated.
  const state = fromStored(fuse);
  return { sequence, saved: state === null ? "unreadable" : { ...rest, state } };
}

/** Whether the file was created but never written. A file of zeros was lost in a crash and counts as unreadable. */
function isBlank(bytes: Buffer, length: number): boolean {
  return length === 0 || (length === bytes.length && bytes.every((byte) => byte === 0x20));
}
