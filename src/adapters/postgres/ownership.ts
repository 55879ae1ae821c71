/** Determines who manages the cluster in a member's directory. Holdfast changes only its own (ADOPT-2). */
import type { ExternalStandby } from "./adopt/external-standby.ts";
import { type Adoption, readAdoption } from "./server/storage/adoption.ts";
import type { MemberFile } from "./server/storage/member-file.ts";

export class Ownership {
  readonly #file: MemberFile;
  readonly #externalStandby: ExternalStandby;

  constructor(file: MemberFile, externalStandby: ExternalStandby) {
    this.#file = file;
    this.#externalStandby = externalStandby;
  }

  /** Null if Holdfast created the cluster, or there is none. */
  get adoption(): Adoption | null {
    return readAdoption(this.#file.stateDir);
  }

  /** Whether Holdfast manages the cluster. One that is not yet adopted, or was released, stays as it is. */
  isOurs(): boolean {
    const { adoption } = this;
    return this.#file.state.incarnation !== null && (adoption === null || adoption.phase === "adopted");
  }

  /** Whether the directory holds a cluster that Holdfast does not manage: one that is not yet adopted, or was released. */
  isOthers(): boolean {
    const phase = this.adoption?.phase;
    return (phase !== undefined && phase !== "adopted") || this.#externalStandby.handover !== null;
  }
}
