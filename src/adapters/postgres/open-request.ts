/** The options for opening a PostgreSQL member. */
import type { ArchiveDestination, DataStore, Member } from "../../core/model/topology.ts";
import type { LiveTrust } from "../../host/trust/live-trust.ts";
import type { ClockReadings } from "../../ports/clock.ts";
import type { Objects } from "../../ports/objects.ts";
import type { ReadPasswords } from "./server/declared-objects.ts";
import type { Secrets } from "./server/settings/server-files.ts";
import type { Settings } from "./server/settings/settings.ts";

export interface OpenRequest {
  /** Name of the topology. Data of another topology is refused. */
  readonly topology: string;
  readonly store: DataStore;
  readonly member: Member;
  /** May change while the member is open. */
  readonly secrets: Secrets;
  readonly clock: ClockReadings;
  /** The application's database and role; the role may make tables of its own in it. */
  readonly database?: string;
  readonly appRole?: string;
  /** Directory of PostgreSQL's programs; see `discover`. */
  readonly binDir?: string | undefined;
  /** The user that PostgreSQL runs as, if the agent runs as root. */
  readonly runAs?: string | undefined;
  /**
   * Settings for this host alone. They override those of the data store. Settings that Holdfast's guarantees depend on are
   * refused.
   */
  readonly settings?: Settings;
  /** The memory available to this member. By default, settings assume little memory. */
  readonly memoryBytes?: number;
  /** The member's certificate. Without it, replication is unencrypted. */
  readonly trust?: LiveTrust;
  /** Further CIDR ranges from which members replicate. */
  readonly replicationFrom?: readonly string[];
  /** Passwords of the roles that the topology names; read from time to time. */
  readonly rolePasswords?: ReadPasswords;
  /** Opens an archive destination. Without it, standbys are seeded only from the primary. */
  readonly openDestination?: (place: ArchiveDestination) => Objects;
  /** Logs each automatic action on the server, such as terminating a reader or raising a setting. */
  readonly note?: (text: string) => void;
}
