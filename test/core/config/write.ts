/** Writes a topology as `holdfast.yaml` text, independently of the compiler, for round-trip tests. */

import { Scalar, stringify } from "yaml";
import { formatAddress } from "../../../src/core/config/decoding/units.ts";
import { postgresFields } from "../../../src/core/config/fields/postgres.ts";
import { apiVersion, type KindName } from "../../../src/core/config/language.ts";
import type { PostgresConfig } from "../../../src/core/model/database/postgres.ts";
import type { Notifier } from "../../../src/core/model/notification.ts";
import { formatDuration } from "../../../src/core/model/primitives/describe.ts";
import type {
  DataStore,
  DnsZone,
  Edge,
  EdgeCertificates,
  EdgeServerSettings,
  Region,
  Service,
  ThirdPartyRouter,
  Topology,
} from "../../../src/core/model/topology.ts";
import type { Levels, TrafficClass } from "../../../src/core/model/traffic/degradation.ts";
import type { TrafficRules } from "../../../src/core/model/traffic/traffic.ts";

/** `comment` becomes the first lines of the file. */
export function writeTopology(topology: Omit<Topology, "digest">, comment = ""): string {
  const documents = [
    document("Topology", topology.name, {
      mode: topology.mode,
      leaseProfile: topology.profile.name,
      store:
        topology.store.kind === "etcd"
          ? { etcd: { endpoints: topology.store.endpoints } }
          : { embedded: { path: topology.store.path } },
      ...(topology.tracing && { tracing: topology.tracing }),
      ...(topology.logs && { logs: topology.logs }),
      ...(topology.metrics && {
        metrics: {
          collector: topology.metrics.collector,
          every: formatDuration(topology.metrics.everyMs),
        },
      }),
      failback: {
        mode: topology.failback.mode,
        stableFor: formatDuration(topology.failback.stableForMs),
        perDayMax: topology.failback.perDayMax,
      },
    }),
    ...topology.regions.map(region),
    ...topology.dataStores.map(dataStore),
    ...topology.services.map(service),
    ...topology.edges.map(edge),
    ...(topology.routers ?? []).map(router),
    ...(topology.dnsZones ?? []).map((zone) => document("DnsZone", zone.name, writeDnsZone(zone))),
    ...(topology.notifiers ?? []).map((one) => document("Notification", one.name, writeNotifier(one))),
  ];
  const head = comment === "" ? "" : `${comment.trimEnd().replace(/^/gm, "# ").replace(/ +$/gm, "")}\n`;
  return head + documents.join("---\n");
}

function document(kind: KindName, name: string, spec: object): string {
  // Long values are not folded, so that they stay on the line of their problem.
  return stringify(
    { apiVersion, kind, metadata: { name }, spec },
    { lineWidth: 0, aliasDuplicateObjects: false },
  );
}

/** `yaml` writes blank lines as a block without an indentation indicator, which loses their spaces. */
function writtenBody(text: string): string | Scalar {
  if (/\S/.test(text)) return text;
  return Object.assign(new Scalar(text), { type: Scalar.QUOTE_DOUBLE });
}

function region({
  name,
  jurisdiction,
  role,
  failureDomains,
  capacityRps,
  pricePerMonth,
  agent,
}: Region): string {
  return document("Region", name, {
    jurisdiction,
    role,
    failureDomains,
    capacity: { requestsPerSecond: capacityRps },
    ...(pricePerMonth !== undefined && { pricePerMonth }),
    ...(agent && { agent: formatAddress(agent) }),
  });
}

function dataStore(store: DataStore): string {
  const { engine, acknowledgements, strict } = store;
  return document("DataStore", store.name, {
    engine,
    replication:
      store.replication === "synchronous"
        ? { synchronous: { acknowledgements, strict } }
        : { asynchronous: { rpo: formatDuration(store.rpoMs), strict: store.strict } },
    sovereignty: { jurisdictions: store.jurisdictions },
    ...(store.seedMegabytesPerSecondMax !== undefined && {
      seeding: { megabytesPerSecondMax: store.seedMegabytesPerSecondMax },
    }),
    sessionContinuity: store.sessionContinuity ?? true,
    ...(store.replayAfterLocks && { replayAfterLocks: true }),
    ...(store.readOnlyFallback && {
      readOnlyFallback: { maxAge: formatDuration(store.readOnlyFallback.maxAgeMs) },
    }),
    ...(store.readLagMaxMs !== undefined && { readLagMax: formatDuration(store.readLagMaxMs) }),
    ...(store.backups && {
      backups: {
        region: store.backups.region,
        folder: store.backups.folder,
        maxAge: formatDuration(store.backups.maxAgeMs),
        testMaxAge: formatDuration(store.backups.testMaxAgeMs),
      },
    }),
    ...writePostgres(store),
    members: store.members.map((member) => ({
      name: member.name,
      region: member.region,
      address: formatAddress(member.address),
      gate: formatAddress(member.gate),
      dataDir: member.dataDir,
      promotable: member.promotable,
    })),
  });
}

function service({ name, tier, objectives, rules, ...rest }: Service): string {
  const { requests, fields } = writeTraffic(rest.traffic);
  return document("Service", name, {
    tier,
    objectives: {
      availability: objectives.availability,
      rto: formatDuration(objectives.rtoMs),
      rpo: formatDuration(objectives.rpoMs),
    },
    dataStores: rest.dataStores,
    sovereignty: { regions: rest.allow, ...(requests && { requests }) },
    demand: { requestsPerSecond: rest.demandRps },
    endpoints: rest.endpoints,
    journeys: rest.journeys.map(({ everyMs, timeoutMs, ...journey }) => ({
      name: journey.name,
      every: formatDuration(everyMs),
      timeout: formatDuration(timeoutMs),
      steps: journey.steps.map(({ body, ...step }) =>
        body === null ? step : { ...step, body: writtenBody(body) },
      ),
    })),
    ...(rest.dependencies && {
      dependsOn: rest.dependencies.map(({ name, url, everyMs, timeoutMs }) => {
        const [origin = "", path = "/"] = url.split(/(?<=^[a-z]+:\/\/[^/]+)(?=\/)/);
        return {
          name,
          url: origin,
          path,
          every: formatDuration(everyMs),
          timeout: formatDuration(timeoutMs),
        };
      }),
    }),
    rules: {
      ...(!rules.adaptive?.includes("holdMax") && { holdMax: formatDuration(rules.holdMaxMs) }),
      ...(!rules.adaptive?.includes("holdMaxCount") && { holdMaxCount: rules.holdMaxCount }),
      tryTimeout: formatDuration(rules.tryTimeoutMs),
      ...(rules.answerTimeoutMs !== undefined && { answerTimeout: formatDuration(rules.answerTimeoutMs) }),
      retryBudget: rules.retryBudget,
      staleMax: formatDuration(rules.staleMaxMs),
      ttl: formatDuration(rules.ttlMs),
    },
    ...fields,
    ...(rest.classes === undefined ? {} : { classes: rest.classes.map(writtenClass) }),
    ...(rest.levels === undefined ? {} : { levels: writtenLevels(rest.levels) }),
  });
}

function edge({ name, region, http, admin, tcp, stateDir, ...serving }: Edge): string {
  return document("Edge", name, {
    region,
    ...(http && { http: formatAddress(http) }),
    admin: formatAddress(admin),
    tcp: Object.fromEntries(Object.entries(tcp).map(([store, address]) => [store, formatAddress(address)])),
    stateDir,
    ...writeServing(serving),
  });
}

function router({ name, region, kind, http, stateDir }: ThirdPartyRouter): string {
  return document("Router", name, { region, plane: { [kind]: { http: formatAddress(http), stateDir } } });
}

function writeDnsZone({ name: _name, failingTtlMs, secondaries, updates, ...rest }: DnsZone): object {
  return {
    ...rest,
    failingTtl: formatDuration(failingTtlMs),
    ...(secondaries && {
      secondaries: secondaries.map((each) => ({ ...each, address: formatAddress(each.address) })),
    }),
    ...(updates && { updates: updates.map((each) => ({ ...each, address: formatAddress(each.address) })) }),
  };
}

function writeEdgeDns({ listen, also, ...rest }: NonNullable<Edge["dns"]>): object {
  return { listen: formatAddress(listen), ...(also && { also: also.map(formatAddress) }), ...rest };
}

/** The fields as a file would have them. */
function writeTraffic(rules: TrafficRules | undefined): {
  readonly requests: object | undefined;
  readonly fields: object;
} {
  if (!rules) return { requests: undefined, fields: {} };
  const { sovereignty, balance, affinity, slowStartMs, outliers, checks, bulkhead, deadlineMs, hedge } =
    rules;
  return {
    requests: sovereignty && {
      limits: sovereignty.limits.map(({ when, regions }) => ({ when: unkind(when), regions })),
      others: sovereignty.others,
    },
    fields: {
      ...(balance && { balance }),
      ...(affinity && { affinity: unkind(affinity) }),
      ...(slowStartMs !== undefined && { slowStart: formatDuration(slowStartMs) }),
      ...(outliers && {
        outliers: {
          failures: outliers.failures,
          count: outliers.count,
          ejection: formatDuration(outliers.ejectionMs),
          ejectionMax: formatDuration(outliers.ejectionMaxMs),
          shareMax: outliers.shareMax,
        },
      }),
      ...(checks && {
        checks: {
          path: checks.path,
          every: formatDuration(checks.everyMs),
          jitter: checks.jitter,
          timeout: formatDuration(checks.timeoutMs),
          healthyAfter: checks.healthyAfter,
          unhealthyAfter: checks.unhealthyAfter,
        },
      }),
      ...(bulkhead && { bulkhead }),
      ...(deadlineMs !== undefined && { deadline: formatDuration(deadlineMs) }),
      ...(hedge && { hedge }),
    },
  };
}

/** `{ kind: "header", name }` -> `{ header: { name } }`. */
function unkind({ kind, ...rest }: { readonly kind: string }): object {
  return { [kind]: rest };
}

function writeNotifier({ urgency, to: { kind, ...fields } }: Notifier): object {
  return { urgency, to: { [kind]: fields } };
}

function writtenClass({ name, priority, ...rest }: TrafficClass): object {
  const { methods = [], paths = [], header, latencyTargetMs, divertTo = [] } = rest;
  const value = header === undefined || header.value === null ? {} : { value: header.value };
  return {
    name,
    match: { methods, paths, ...(header === undefined ? {} : { header: { name: header.name, ...value } }) },
    priority,
    ...(latencyTargetMs === undefined ? {} : { latencyTarget: formatDuration(latencyTargetMs) }),
    divertTo,
  };
}

function writtenLevels({ automatic, flags, page, steps }: Levels): object {
  return { automatic, flags, ...(page === null ? {} : { page }), steps };
}

/** The fields as a file would have them; other fields of a data store are left out. */
function writePostgres(wishes: PostgresConfig): object {
  const words = Object.keys(postgresFields) as (keyof PostgresConfig)[];
  return Object.fromEntries(words.flatMap((word) => (wishes[word] ? [[word, wishes[word]]] : [])));
}

function writeServing({ tls, tcpTls, tcpReads, dns, ...rest }: EdgeServerSettings): object {
  return {
    ...rest,
    ...(tcpReads && {
      tcpReads: Object.fromEntries(
        Object.entries(tcpReads).map(([store, address]) => [store, formatAddress(address)]),
      ),
    }),
    ...(tls && { tls: { ...written(tls), listen: formatAddress(tls.listen) } }),
    ...(tcpTls && { tcpTls: written(tcpTls) }),
    ...(dns && { dns: writeEdgeDns(dns) }),
  };
}

function written<T extends EdgeCertificates>({ certificates, ...rest }: T): object {
  return { ...(certificates.length > 0 && { certificates }), ...rest };
}
