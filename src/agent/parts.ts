/** The ports of an agent to the outside world. The caller that starts the agent provides their implementations. */

import type { UsersRecord } from "../core/model/access/users.ts";
import type { EdgeName, MemberName } from "../core/model/id.ts";
import type { ActiveTopologyView } from "../core/model/rollout.ts";
import type { RoutingTable, SignedTable } from "../core/model/routing.ts";
import type { CertificateView, LinkView, RevocationListView } from "../core/model/status.ts";
import type { SpanMs } from "../core/model/time.ts";
import type { AlertParts } from "../features/alerts/controller.ts";
import type { ArchiveParts } from "../features/archive/controller.ts";
import type { AccessStatus } from "../features/auth/handlers.ts";
import type { ClockParts } from "../features/clocks/controller.ts";
import type { CheckHost } from "../features/host-checks/controller.ts";
import type { OutcomeParts } from "../features/outcomes/controller.ts";
import type { PlansOptions } from "../features/plans/catalog.ts";
import type { EffectParts } from "../features/plans/effects.ts";
import type { RecordParts } from "../features/plans/record.ts";
import type { ReadOnlyParts } from "../features/read-only/controller.ts";
import type { Rollout } from "../features/rollout/controller.ts";
import type { SingletonParts } from "../features/singletons/singletons.ts";
import type { Span } from "../host/telemetry/span-exporter.ts";
import type { KeptRecords } from "../ports/audit.ts";
import type { Database } from "../ports/database.ts";
import type { Fencer } from "../ports/fencer.ts";
import type { Journal } from "../ports/journal.ts";
import type { DirectHeartbeats, Peers } from "../ports/peers.ts";
import type { OpenPortProbe } from "../ports/port-probe.ts";
import type { Prober } from "../ports/prober.ts";
import type { ResolveName } from "../ports/resolver.ts";
import type { Gate } from "../ports/router.ts";
import type { Secrets } from "../ports/secrets.ts";
import type { Ports } from "../runtime/runtime.ts";
import type { Planes } from "./planes.ts";

export interface AgentParts
  extends Ports,
    ArchiveParts,
    AlertParts,
    ClockParts,
    OutcomeParts,
    ReadOnlyParts,
    SingletonParts {
  /** The members in this region. */
  readonly members: ReadonlyMap<MemberName, MemberParts>;
  /** The data planes of this region, which all receive each table. */
  readonly planes: Planes;
  readonly peers: Peers;
  /** If omitted, the leases of this agent have no short deadline. */
  readonly directHeartbeats?: DirectHeartbeats;
  readonly prober: Prober;
  /** If omitted, resolvers are not watched. */
  readonly resolveName?: ResolveName;
  /** If this is absent, the members' ports are not probed. */
  readonly openPortProbe?: OpenPortProbe;
  /** Returns the state of the links between regions. Omitted if they are not measured. */
  readonly links?: () => readonly LinkView[];
  /** Whether this host misses single beacons, as opposed to all of them for a while. */
  readonly hasScatteredLoss?: () => boolean;
  /** When single beacons of a host were lost lately. */
  readonly recentDropsFrom?: (host: string) => readonly number[];
  /** Host -> the shortest recent round trip to it, in milliseconds. */
  readonly distances?: () => ReadonlyMap<string, number>;
  /** Returns the access section of the status. If omitted, the status has none. */
  readonly accessStatus?: () => AccessStatus;
  /** Returns the users and their permissions. If omitted, this agent knows no users. */
  readonly people?: () => UsersRecord;
  /** The records in the audit log. If omitted, old records stay in the control store. */
  readonly kept?: KeptRecords;
  /** Measures how long the agent runs or waits for a CPU. If omitted, every delay counts as a stall. */
  readonly watchCpuDemand?: () => () => SpanMs;
  /** Receives spans for a collector. If omitted, spans are not exported. */
  readonly spans?: (span: Span) => void;
  /** Returns the number of log records that have not reached a collector. */
  readonly droppedLogs?: () => number;
  /** Returns the topology that this region runs, and whether the others run it too. Omitted if unknown. */
  readonly inForce?: () => ActiveTopologyView;
  /** It outlives the agent of one topology. Omitted if the topology cannot change. */
  readonly rollout?: Pick<Rollout, "view" | "change">;
  /**
   * Returns, for each edge of this host, the changed topology fields that need a restart. Omitted if unknown.
   */
  readonly awaiting?: () => Promise<Readonly<Record<EdgeName, readonly string[]>>>;
  /** If omitted, this agent neither stores nor runs plans. */
  readonly plans?: PlanParts;
  readonly journal: Journal;
  readonly secrets: Secrets;
  readonly digest: (text: string) => string;
  readonly sign: (table: RoutingTable) => SignedTable;
  /** Whether the signature is from an accepted key. */
  readonly isSigned: (signed: SignedTable) => boolean;
  /** The certificates of this agent and the other processes on its host. Omitted if there are none. */
  readonly certificates?: Certificates;
  /** If omitted, the host is not checked. */
  readonly checkHost?: CheckHost;
}

export type PlanParts = RecordParts & Pick<EffectParts, "commands" | "note"> & Pick<PlansOptions, "keep">;

export interface Certificates {
  /** Returns an empty list if this host does not use TLS. */
  views(): readonly CertificateView[];
  /** Returns the revocation lists that have an expiry date. */
  revocationLists(): readonly RevocationListView[];
  /** Returns one message for each process that does not yet trust or present the newest certificates. */
  lag(): readonly string[];
}

export interface MemberParts {
  readonly database: Database;
  readonly fencer: Fencer;
  /** Null if the member has no gate. */
  readonly gate: Gate | null;
}
