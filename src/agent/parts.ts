/** The ports of an agent to the outside world. The caller that starts the agent provides their implementations. */

import type { UsersRecord } from "../core/model/access/users.ts";
import type { EdgeName, MemberName } from "../core/model/id.ts";
import type { ActiveTopologyView } from "../core/model/rollout.ts";
import type { RoutingTable, SignedTable } from "../core/model/routing.ts";
import type { CertificateView, LinkView, RevocationListView } from "../core/model/status.ts";
import type { AlertParts } from "../features/alerts/controller.ts";
import type { ArchiveParts } from "../features/archive/controller.ts";
import type { AccessStatus } from "../features/auth/handlers.ts";
import type { CheckHost } from "../features/host-checks/controller.ts";
import type { OutcomeParts } from "../features/outcomes/controller.ts";
import type { PlansOptions } from "../features/plans/catalog.ts";
import type { EffectParts } from "../features/plans/effects.ts";
import type { RecordParts } from "../features/plans/record.ts";
import type { SingletonParts } from "../features/singletons/singletons.ts";
import type { Span } from "../host/telemetry/span-exporter.ts";
import type { Database } from "../ports/database.ts";
import type { Fencer } from "../ports/fencer.ts";
import type { Journal } from "../ports/journal.ts";
import type { Peers } from "../ports/peers.ts";
import type { OpenPortProbe } from "../ports/port-probe.ts";
import type { Prober } from "../ports/prober.ts";
import type { Gate } from "../ports/router.ts";
import type { Secrets } from "../ports/secrets.ts";
import type { Ports } from "../runtime/runtime.ts";
import type { Planes } from "./planes.ts";

export interface AgentParts extends Ports, ArchiveParts, AlertParts, OutcomeParts, SingletonParts {
  /** The members in this region. */
  readonly members: ReadonlyMap<MemberName, MemberParts>;
  /** The data planes of this region, which all receive each table. */
  readonly planes: Planes;
  readonly peers: Peers;
  readonly prober: Prober;
  /** If this is absent, the members' ports are not probed. */
  readonly openPortProbe?: OpenPortProbe;
  /** State of the links between regions. Absent: not measured. */
  readonly links?: () => readonly LinkView[];
  /** Host -> the shortest recent round trip to it, in milliseconds. */
  readonly distances?: () => ReadonlyMap<string, number>;
  /** What the status tells of people. Absent: nothing. */
  readonly toldOfAccess?: () => AccessStatus;
  /** Who may do what. Absent: this agent knows nobody. */
  readonly people?: () => UsersRecord;
  /** Takes spans for a collector. Absent: nobody wants them. */
  readonly spans?: (span: Span) => void;
  /** Which topology this region runs, and whether others do. Absent: not known. */
  readonly inForce?: () => ActiveTopologyView;
  /** Edge of this host -> changed fields of the topology that it reads at its next start. Absent: not known. */
  readonly awaiting?: () => Promise<Readonly<Record<EdgeName, readonly string[]>>>;
  /** Absent: plans are neither kept nor carried out here. */
  readonly plans?: PlanParts;
  readonly journal: Journal;
  readonly secrets: Secrets;
  readonly digest: (text: string) => string;
  readonly sign: (table: RoutingTable) => SignedTable;
  /** Whether the signature is from an accepted key. */
  readonly isSigned: (signed: SignedTable) => boolean;
  /** Of this agent and what is beside it. Absent: there are none. */
  readonly certificates?: Certificates;
  /** Absent: the host is not checked. */
  readonly checkHost?: CheckHost;
}

export type PlanParts = RecordParts & Pick<EffectParts, "commands" | "note"> & Pick<PlansOptions, "keep">;

export interface Certificates {
  /** Empty: this host speaks plain text. */
  sights(): readonly CertificateView[];
  /** Those that end. */
  revocationLists(): readonly RevocationListView[];
  /** What does not believe or show the newest ones yet: one sentence each. */
  lag(): readonly string[];
}

export interface MemberParts {
  readonly database: Database;
  readonly fencer: Fencer;
  /** Null if the member has no gate. */
  readonly gate: Gate | null;
}
