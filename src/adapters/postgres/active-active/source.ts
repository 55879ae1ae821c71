/** A remote region, whose changes are read from its primary. The primary is found by trying each member. */
import type { ClientConfig } from "pg";
import type { RegionName } from "../../../core/model/id.ts";

export class Source {
  readonly region: RegionName;
  /** The connection settings of each member. There is at least one. */
  readonly connections: readonly ClientConfig[];
  #index = 0;

  constructor(region: RegionName, connections: readonly ClientConfig[]) {
    this.region = region;
    this.connections = connections;
  }

  /** The last known primary, or the member to try next. */
  get connection(): ClientConfig {
    return this.connections[this.#index] as ClientConfig;
  }

  /** Moves on after the current member failed to respond, or turned out to be a standby. */
  tryNext(): void {
    this.#index = (this.#index + 1) % this.connections.length;
  }
}
