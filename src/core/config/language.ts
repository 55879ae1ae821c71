/** The language of `holdfast.yaml`: its kinds and their fields, each with its meaning and default. */

import {
  byDefault,
  choice,
  duration,
  list,
  map,
  object,
  optional,
  required,
  type ValueOf,
  variant,
} from "./decoding/shape.ts";
import { sharedFields } from "./fields/active-active.ts";
import { archiveKind } from "./fields/archive.ts";
import { dnsZoneKind } from "./fields/dns-zone.ts";
import { networkList, servingFields } from "./fields/edge.ts";
import { externalStoreKind } from "./fields/external-store.ts";
import { followPrimaryFields } from "./fields/follow-primary.ts";
import { hostField, hostsField } from "./fields/hosts.ts";
import { notificationKind } from "./fields/notification.ts";
import { postgresFields } from "./fields/postgres.ts";
import { readOnlyFallbackField } from "./fields/read-only.ts";
import { serviceKind } from "./fields/service.ts";
import { telemetryFields } from "./fields/telemetry.ts";
import { guardrailKind } from "./plans/guardrail-kind.ts";
import { dataChecks, planKind } from "./plans/kind.ts";

export const apiVersion = "holdfast/v1";

const name = { kind: "name" } as const;
const region = { kind: "reference", to: "Region" } as const;
const dataStore = { kind: "reference", to: "DataStore" } as const;
const jurisdiction = { kind: "reference", to: "Jurisdiction" } as const;
const flag = { kind: "boolean" } as const;
const address = (example: string) => ({ kind: "address", example }) as const;
const path = (example: string) => ({ kind: "path", example }) as const;
const origin = (example: string) => ({ kind: "origin", example }) as const;
const integer = (min: number, max: number, example: number) =>
  ({ kind: "integer", min, max, example }) as const;
const amount = (max: number, example: number) => ({ kind: "number", min: 0, max, example }) as const;
const topology = object({
  mode: byDefault(
    choice("observe", "advise", "approve", "auto"),
    "auto",
    "Whether another member may take over without an operator. `auto`: yes. `approve`: after `holdfast approve`. `advise` and `observe`: no, the agents only report which member could; `observe` also creates no first primary.",
  ),
  handOverAtShutdown: optional(
    flag,
    "Whether a host that shuts down cleanly first switches its primaries over, without an approval. Absent: only in mode `auto`. Pods always do.",
  ),
  internalNetworks: optional(
    networkList,
    "Networks from which [services call each other](../guide/service-calls.md). Only their connections reach internal services, and carry the context of a call. A trusted proxy never counts as internal.",
  ),
  backupSchedule: optional(
    choice("daily", "adaptive"),
    "When archives without `backupEvery` take base backups. `adaptive`: weekly, and sooner when there is much WAL to replay. Absent: `daily`.",
  ),
  leaseProfile: byDefault(
    choice("fitted", "fast", "balanced", "cautious"),
    "fitted",
    "How long a lease, the right to write, lasts: `fitted` up to 5 s, and a failover that loses no write begins after a silence of 1.3 s, or longer after recent stalls, `fast` 1.5 s (one continent, tuned store), `balanced` 5 s, `cautious` 15 s (noisy links). A longer lease means fewer needless failovers and a longer outage.",
  ),
  store: byDefault(
    variant({
      embedded: object({
        path: byDefault(path("state/store.db"), "store.db", "SQLite file. All regions run on one machine."),
      }),
      etcd: object({
        endpoints: required(
          list(origin("http://10.1.0.5:2379"), 1),
          "Client URLs of an etcd cluster with members in three or more sites, or in three zones of the only voting region.",
        ),
      }),
    }),
    "{ embedded: {} }",
    "The control store, which all regions share.",
  ),
  ...telemetryFields,
  failback: byDefault(
    object({
      mode: byDefault(
        choice("manual", "auto"),
        "manual",
        "`auto`: Holdfast moves the primary back on its own, after a failover and in mode `auto` only. `manual`: an operator runs `holdfast failback`.",
      ),
      stableFor: byDefault(
        duration("10m", 0),
        "10m",
        "An automatic failback waits until nothing has been degraded for this long: no agent silent, no standby missing, no degradation level set, no service down in that region.",
      ),
      perDayMax: byDefault(
        integer(0, 100, 1),
        "1",
        "Maximum number of automatic failbacks of a data store in 24 hours.",
      ),
    }),
    "{}",
    "How the primary returns to its region after a failover.",
  ),
  storageFailover: optional(
    object({
      onStall: byDefault(
        flag,
        "true",
        "Whether a primary with stalled storage is replaced, and commits stop waiting for a standby with stalled storage.",
      ),
      stalledAfter: byDefault(
        duration("5s", 2000, 3_600_000),
        "5s",
        "Storage is stalled when a sync, and on a primary also a test commit, has not completed for this long. Set it above the longest freeze for a snapshot.",
      ),
      onSlow: byDefault(
        flag,
        "true",
        "Whether Holdfast also acts on slow storage, packet loss and flapping links. Every automatic switchover except a failback needs it; heavy loss and flapping cause a failover.",
      ),
      slowAbove: byDefault(
        duration("250ms", 1, 60_000),
        "250ms",
        "Storage is slow when its average sync takes longer than this, and neither its throughput nor a lack of CPU time explains that.",
      ),
      slowFor: byDefault(
        duration("1m", 5000, 86_400_000),
        "1m",
        "How long storage must be slow before Holdfast acts. Storage counts as slow for up to as long after it has recovered.",
      ),
      slowFactor: byDefault(
        integer(2, 1000, 10),
        "10",
        "Holdfast acts on slow storage only if that of the other member is this many times faster.",
      ),
      holdDown: byDefault(
        duration("10m", 0, 86_400_000),
        "10m",
        "Minimum time before a failover from stalled storage, or a switchover for storage, the network or the RPO, after another such move.",
      ),
      perDayMax: byDefault(
        integer(0, 100, 3),
        "3",
        "Maximum number of those moves of a data store in 24 hours.",
      ),
    }),
    "When stalled or slow storage moves a primary. Absent: the defaults of its fields apply.",
  ),
  rehearse: optional(
    object({
      hour: byDefault(integer(0, 23, 3), "3", "Quiet hour of the day, UTC, in which the drill may begin."),
      every: byDefault(
        duration("30d", 86_400_000),
        "30d",
        "The drill begins when no primary has moved for this long, for whatever reason.",
      ),
    }),
    "Holdfast moves every primary to another region and back by itself, and records the result as a drill. It does so in mode `auto` only, while the installation is healthy, no guardrail forbids it, and the loss of any one region would stop nothing. `{}` for the defaults. Absent: never.",
  ),
});

const regionKind = object({
  jurisdiction: required(name, "Jurisdiction in which its data legally is, such as `eu`."),
  role: byDefault(
    choice("active", "standby", "witness"),
    "active",
    "`active` serves, `standby` serves when asked to, `witness` only watches and votes.",
  ),
  failureDomains: byDefault(
    map(name, name),
    "{}",
    "Kind and name of each failure domain, such as `power: grid-north`. Regions with the same pair fail together.",
  ),
  capacity: byDefault(
    object({
      requestsPerSecond: byDefault(
        amount(1e9, 2000),
        "0",
        "Requests per second that the region can serve; 0: not declared.",
      ),
    }),
    "{}",
    "Capacity of the region.",
  ),
  standby: optional(
    object({
      mode: required(
        choice("hot", "warm", "pilot-light", "archive"),
        "`hot`: data and services run. `warm`: services are scaled down. `pilot-light`: only the data is there. `archive`: nothing runs, and the data comes from the archive.",
      ),
      plan: optional(name, "Plan that scales or starts its services. Every mode but `hot` needs one."),
      within: optional(duration("15m"), "How soon the region has to serve after a loss elsewhere."),
    }),
    "Recovery mode and objective of a region with the role `standby`. `holdfast readiness` estimates its recovery time, and checks that it was tested. Absent: nothing is promised.",
  ),
  pricePerMonth: optional(
    amount(1e9, 800),
    "What the region costs, in any currency. `holdfast readiness --assumptions` compares it with the recovery time that the region saves.",
  ),
  agent: optional(
    address("10.1.0.5:7400"),
    "Where its agent listens: API, metrics, peers. A region without an agent can serve, but has no vote and no member of a data store.",
  ),
  hosts: hostsField,
  votes: optional(
    flag,
    "`false`: its agents have no vote, and its loss stops nothing. For the remote one of [exactly two regions](../guide/choose-a-layout.md#two-regions).",
  ),
});

const dataStoreKind = object({
  engine: byDefault(choice("postgresql"), "postgresql", "Database engine."),
  replication: byDefault(
    variant({
      synchronous: object({
        acknowledgements: byDefault(
          integer(1, 16, 1),
          "1",
          "Standbys that must flush a commit before it is acknowledged.",
        ),
        strict: byDefault(
          flag,
          "false",
          "What happens when fewer standbys are left, or with `survive: zone` no other region is within `rpo`. `true`: writes wait. `false`: writes continue with less redundancy, which Holdfast records and reports.",
        ),
        survive: optional(
          choice("zone", "region"),
          "The loss that every commit survives. `region`: commits wait for standbys in other regions. `zone`: they wait for other zones of the primary's region, and other regions replicate asynchronously within `rpo`. Absent: `region`.",
        ),
        rpo: optional(
          duration("5s"),
          "With `survive: zone`: the most that an automatic failover to another region may lose.",
        ),
      }),
      asynchronous: object({
        rpo: required(duration("5s"), "The most that an automatic failover may lose."),
        strict: optional(
          flag,
          "What happens when every standby in another region is lost or lags. `false`: writes continue with an alert, and a failover to those standbys needs an operator. `true`: writes wait, and reads continue. Absent: `true`, with a warning.",
        ),
      }),
    }),
    "{ synchronous: {} }",
    "`synchronous`: a failover loses no acknowledged write. `asynchronous`: it loses at most the writes of the last `rpo`.",
  ),
  sovereignty: byDefault(
    object({
      jurisdictions: byDefault(list(jurisdiction), "[]", "Jurisdictions that may hold its rows; empty: any."),
    }),
    "{}",
    "Hard limit on where its rows may be.",
  ),
  seeding: byDefault(
    object({
      megabytesPerSecondMax: byDefault(
        amount(1000, 20),
        "0",
        "Maximum megabytes per second that a new, rebuilt or rewound standby reads from the primary, 0.04 to 1000; 0: no limit. Set a limit if regions share a narrow link: a transfer that fills the link costs the primary its lease.",
      ),
    }),
    "{}",
    "How a new standby copies the data.",
  ),
  sessionContinuity: optional(
    flag,
    "Whether busy SQL sessions continue after a failover of synchronous data: edges resolve commits in flight and replay open transactions. An autocommit write from another host then takes one more round trip to the primary. `false`: only idle sessions continue. Absent: `false`.",
  ),
  replayAfterLocks: optional(
    flag,
    "Whether session continuity also replays a transaction that has locked a table or an existing row, as `UPDATE` does. Risk: another session can take the lock in between, so an application that uses it as a mutex can lose updates. Absent: `false`, and such a transaction fails with SQLSTATE 40001.",
  ),
  restartAfterUpdate: optional(
    flag,
    "Whether agents in mode `auto` restart members, standbys first, after a package update has replaced PostgreSQL or one of its libraries. `false`: they only raise an alert. Absent: `true`.",
  ),
  prewarm: optional(
    flag,
    "Whether standbys keep the pages that the primary uses in their hosts' memory, so that a new primary serves at full speed at once. They read at most 32 MB a second, into at most half of the memory. Absent: `true`.",
  ),
  readLagMax: optional(
    duration("15s", 2000),
    "Maximum replication lag of a standby that serves reads (`tcpReads` of an Edge). If a standby lags more, clients read from the next one, or from the primary. Absent: 15 seconds.",
  ),
  readOnlyFallback: readOnlyFallbackField,
  backups: optional(
    object({
      region: required(
        region,
        "Region that takes, keeps and tests the backups. This happens on the host of its member, since PostgreSQL admits no backup from another host.",
      ),
      host: hostField,
      folder: required(
        path("backups"),
        "Directory on that host, preferably on a separate disk. Each data store has a subdirectory with its name.",
      ),
      maxAge: byDefault(
        duration("26h"),
        "26h",
        "Readiness turns red when the newest backup is older than this.",
      ),
      testMaxAge: byDefault(
        duration("8d"),
        "8d",
        "Readiness turns red when the last successful restore test is longer ago than this.",
      ),
    }),
    "Base backups that must exist; `holdfast backup` makes them. A standby is not a backup: it also replays a DROP TABLE.",
  ),
  archive: optional(
    archiveKind,
    "Continuous archive of WAL and base backups, seconds behind the primary. Absent: no archive.",
  ),
  walCopy: optional(
    object({
      region: required(region, "Region of a host without a member of this data store, such as a witness."),
      host: hostField,
      folder: required(
        path("wal"),
        "Directory on the host of its agent, with space for the WAL that a lost member misses. Each data store has a subdirectory with its name.",
      ),
    }),
    "Keeps the newest WAL in one more region. With two members, commits then still wait for a second copy of the WAL while one member is down. Absent: none.",
  ),
  checks: dataChecks,
  ...followPrimaryFields,
  ...sharedFields,
  ...postgresFields,
  members: required(
    list(
      object({
        name: required(name, "Unique within the topology."),
        region: required(region, "Region in which the member runs; not a witness."),
        host: hostField,
        address: required(
          address("10.1.0.6:5432"),
          "Where PostgreSQL itself listens, for the other members and its own agent.",
        ),
        gate: required(address("10.1.0.6:6432"), "Where clients connect: the gate beside the member."),
        dataDir: required(path("data/pg-west"), "Data directory of PostgreSQL."),
        promotable: byDefault(
          flag,
          "true",
          "Whether the member may become primary. Commits wait for a non-promotable member only while no other standby streams.",
        ),
        standbyOf: optional(
          name,
          "With `writes: everywhere`: makes this member a synchronous standby of the named member, which it replaces after a failure. Absent: this member is the primary of its own region.",
        ),
      }),
      1,
    ),
    "Members that hold the data, in order of preference. The first one becomes the first primary.",
  ),
});

const edge = object({
  region: required(region, "Region in which the edge runs."),
  host: hostField,
  http: optional(
    address("10.1.0.8:8080"),
    "Where HTTP requests arrive. Absent: the edge serves SQL clients or HTTPS only.",
  ),
  admin: required(
    address("10.1.0.8:7480"),
    "Where the agent of its region delivers routing tables and reads the state of the edge.",
  ),
  tcp: byDefault(
    map(dataStore, address("10.1.0.8:5432")),
    "{}",
    "A TCP listener for each data store. It connects clients to the gate of the current primary.",
  ),
  stateDir: required(path("state/edge-west"), "Directory in which the edge keeps its last routing tables."),
  ...servingFields,
});

const router = object({
  region: required(region, "Region in which the router runs, on the machine of an agent."),
  host: hostField,
  plane: required(
    variant({
      haproxy: object({
        http: required(address("10.1.0.8:8081"), "Where HTTP requests arrive."),
        stateDir: required(
          path("state/haproxy-west"),
          "Directory that HAProxy shares with its agent: generated configuration, runtime socket, map, states, last routing table.",
        ),
      }),
    }),
    "Kind of data plane. `holdfast traffic routers` lists the parts of a routing table that HAProxy cannot carry out.",
  ),
});

export interface Kind {
  readonly doc: string;
  readonly spec: ReturnType<typeof object>;
}

export const kinds = {
  Topology: {
    doc: "Settings of the whole topology; exactly one per file.",
    spec: topology,
  },
  Region: {
    doc: "A site that serves, votes, or both. Their order in the file is the order of the failover plan.",
    spec: regionKind,
  },
  DataStore: { doc: "A replicated database and its members.", spec: dataStoreKind },
  ExternalDataStore: {
    doc: "A replicated database that Holdfast does not run. Your commands fence and promote it.",
    spec: externalStoreKind,
  },
  Service: { doc: "An HTTP service, and its objectives.", spec: serviceKind },
  Edge: {
    doc: "Holdfast's own data plane: it forwards each request to an allowed, healthy region.",
    spec: edge,
  },
  Router: {
    doc: "A third-party data plane, such as HAProxy. The agent of its region gives it the same routing tables as Holdfast's edges.",
    spec: router,
  },
  DnsZone: {
    doc: "A domain that is delegated to Holdfast's edges. Its records point to healthy regions.",
    spec: dnsZoneKind,
  },
  Notification: {
    doc: "A receiver of alerts: by chat, mail, pager, or another program.",
    spec: notificationKind,
  },
  Plan: {
    doc: "A runbook: the manual and automatic steps to take in an outage. `holdfast plan` prints it.",
    spec: planKind,
  },
  Guardrail: {
    doc: "A rule that planned changes must pass, besides the role of the user who requests them.",
    spec: guardrailKind,
  },
} as const satisfies Readonly<Record<string, Kind>>;

export type KindName = keyof typeof kinds;
export const kindNames = Object.keys(kinds) as readonly KindName[];

export const metadata = object({ name: required(name, "Unique among objects of its kind.") });

/** The decoded `spec` of each kind. */
export type SpecOf<K extends KindName> = ValueOf<(typeof kinds)[K]["spec"]>;

/** The whole document of a kind, as one shape. */
export function documentShape(kind: KindName) {
  return object({
    apiVersion: required(choice(apiVersion), "Version of the configuration format."),
    kind: required(choice(kind), kinds[kind].doc),
    metadata: required(metadata, "Identifies the object."),
    spec: required(kinds[kind].spec, "Its fields."),
  });
}
