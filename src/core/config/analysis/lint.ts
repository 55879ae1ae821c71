/** Computes whether a topology can keep its promises, before anything runs. */

import { writersOf } from "../../model/database/active-active.ts";
import type { ExternalStore } from "../../model/database/external.ts";
import { detectionMs } from "../../model/database/external.ts";
import { bySeverity, type Diagnostic, type Severity } from "../../model/diagnostic.ts";
import { hostOf, hostsIn, hostsOf } from "../../model/hosts.ts";
import { describeSpan } from "../../model/primitives/describe.ts";
import { inspectEveryMs, leaseProfiles, type ProfileName } from "../../model/profile.ts";
import { hasMultiHostRegion, standbyRole } from "../../model/survival.ts";
import {
  type DataStore,
  type Host,
  membersAndWalCopy,
  type Service,
  type Topology,
} from "../../model/topology.ts";
import { hasAgent, hasNonVotingRegion, majorityOf, votingHosts, votingRegions } from "../../model/voters.ts";
import { hostKey, isLocal, parseOrigin } from "../decoding/units.ts";
import { callFindings } from "./calls.ts";
import { dnsFindings } from "./dns-losses.ts";
import { type FindingCode, finding, percent } from "./finding.ts";
import { hostLossFindings } from "./host-losses.ts";
import { lossFindings } from "./losses.ts";
import { type Assumptions, recoveryFrom } from "./recovery.ts";

/** Errors first, then warnings, then numbers to know. */
export function lint(topology: Topology, assumptions: Assumptions): readonly Diagnostic[] {
  return bySeverity([
    ...topology.services.flatMap((service) => objectives(topology, service, assumptions)),
    // In an active-active data store, the other regions are the replicas.
    ...topology.dataStores.filter(({ shared }) => !shared).flatMap((store) => redundancy(topology, store)),
    ...topology.dataStores.flatMap(additions),
    ...topology.dataStores.flatMap((store) => publishing(store, assumptions)),
    ...topology.dataStores.flatMap((store) => hostLossFindings(topology, store, assumptions)),
    ...callFindings(topology),
    ...voters(topology),
    ...storeOutsideVoters(topology),
    ...lossFindings(topology),
    ...dnsFindings(topology),
    ...topology.dataStores.flatMap((store) => stack(topology, store)),
    ...edges(topology),
    ...controlStore(topology, assumptions),
    ...mode(topology),
  ]);
}

/** 30 days, as usual for SLOs. */
const monthMs = 30 * 86_400_000;

function objectives(topology: Topology, service: Service, assumptions: Assumptions): readonly Diagnostic[] {
  const subject = `Service/${service.name}`;
  const external = topology.externalStores?.filter(({ name }) => service.dataStores.includes(name)) ?? [];
  if (external.length > 0)
    return [
      ...external.flatMap((store) => externalObjectives(store, service)),
      ...dataObjectives(topology, service),
    ];
  const stateful = service.dataStores.length > 0;
  const silence = recoveryFrom("silence", topology, assumptions);
  const crash = recoveryFrom("crash", topology, assumptions);
  const statelessMs = service.rules.tryTimeoutMs + assumptions.roundTripMs;
  const worstMs = stateful ? silence.recoverMs : statelessMs;
  const { rtoMs, availability } = service.objectives;
  const numbers = { worstMs, rtoMs, detectMs: stateful ? silence.detectMs : service.rules.tryTimeoutMs };
  const crashMs = stateful ? crash.recoverMs : statelessMs;
  const budgetMs = (1 - availability) * monthMs;
  const found: Diagnostic[] = [];

  const told = stateful
    ? `in the worst case the loss of a region is detected after ${describeSpan(silence.detectMs)} and recovered after ${describeSpan(worstMs)} (a crash of PostgreSQL: ${describeSpan(crashMs)})`
    : `an edge waits ${describeSpan(service.rules.tryTimeoutMs)} for a silent region, then tries another one`;
  if (worstMs > rtoMs) {
    const crashFits = crashMs <= rtoMs ? "; only a crash would be recovered in time" : "";
    found.push(
      finding(
        "recovery-exceeds-rto",
        subject,
        "error",
        `${told}, which exceeds the RTO of ${describeSpan(rtoMs)}${crashFits}`,
        stateful
          ? shorter(topology, rtoMs, assumptions)
          : `set rules.tryTimeout below ${describeSpan(rtoMs)}`,
        { ...numbers, crashMs },
      ),
    );
  } else {
    found.push(
      finding(
        stateful ? "recovery-within-rto" : "recovery-stateless",
        subject,
        "info",
        `${told}; the RTO of ${describeSpan(rtoMs)} leaves a margin of ${describeSpan(rtoMs - worstMs)}`,
        "",
        { ...numbers, crashMs },
      ),
    );
  }
  const holdMaxMs = Math.min(
    service.rules.holdMaxMs,
    service.traffic?.deadlineMs ?? Number.POSITIVE_INFINITY,
  );
  if (stateful && holdMaxMs < worstMs) {
    const knob = holdMaxMs < service.rules.holdMaxMs ? "deadline" : "rules.holdMax";
    found.push(
      finding(
        "hold-too-short",
        subject,
        "warning",
        `edges hold a write for at most ${describeSpan(holdMaxMs)}, but a failover can take ${describeSpan(worstMs)}: some writes would get 503`,
        `set ${knob} to ${Math.ceil(worstMs / 1000)}s if your clients wait that long`,
        { holdMaxMs, worstMs },
      ),
    );
  }
  found.push(
    finding(
      budgetMs < worstMs ? "availability-below-one-failover" : "availability-budget",
      subject,
      budgetMs < worstMs ? "warning" : "info",
      budgetMs < worstMs
        ? `${percent(availability)} allows ${describeSpan(budgetMs)} of downtime per month, but one failover can take ${describeSpan(worstMs)}`
        : `${percent(availability)} allows ${minutes(budgetMs)} minutes of downtime per month, enough for ${Math.floor(budgetMs / worstMs)} failovers in the worst case`,
      budgetMs < worstMs ? "lower the availability objective, or choose a shorter lease profile" : "",
      { availability, budgetMs: Math.round(budgetMs), worstMs },
    ),
  );
  return [...found, ...dataObjectives(topology, service)];
}

function externalObjectives(
  store: ExternalStore,
  { name, objectives: { rtoMs, rpoMs } }: Service,
): readonly Diagnostic[] {
  const subject = `Service/${name}`;
  const detectMs = detectionMs(store);
  const told = `the loss of ${store.name} is detected within ${describeSpan(detectMs)}, and then your fence and promote commands run`;
  const recovery =
    rtoMs < detectMs
      ? finding(
          "recovery-exceeds-rto",
          subject,
          "error",
          `${told}, which exceeds the RTO of ${describeSpan(rtoMs)}`,
          "set a longer RTO, or a shorter downAfter",
          { detectMs, rtoMs },
        )
      : finding(
          "recovery-within-rto",
          subject,
          "info",
          `${told}; the RTO leaves them ${describeSpan(rtoMs - detectMs)}`,
          "",
          { detectMs, rtoMs },
        );
  if (store.rpoMs <= rpoMs) return [recovery];
  const text = `its RPO is ${describeSpan(rpoMs)}, but a failover of ${store.name} may lose ${describeSpan(store.rpoMs)} of writes`;
  return [
    recovery,
    finding("rpo-exceeded", subject, "error", text, "give both the same rpo", {
      rpoMs,
      storeRpoMs: store.rpoMs,
    }),
  ];
}

function shorter(topology: Topology, rtoMs: number, assumptions: Assumptions): string {
  const worst = (name: ProfileName) =>
    recoveryFrom("silence", { ...topology, profile: leaseProfiles[name] }, assumptions).recoverMs;
  const fitting = (["fitted", "fast"] as const).find((name) => worst(name) <= rtoMs);
  if (fitting !== undefined) return `set leaseProfile: ${fitting}, or set a longer RTO`;
  return `set the RTO to ${describeSpan(worst("fast"))} or more, the worst case of the fastest profile`;
}

function dataObjectives(topology: Topology, service: Service): readonly Diagnostic[] {
  const { rpoMs } = service.objectives;
  return service.dataStores.flatMap((name): readonly Diagnostic[] => {
    const store = topology.dataStores.find((candidate) => candidate.name === name);
    if (!store || store.rpoMs <= rpoMs) return [];
    return [
      finding(
        rpoMs === 0 ? "rpo-zero-asynchronous" : "rpo-exceeded",
        `Service/${service.name}`,
        "error",
        `its RPO is ${rpoMs === 0 ? "0" : describeSpan(rpoMs)}, but ${name} replicates asynchronously${store.survive ? " between regions" : ""} and may lose ${describeSpan(store.rpoMs)} of writes`,
        rpoMs === 0
          ? `make ${name} ${store.survive ? "survive a region" : "synchronous"}`
          : `set replication.${store.replication}.rpo of ${name} to ${rpoMs}ms or less`,
        { rpoMs, storeRpoMs: store.rpoMs },
      ),
    ];
  });
}

/**
 * Writes acknowledged after one inspection are on the standbys by the next one. They count as safe only after
 * their position is published. Writes wait if that takes longer than half of the RPO (P3).
 */
function publishing(store: DataStore, { roundTripMs }: Assumptions): readonly Diagnostic[] {
  const publishedMs = 2 * inspectEveryMs + roundTripMs;
  const { name, rpoMs } = store;
  if (rpoMs === 0 || rpoMs >= 2 * publishedMs) return [];
  return [
    finding(
      "rpo-too-short",
      `DataStore/${name}`,
      "warning",
      `the RPO of ${describeSpan(rpoMs)} is too short: writes would often wait, because it takes ${describeSpan(publishedMs)} to record which writes a standby has, more than half of the RPO`,
      `set replication.${store.replication}.rpo of ${name} to ${2 * publishedMs}ms or more, or make it synchronous`,
      { rpoMs, publishedMs },
    ),
  ];
}

function redundancy(topology: Topology, store: DataStore): readonly Diagnostic[] {
  const subject = `DataStore/${store.name}`;
  const others = membersAndWalCopy(store)
    .slice(1)
    .filter(
      ({ name }) =>
        !hasMultiHostRegion(store) ||
        standbyRole(topology, store, store.members[0]?.name ?? null, name) === "counts",
    ).length;
  const { acknowledgements, replication, strict } = store;
  const numbers = { members: store.members.length, acknowledgements };
  const found: Diagnostic[] = [];
  const add = (code: FindingCode, severity: Severity, sentence: string, advice: string) =>
    found.push(finding(code, subject, severity, sentence, advice, numbers));

  const regions = new Set(store.members.map(hostOf));
  if (store.members.length === 1) {
    add(
      "copy-single",
      "error",
      "it has only one member, so no failover is possible",
      "add a member in another region",
    );
  } else if (replication === "synchronous" && acknowledgements > others) {
    const sentence = `commits wait for ${acknowledgements} standbys, but there are only ${others}: no write would ever be acknowledged`;
    add(
      "acknowledgements-impossible",
      "error",
      sentence,
      `set acknowledgements to ${Math.max(1, others - 1)}`,
    );
  } else if (replication === "synchronous" && acknowledgements === others) {
    const price = strict
      ? "the loss of one standby stops writes (strict)"
      : "the loss of one standby reduces redundancy, which Holdfast records and reports";
    const advice =
      others > 1
        ? `set acknowledgements to ${others - 1}`
        : store.survive
          ? "add a member, or walCopy, in a third zone"
          : "add a third member, or walCopy in a region that only votes";
    add(
      "acknowledgements-all",
      "warning",
      `commits wait for ${others === 1 ? "the only standby" : `all ${others} standbys`}: ${price}`,
      advice,
    );
  }
  if (others > 0 && regions.size < store.members.length) {
    const sentence = `its ${store.members.length} members are in only ${regions.size} regions, so the loss of one region stops several members`;
    add("members-together", "warning", sentence, "put each member into its own region");
  }
  if (store.backups === undefined && store.archive === undefined) {
    const sentence =
      "the topology gives it no backups, and standbys do not help against a DROP TABLE, because they replay it";
    add(
      "backup-none",
      "info",
      sentence,
      "add spec.archive or spec.backups, unless another tool takes backups",
    );
  }
  return found;
}

/** Reports once for all parts of an active-active data store. */
function additions({ shared, members }: DataStore): readonly Diagnostic[] {
  if (!shared || writersOf(shared.members)[0]?.name !== members[0]?.name) return [];
  const tables = Object.keys(shared.tables);
  return [
    finding(
      "tables-get-column",
      `DataStore/${shared.of}`,
      "info",
      `Holdfast adds triggers and a column "holdfast", which "select *" shows, to ${tables.join(", ")}`,
      "name the columns in insert and select, and tell your ORM to ignore this one",
      { tables: tables.length },
    ),
  ];
}

function voters(topology: Topology): readonly Diagnostic[] {
  const { name, mode } = topology;
  const voting = votingRegions(topology);
  const count = voting.length;
  const quorum = majorityOf(voting);
  const numbers = { voters: count, quorum, lossesSurvived: count - quorum };
  const subject = `Topology/${name}`;
  const severity = mode === "observe" ? "warning" : "error";
  const advice = "add a region with role: witness, which needs only an agent";
  const [home] = voting;
  if (home && count === 1 && hasNonVotingRegion(topology) && 3 <= hostsIn(topology, home.name).length) {
    const sentence = `${home.name} holds all votes: its hosts fail over among themselves, but after its loss, writes wait for "holdfast server store recover"`;
    return [finding("voters-one-region", subject, "info", sentence, advice, numbers)];
  }
  if (count === 1) {
    const sentence = "there is only one vote: without it no failover is possible";
    return [finding("voters-one", subject, severity, sentence, advice, numbers)];
  }
  if (count === 2) {
    const sentence =
      "there are only two votes, and both are needed: the loss of either region stops automatic failover, because the other one cannot distinguish a dead region from a broken link";
    return [finding("voters-two", subject, severity, sentence, advice, numbers)];
  }
  if (count % 2 === 1) return [];
  const sentence = `${count} votes survive the loss of ${count - quorum}, no more than ${count - 1} votes would`;
  return [finding("voters-even", subject, "info", sentence, advice, numbers)];
}

/** VOTER-6. This is no violation, because etcd spans both regions while the votes move from one to the other. */
function storeOutsideVoters(topology: Topology): readonly Diagnostic[] {
  const { store, name } = topology;
  if (store.kind !== "etcd") return [];
  const isOn = (hosts: readonly Host[], url: string) =>
    hosts.some(({ agent }) => hostKey(agent.host) === hostKey(parseOrigin(url)?.host ?? ""));
  const outside = store.endpoints.filter(
    (url) => isOn(hostsOf(topology), url) && !isOn(votingHosts(topology), url),
  ).length;
  if (outside === 0) return [];
  const isNeeded = store.endpoints.length - outside < majorityOf(store.endpoints);
  return [
    finding(
      "store-outside-voters",
      `Topology/${name}`,
      isNeeded ? "error" : "warning",
      `a region without a vote runs ${outside} of ${store.endpoints.length} members of etcd, so its loss ${isNeeded ? "stops" : "endangers"} failovers`,
      "run etcd only in regions that vote",
      { endpoints: store.endpoints.length, outside },
    ),
  ];
}

/** GitHub, October 2018: the database moved where the application could not follow, and 43 s became 24 h. */
function stack({ services }: Topology, store: DataStore): readonly Diagnostic[] {
  const users = services.filter(({ dataStores }) => dataStores.includes(store.name));
  if (users.length === 0) return [];
  const alone = store.members
    .filter(({ promotable }) => promotable)
    .filter(
      ({ region }) => !users.some((user) => user.endpoints.some((endpoint) => endpoint.region === region)),
    );
  return alone.map(({ name, region }) =>
    finding(
      "stack-apart",
      `DataStore/${store.name}`,
      "warning",
      `${name} may become primary in ${region}, but none of its services runs there: every write would cross regions`,
      `add an endpoint in ${region}, or set promotable: false`,
      { services: users.length },
    ),
  );
}

function edges({ regions, edges, routers = [], services }: Topology): readonly Diagnostic[] {
  const bare = regions.filter(
    ({ name }) =>
      services.some(({ endpoints }) => endpoints.some(({ region }) => region === name)) &&
      ![...edges, ...routers].some(({ region }) => region === name),
  );
  const missing = (name: string, severity: "info" | "warning", sentence: string): Diagnostic =>
    finding(
      "edge-missing",
      `Region/${name}`,
      severity,
      `${sentence}, so requests reach it only through another region`,
      "add an Edge there, unless another data plane sends requests to it",
      { edges: edges.length },
    );
  // There may be dozens of regions without an agent, so one finding lists them all.
  const [first, ...others] = bare.filter((region) => !hasAgent(region));
  const alike = others.length > 0 ? `, like ${others.length} other regions without an agent` : "";
  return [
    ...bare
      .filter((region) => hasAgent(region))
      .map(({ name }) =>
        missing(
          name,
          edges.length + routers.length === 0 ? "info" : "warning",
          "it serves requests but has no edge",
        ),
      ),
    ...(first ? [missing(first.name, "info", `it serves requests but has no edge${alike}`)] : []),
  ];
}

function controlStore(topology: Topology, { roundTripMs }: Assumptions): readonly Diagnostic[] {
  const { store, profile } = topology;
  const subject = `Topology/${topology.name}`;
  if (store.kind === "embedded") {
    const hosts = new Set(
      hostsOf(topology).map(({ agent }) => (isLocal(agent.host) ? "" : hostKey(agent.host))),
    );
    if (hosts.size <= 1) return [];
    return [
      finding(
        "store-one-machine",
        subject,
        "error",
        `the embedded control store is a file on one machine, but the agents run on ${hosts.size} hosts`,
        "use store: { etcd: ... } with members on three sites",
        { hosts: hosts.size },
      ),
    ];
  }
  const found: Diagnostic[] = [];
  const endpoints = new Set(store.endpoints).size;
  // Several members on one host fail together.
  const sites = new Set(store.endpoints.map((url) => hostKey(parseOrigin(url)?.host ?? url))).size;
  if (sites < 3 || sites % 2 === 0) {
    const on = sites < endpoints ? ` on ${sites} host${sites === 1 ? "" : "s"}` : "";
    const sentence = `etcd has ${endpoints} endpoint${endpoints === 1 ? "" : "s"}${on} here: use an odd number of hosts, at least three, to survive a failure`;
    const advice = "list all members; run three or five, each on its own site";
    found.push(finding("store-sites", subject, "warning", sentence, advice, { sites }));
  }
  if (profile.name === "fast" && roundTripMs > 100) {
    found.push(
      finding(
        "store-fast-but-far",
        subject,
        "warning",
        `the lease profile "fast" pauses writes after ${profile.freezeMs} ms without a lease renewal, but one write to the control store takes ${describeSpan(roundTripMs)}: a single slow election would pause writes`,
        "use leaseProfile: fitted, or a control store with a round-trip time of at most 100 ms",
        { roundTripMs, freezeMs: profile.freezeMs, renewMs: profile.renewMs },
      ),
    );
  }
  return found;
}

function mode({ name, mode }: Topology): readonly Diagnostic[] {
  if (mode === "auto") return [];
  const sentence = {
    observe: "mode observe never fails over",
    advise: "mode advise only recommends a failover: add an operator's reaction time to every figure here",
    approve: "mode approve waits for an operator: add the reaction time to every figure here",
  }[mode];
  const subject = `Topology/${name}`;
  return [finding("mode-waits", subject, "info", sentence)];
}

function minutes(ms: number): string {
  return String(Number((ms / 60_000).toPrecision(3)));
}
