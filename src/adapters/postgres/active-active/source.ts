/** A remote region, whose changes are read from its primary. The primary is found by trying each member. */
import type { ClientConfig } from "pg";
import type { RegionName } from "../../../core/model/id.ts";

export class Source {
  readonly region: RegionName;
  /** The connection settings of each member. There is at least one. */
  readonly ways: readonly ClientConfig[];
  #at = 0;

  constructor(region: RegionName, ways: readonly ClientConfig[]) {
    this.region = region;
    this.ways = ways;
  }

  /** The last known primary, or the member to try next. */
  get way(): ClientConfig {
    return this.ways[this.#at] as ClientConfig;
  }

  /** Moves on after the current member failed to respond, or turned out to be a standby. */
  tryNext(): void {
    this.#at = (this.#at + 1) % this.ways.length;
  }
}
