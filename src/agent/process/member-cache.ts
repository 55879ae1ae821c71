/** Keeps the members of a host open while its agent switches to another topology. */

import type { MemberName } from "../../core/model/id.ts";
import type { MemberParts } from "../parts.ts";

interface KeptMember {
  readonly key: string;
  readonly parts: MemberParts;
}

export class MemberCache {
  readonly #members = new Map<MemberName, KeptMember>();

  /**
   * Returns the open member if its options (`key`) are unchanged. Otherwise calls `release` to stop its
   * users, and reopens it with `open`.
   */
  async take(
    name: MemberName,
    key: string,
    open: () => Promise<MemberParts>,
    release: () => Promise<void>,
  ): Promise<MemberParts> {
    const kept = this.#members.get(name);
    if (kept?.key === key) return kept.parts;
    if (kept) {
      await release();
      await this.#close(name, kept);
    }
    const parts = await open();
    this.#members.set(name, { key, parts });
    return parts;
  }

  /** Whether `take` would close an open member. */
  isOutdated(name: MemberName, key: string): boolean {
    return (this.#members.get(name)?.key ?? key) !== key;
  }

  /** Closes all others. Their servers keep running. */
  async closeExcept(names: readonly MemberName[]): Promise<void> {
    const others = [...this.#members].filter(([name]) => !names.includes(name));
    await Promise.all(others.map(([name, kept]) => this.#close(name, kept)));
  }

  async #close(name: MemberName, { parts }: KeptMember): Promise<void> {
    this.#members.delete(name);
    await Promise.all([parts.database.close(), parts.fencer.close(), parts.gate?.close()]);
  }
}
