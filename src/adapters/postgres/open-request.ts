/** What the port `database` needs to know of a member and its host. */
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
  /** Folder of PostgreSQL's programs; see `discover`. */
  readonly binDir?: string | undefined;
  /** The user that PostgreSQL runs as, if the agent runs as root. */
  readonly runAs?: string | undefined;
  /**
   * Settings for this host alone. They override those of the data store. Settings that Holdfast's guarantees depend on are
   * refused.
   */
  readonly settings?: Settings;
  /** Memory that this member may reckon with. Absent: little. */
  readonly memoryBytes?: number;
  /** The member's certificate, for replication. Absent: in plain text. */
  readonly trust?: LiveTrust;
  /** Further CIDR ranges from which members replicate. */
  readonly replicationFrom?: readonly string[];
  /** Passwords of the roles that the topology names; read from time to time. */
  readonly rolePasswords?: ReadPasswords;
  /** Opens a place of the data store's archive. Absent: new copies come from the primary alone. */
  readonly openPlace?: (place: ArchiveDestination) => Objects;
  /** Receives a line for each act on the server that no person ordered, such as an ended reader or a raised setting. */
  readonly note?: (text: string) => void;
}
