/** Builds the topology from valid drafts. Their units are already converted; this file maps them to the names of the model. */

import type { StoragePolicy } from "../model/database/storage.ts";
import { leaseProfiles } from "../model/profile.ts";
import type {
  ControlStore,
  DataStore,
  Edge,
  Region,
  Service,
  ThirdPartyRouter,
  Topology,
} from "../model/topology.ts";
import { holdDefaults } from "../model/traffic/rules.ts";
import { absolutePath, timerSpan } from "./decoding/units.ts";
import { classesOf, levelsOf } from "./degradation.ts";
import type { Draft, Drafts } from "./draft.ts";
import { draftHosts } from "./draft.ts";
import { assembleShared, withParts } from "./fields/active-active.ts";
import { assembleArchive } from "./fields/archive.ts";
import { assembleDnsZone } from "./fields/dns-zone.ts";
import { assembleServing } from "./fields/edge.ts";
import { assembleEndpoints } from "./fields/endpoints.ts";
import { assembleExternalStore } from "./fields/external-store.ts";
import { assembleFollowPrimary } from "./fields/follow-primary.ts";
import { assemblePlacement, writtenHost } from "./fields/hosts.ts";
import { assembleNotifier } from "./fields/notification.ts";
import { assemblePostgres } from "./fields/postgres.ts";
import { assembleRoute, withRoutedHost } from "./fields/routes.ts";
import { assembleTraffic } from "./fields/traffic.ts";
import type { KindName, SpecOf } from "./language.ts";
import { assembleGuardrail } from "./plans/guardrail-kind.ts";
import { assemblePlan } from "./plans/kind.ts";
import { digestInput } from "./stored/digest-input.ts";
import { mayServe } from "./validation/may-serve.ts";
import { walCopyName } from "./validation/wal-copy-rules.ts";

/** Requires complete drafts without any problem. */
export function assemble(drafts: Drafts, baseDir: string, digest: (text: string) => string): Topology {
  const [topology] = drafts.Topology as readonly [Draft<"Topology">];
  const {
    mode,
    handOverAtShutdown,
    internalNetworks,
    backupSchedule,
    leaseProfile,
    store,
    failback,
    storageFailover,
    rehearse,
    tracing,
    metrics,
    logs,
  } = whole(topology);
  const dataStores = drafts.DataStore.flatMap((draft) =>
    dataStore(draft, drafts.Region, baseDir, backupSchedule),
  );
  const edges = drafts.Edge.map((draft) => withParts(edge(draft, baseDir), dataStores));
  const externalStores = drafts.ExternalDataStore.map((draft) =>
    assembleExternalStore(nameOf(draft), whole(draft)),
  );
  const isLed = (name: string) => [...dataStores, ...externalStores].some((store) => store.name === name);
  const omitsContinuity = drafts.DataStore.filter((draft) => whole(draft).sessionContinuity === null)
    .map(nameOf)
    .filter((name) => dataStores.some((store) => store.name === name && store.replication === "synchronous"));
  return {
    name: nameOf(topology),
    digest: digest(digestInput(drafts)),
    mode,
    ...(handOverAtShutdown !== null && { handOverAtShutdown }),
    profile: leaseProfiles[leaseProfile],
    store: controlStore(store, baseDir),
    failback: { mode: failback.mode, stableForMs: failback.stableFor, perDayMax: failback.perDayMax },
    ...(storageFailover && { storageFailover: storagePolicy(storageFailover) }),
    ...(rehearse && { rehearse: { hour: rehearse.hour, everyMs: rehearse.every } }),
    regions: drafts.Region.map(region),
    dataStores,
    ...(omitsContinuity.length > 0 && { omitsContinuity }),
    ...(externalStores.length > 0 && { externalStores }),
    // Writes to an active-active data store may go to any region.
    services: drafts.Service.map((draft) => service(draft, drafts.Region, edges, isLed, baseDir)),
    ...(internalNetworks && { internalNetworks }),
    edges,
    routers: drafts.Router.map((draft) => router(draft, baseDir)),
    ...(tracing && { tracing }),
    ...(metrics && { metrics: { collector: metrics.collector, everyMs: metrics.every } }),
    ...(logs && {
      logs: {
        collector: logs.collector,
        ...(logs.fallback !== null && { fallback: logs.fallback }),
        share: logs.share,
        ...(logs.include !== null && { include: logs.include }),
      },
    }),
    ...(drafts.DnsZone.length > 0 && {
      dnsZones: drafts.DnsZone.map((draft) => assembleDnsZone(nameOf(draft), whole(draft), baseDir)),
    }),
    ...(drafts.Notification.length > 0 && {
      notifiers: drafts.Notification.map((draft) => assembleNotifier(nameOf(draft), whole(draft), baseDir)),
    }),
    ...(drafts.Guardrail.length > 0 && {
      guardrails: drafts.Guardrail.map((draft) => assembleGuardrail(nameOf(draft), whole(draft))),
    }),
    ...(drafts.Plan.length > 0 && {
      plans: drafts.Plan.map((draft) => assemblePlan(nameOf(draft), whole(draft), baseDir)),
    }),
  };
}

function storagePolicy(spec: NonNullable<SpecOf<"Topology">["storageFailover"]>): StoragePolicy {
  const { stalledAfter, slowAbove, slowFor, holdDown, ...same } = spec;
  return {
    ...same,
    stalledAfterMs: stalledAfter,
    slowAboveMs: slowAbove,
    slowForMs: slowFor,
    holdDownMs: holdDown,
  };
}

function controlStore(store: SpecOf<"Topology">["store"], baseDir: string): ControlStore {
  if (store.kind === "etcd") return { kind: "etcd", endpoints: store.endpoints };
  return { kind: "embedded", path: absolutePath(baseDir, store.path) };
}

function region(draft: Draft<"Region">): Region {
  const { jurisdiction, role, failureDomains, capacity, standby, pricePerMonth, hosts, votes } = whole(draft);
  const agent = hosts?.[0]?.agent ?? whole(draft).agent;
  return {
    name: nameOf(draft),
    jurisdiction,
    role,
    failureDomains,
    capacityRps: capacity.requestsPerSecond,
    ...(standby && {
      standby: {
        mode: standby.mode,
        ...(standby.plan !== null && { plan: standby.plan }),
        ...(standby.within !== null && { withinMs: standby.within }),
      },
    }),
    ...(pricePerMonth !== null && { pricePerMonth }),
    ...(agent && { agent }),
    ...(hosts && { hosts }),
    ...(votes === false && { votes }),
  };
}

function dataStore(
  draft: Draft<"DataStore">,
  regions: readonly Draft<"Region">[],
  baseDir: string,
  backupSchedule: SpecOf<"Topology">["backupSchedule"],
): readonly DataStore[] {
  const {
    engine,
    replication,
    sovereignty,
    seeding,
    sessionContinuity,
    replayAfterLocks,
    restartAfterUpdate,
    prewarm,
    readLagMax,
    readOnlyFallback,
    backups,
    archive,
    walCopy,
    checks,
    singletons,
    onRoleChange,
    followingState,
    tcpRoutes,
    members,
    writes,
    tables,
    ...postgres
  } = whole(draft);
  const promise =
    replication.kind === "synchronous"
      ? {
          acknowledgements: replication.acknowledgements,
          strict: replication.strict,
          rpoMs: replication.rpo ?? 0,
          ...(replication.survive === "zone" && { survive: replication.survive }),
        }
      : { acknowledgements: 0, strict: replication.strict ?? true, rpoMs: replication.rpo };
  const store: DataStore = {
    name: nameOf(draft),
    engine,
    replication: replication.kind,
    ...promise,
    jurisdictions: sovereignty.jurisdictions,
    ...(seeding.megabytesPerSecondMax > 0 && { seedMegabytesPerSecondMax: seeding.megabytesPerSecondMax }),
    ...(sessionContinuity !== true && { sessionContinuity: false }),
    ...(replayAfterLocks === true && { replayAfterLocks }),
    ...(prewarm === false && { prewarm }),
    ...(restartAfterUpdate === false && { restartAfterUpdate }),
    ...(readLagMax !== null && { readLagMaxMs: readLagMax }),
    ...(readOnlyFallback && { readOnlyFallback: { maxAgeMs: readOnlyFallback.maxAge } }),
    ...(backups && {
      backups: {
        ...assemblePlacement(backups),
        folder: absolutePath(baseDir, backups.folder),
        maxAgeMs: backups.maxAge,
        testMaxAgeMs: backups.testMaxAge,
      },
    }),
    ...(archive && { archive: assembleArchive(archive, baseDir, backupSchedule === "adaptive") }),
    ...(walCopy && {
      walCopy: {
        name: walCopyName(nameOf(draft)),
        ...assemblePlacement(walCopy),
        host: draftHosts(regions).find(({ name }) => name === writtenHost(walCopy))?.agent?.host ?? "",
        folder: absolutePath(baseDir, walCopy.folder),
      },
    }),
    ...(checks && Object.keys(checks).length > 0 && { checks }),
    ...assembleFollowPrimary({ singletons, onRoleChange, followingState, tcpRoutes }),
    ...assemblePostgres(postgres),
    members: members.map(({ standbyOf, host, ...member }) => ({
      ...member,
      ...assemblePlacement({ region: member.region, host }),
      dataDir: absolutePath(baseDir, member.dataDir),
      ...(standbyOf !== null && { standbyOf }),
    })),
  };
  return assembleShared(store, { writes, tables });
}

function service(
  draft: Draft<"Service">,
  regions: readonly Draft<"Region">[],
  edges: readonly Edge[],
  isLed: (store: string) => boolean,
  baseDir: string,
): Service {
  const spec = whole(draft);
  const { availability, latency, rto, rpo } = spec.objectives;
  const { holdMax, holdMaxCount, retryBudget, tryTimeout, answerTimeout, staleMax, ttl } = spec.rules;
  const adaptive = (["holdMax", "holdMaxCount"] as const).filter((limit) => spec.rules[limit] === null);
  const allow = regions.filter((candidate) =>
    mayServe(candidate, spec.sovereignty.regions, spec.sovereignty.jurisdictions),
  );
  const routes = spec.routes?.map(assembleRoute);
  const traffic = assembleTraffic(spec, spec.sovereignty.requests, (limit) =>
    allow.filter((candidate) => mayServe(candidate, limit.regions, limit.jurisdictions)).map(nameOf),
  );
  return {
    name: nameOf(draft),
    tier: spec.tier,
    objectives: {
      availability,
      rtoMs: rto,
      rpoMs: rpo,
      ...(latency && { latency: { withinMs: latency.within, share: latency.share } }),
    },
    dataStores: spec.dataStores.filter(isLed),
    allow: allow.map(nameOf),
    demandRps: spec.demand.requestsPerSecond,
    ...(routes && { routes }),
    ...(spec.internal && { isInternal: true }),
    ...(spec.calls && {
      calls: spec.calls.map((call) => ({
        service: call.service,
        ...(call.optional && { isOptional: true }),
      })),
    }),
    ...assembleEndpoints(spec, edges),
    journeys: spec.journeys.map(({ name, every, timeout, steps }) => ({
      name,
      everyMs: every,
      timeoutMs: timerSpan(timeout),
      steps: steps.map(({ expectBody, expectHeaders, secretFiles, ...step }) => ({
        ...withRoutedHost(step, routes),
        ...(expectBody && { expectBody }),
        ...(expectHeaders && { expectHeaders }),
        ...(secretFiles && {
          secretFiles: Object.fromEntries(
            Object.entries(secretFiles).map(([name, file]) => [name, absolutePath(baseDir, file)]),
          ),
        }),
      })),
    })),
    ...(spec.dependsOn && {
      dependencies: spec.dependsOn.map(({ name, url, path, every, timeout }) => ({
        name,
        url: url.startsWith("http") ? `${url}${path}` : url,
        everyMs: every,
        timeoutMs: timerSpan(timeout),
      })),
    }),
    ...(spec.resolvers && {
      resolvers: spec.resolvers.map(({ address, region, every }) => ({
        address,
        ...(region !== null && { region }),
        everyMs: every,
      })),
    }),
    rules: {
      holdMaxCount: holdMaxCount ?? holdDefaults.holdMaxCount,
      retryBudget,
      holdMaxMs: timerSpan(holdMax ?? holdDefaults.holdMax),
      ...(0 < adaptive.length && { adaptive }),
      tryTimeoutMs: timerSpan(tryTimeout),
      ...(answerTimeout !== null && { answerTimeoutMs: timerSpan(answerTimeout) }),
      staleMaxMs: staleMax,
      ttlMs: ttl,
    },
    ...(traffic && { traffic }),
    ...classesOf(spec.classes),
    ...levelsOf(spec.levels),
  };
}

function edge(draft: Draft<"Edge">, baseDir: string): Edge {
  const { region, host, http, admin, tcp, stateDir, ...rest } = whole(draft);
  const serving = assembleServing(rest, baseDir);
  return {
    name: nameOf(draft),
    ...assemblePlacement({ region, host }),
    http,
    admin,
    tcp,
    stateDir: absolutePath(baseDir, stateDir),
    ...serving,
  };
}

function router(draft: Draft<"Router">, baseDir: string): ThirdPartyRouter {
  const { plane, ...place } = whole(draft);
  const { kind, http, stateDir } = plane;
  return {
    name: nameOf(draft),
    ...assemblePlacement(place),
    kind,
    http,
    stateDir: absolutePath(baseDir, stateDir),
  };
}

/** Asserts that a `PartiallyDecoded` value has no missing parts. */
function whole<K extends KindName>(draft: Draft<K>): SpecOf<K> {
  return draft.spec as unknown as SpecOf<K>;
}

function nameOf(draft: Draft<KindName>): string {
  return draft.name as string;
}
