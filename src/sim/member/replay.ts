/** The work of a simulated member that grows with its data: starts, replay, crash recovery and checkpoints. */

import type { MemberInspection } from "../../core/model/inspection.ts";
import { type Kernel, type Micros, millis } from "../kernel.ts";
import type { Process } from "../process.ts";
import type { Disk } from "./disk.ts";

export interface MemberSize {
  readonly replayBytesPerMs: number;
  /** From the launch of the server until replay begins. */
  readonly startMs: number;
  readonly checkpointMs: number;
  /** The checkpoint of a shutdown. */
  readonly stopMs: number;
}

interface Member {
  readonly disk: Disk;
  readonly process: Process;
  readonly diskHung: boolean;
}

export class Replay {
  readonly size: MemberSize;
  readonly #kernel: Kernel;
  readonly #member: Member;
  #replayed = 0;
  /** Where recovery begins. */
  #redo = 0;
  /** A starting server accepts connections once it has replayed as far as before. */
  #consistentAt = 0;
  #checkpoint = { position: 0, endsAt: 0 };
  #startLeft: Micros = 0;
  #writeLeft: Micros = 0;
  #workedAt: Micros = 0;
  #updatedAt: Micros = 0;
  #isRecovering = false;

  constructor(kernel: Kernel, member: Member, size: MemberSize) {
    this.#kernel = kernel;
    this.#member = member;
    this.size = size;
    this.checkpointed();
  }

  /** Does the work of the time that has passed. Call it before the member's WAL or process changes. */
  update(): void {
    const { disk, diskHung } = this.#member;
    const { now } = this.#kernel;
    const elapsed = now - this.#updatedAt;
    this.#updatedAt = now;
    // A disk may have been rolled back.
    this.#redo = Math.min(this.#redo, disk.position);
    this.#replayed = disk.role === "primary" ? disk.position : Math.min(this.#replayed, disk.position);
    if (!this.#member.process.running || diskHung) return;
    if (0 < this.#startLeft + this.#writeLeft || this.#replayed < disk.position) this.#workedAt = now;
    const bytes = Math.ceil((Math.max(0, elapsed - this.#startLeft) / 1000) * this.size.replayBytesPerMs);
    this.#startLeft = Math.max(0, this.#startLeft - elapsed);
    this.#writeLeft = Math.max(0, this.#writeLeft - elapsed);
    this.#replayed = Math.min(disk.position, this.#replayed + bytes);
    if (this.#startLeft === 0 && this.#replayed === disk.position) this.#isRecovering = false;
    if (now < this.#checkpoint.endsAt) return;
    this.#redo = Math.min(this.#checkpoint.position, this.#replayed);
    this.#checkpoint = { position: this.#replayed, endsAt: now + millis(this.size.checkpointMs) };
  }

  /** The server starts, and replays everything since its last checkpoint again. */
  restart(): void {
    this.update();
    this.#consistentAt = this.#replayed;
    this.#replayed = this.#redo;
    this.#checkpoint = { position: this.#redo, endsAt: 0 };
    this.#startLeft = millis(this.size.startMs);
    this.#writeLeft = 0;
    this.#isRecovering = true;
  }

  /** The data files have all of the member's WAL. */
  checkpointed(): void {
    const { position } = this.#member.disk;
    this.#replayed = this.#redo = position;
    this.#checkpoint = { position, endsAt: 0 };
  }

  /** Begins a checkpoint that an operation waits for. */
  write(ms: number): void {
    this.update();
    this.#writeLeft = millis(ms);
  }

  /** The time until the member has done its work and replayed up to `position`, if it runs or starts now. */
  timeLeft(position = this.#member.disk.position): Micros {
    this.update();
    const [before, from] = this.#member.process.alive
      ? [this.#startLeft + this.#writeLeft, this.#replayed]
      : [millis(this.size.startMs), this.#redo];
    return before + Math.ceil((1000 * Math.max(0, position - from)) / this.size.replayBytesPerMs);
  }

  /** The time since the member last worked. */
  get stalledMs(): number {
    this.update();
    return (this.#kernel.now - this.#workedAt) / 1000;
  }

  /** Whether the server has started, and has not yet found the end of its WAL. */
  get isRecovering(): boolean {
    this.update();
    return this.#isRecovering;
  }

  /** Corrects an inspection that assumes instant replay. */
  describe(inspection: MemberInspection): MemberInspection {
    this.update();
    const { state, position: end } = inspection;
    if (state !== "standby" && state !== "stopped" && state !== "rejoining") return inspection;
    const replayed = this.#member.process.alive ? this.#replayed : this.#redo;
    const backlog = { replayed, end };
    if (state !== "standby") return { ...inspection, backlog };
    if (this.#isRecovering)
      return 0 < this.#startLeft || replayed < this.#consistentAt
        ? { ...inspection, state: "stopped", backlog }
        : { ...inspection, position: replayed, backlog };
    if (replayed === end) return inspection;
    return { ...inspection, backlog, replay: { behindBytes: end - replayed, behindMs: null, heldBy: "" } };
  }
}
