/** Another region, whose changes are read at its primary. With a standby that is one of two servers, and only they say which. */
import type { ClientConfig } from "pg";
import type { RegionName } from "../../../core/model/id.ts";

export class Source {
  readonly region: RegionName;
  /** To each of its members; at least one. */
  readonly ways: readonly ClientConfig[];
  #at = 0;

  constructor(region: RegionName, ways: readonly ClientConfig[]) {
    this.region = region;
    this.ways = ways;
  }

  /** To the member that was the primary last, or that is tried next. */
  get way(): ClientConfig {
    return this.ways[this.#at] as ClientConfig;
  }

  /** The member at `way` does not answer, or is a standby. */
  tryNext(): void {
    this.#at = (this.#at + 1) % this.ways.length;
  }
}
