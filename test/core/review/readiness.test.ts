/** Readiness forecasts: based on measurements where they exist, and graded by their weakest part. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { readinessResponse } from "../../../src/agent/api/review-routes.ts";
import { estimatesFor, outlookWithout } from "../../../src/agent/status/outlook.ts";
import { noUsers, type UsersRecord } from "../../../src/core/model/access/users.ts";
import type { DrillRecord } from "../../../src/core/model/review/drill.ts";
import type { ReadinessView } from "../../../src/core/model/review/readiness.ts";
import type { DataStoreView, MemberView, StatusView } from "../../../src/core/model/status.ts";
import type { DemandRecord } from "../../../src/core/model/traffic/demand.ts";
import { emptyTimeline, type IncidentRecord } from "../../../src/core/review/incident.ts";
import { type ReadinessFacts, readinessOf } from "../../../src/core/review/readiness.ts";
import { changesSince } from "../../../src/core/review/readiness-changes.ts";
import { expiredKeys } from "../../../src/core/review/retention.ts";
import { shapeWith } from "../../../src/sim/host-plans.ts";
import { plainShape, storeName, topologyOf } from "../../../src/sim/shapes.ts";
import { statusView } from "../../agent/api/fake-handlers.ts";

const bare = topologyOf(plainShape);
const backups = { region: "east", folder: "/backups", maxAgeMs: 1, testMaxAgeMs: 1 };
const topology: typeof bare = {
  ...bare,
  dataStores: bare.dataStores.map((one) => ({ ...one, backups })),
  notifiers: [{ name: "pager", urgency: "page", to: { kind: "webhook", url: "https://pager.example" } }],
};
const { leaseMs } = topology.profile;
const dayMs = 86_400_000;
const now = 1_800_000_000_000;

function memberIn(region: string, streaming = true): MemberView {
  const role = region === "west" ? "primary" : "standby";
  return {
    name: `pg-${region}`,
    region,
    state: role,
    role,
    lagBytes: 0,
    position: 1,
    epoch: 3,
    streaming: streaming && role === "standby",
    sealed: false,
    freePercent: null,
  };
}

const store: DataStoreView = {
  name: storeName,
  epoch: 3,
  phase: "committed",
  holder: "pg-west",
  leaseLeftMs: 900,
  frozen: false,
  primary: { member: "pg-west", region: "west" },
  durable: { acknowledgements: 1, standbys: ["pg-central", "pg-east"] },
  members: ["west", "central", "east"].map((region) => memberIn(region)),
  takeover: { region: "central", needs: "nothing", text: "central takes over" },
  holding: "",
};

const view: StatusView = {
  ...statusView,
  region: "west",
  dataStores: [store],
  regions: topology.regions.map(({ name }) => ({
    name,
    state: "active",
    agentAlive: true,
    beatMsAgo: 10,
    sees: {},
  })),
};

function failover(daysAgo: number, detectedMs: number, writableMs: number): IncidentRecord {
  return {
    schema: 1,
    id: `orders-${daysAgo}-${writableMs}`,
    kind: "failover",
    dataStore: storeName,
    epochBefore: 1,
    epoch: 2,
    from: "pg-west",
    to: "pg-central",
    writtenBy: "central",
    impactAt: now - daysAgo * dayMs,
    chronicle: { ...emptyTimeline, t1Detected: detectedMs, t5Writable: writableMs },
    because: "",
    steps: [],
    status: "declared",
    redundancy: 1,
  };
}

function drill(failure: string, daysAgo: number, outcome: DrillRecord["outcome"] = "met"): DrillRecord {
  return {
    schema: 1,
    id: failure,
    by: "ada",
    at: now - daysAgo * dayMs,
    failure,
    text: "",
    outcome,
    problems: [],
    objectives: [],
    detectedMs: null,
    recoveredMs: 1,
    events: [],
    version: "0.3.0",
    report: "",
  };
}

/** Each region serves its own `rps`. Each has once served half of 210, while another one was drained. */
function demandOf(rps: number, since = 0): readonly DemandRecord[] {
  return ["west", "central", "east"].map((region) => ({
    schema: 1,
    runs: { version: "0.3.0", topology: "t", since },
    holds: {},
    hours: [
      { at: now - 3 * dayMs, asked: 70, carried: { west: 35, central: 35, east: 35 }, wrote: {} },
      { at: now - dayMs, asked: rps, carried: { [region]: rps }, wrote: {} },
    ],
  }));
}

const archive = {
  dataStore: storeName,
  place: "nas",
  by: "west",
  from: 1,
  completeAt: 1,
  behindMs: 0,
  problem: "",
  restoreMs: 2_580_000,
  restoreWithinMs: null,
  proof: { at: now - 2 * dayMs, problem: "" },
};

/** An incident timeline begins half a renewal, 500 ms, before the average fault. */
const proven: ReadinessFacts = {
  topology,
  view,
  now,
  certificateLateMs: 8 * dayMs,
  people: noUsers,
  runs: [],
  planNames: ["scale west", "rebuild"],
  computed: estimatesFor(topology),
  outlook: (lost) => outlookWithout(topology, proven.view, lost),
  incidents: [failover(12, leaseMs + 20, 2810), failover(20, leaseMs, 2790), failover(12.5, 90, 400)],
  drills: [drill("store-loss", 5), drill("names-lost", 5)],
  demand: demandOf(70),
};

function readiness(change: Partial<ReadinessFacts> = {}) {
  const facts = { ...proven, ...change };
  const found = readinessOf({
    ...facts,
    outlook: (lost) => outlookWithout(facts.topology, facts.view, lost),
  });
  const textOf = (key: string) => found.forecasts.find((one) => one.key === key)?.text;
  return { ...found, textOf, keys: found.findings.map(({ key }) => key) };
}

test("a forecast names the loss of writes that bypass the standbys", () => {
  const dataStores = view.dataStores.map((store) => ({ ...store, early: "commits of 1 session" }));
  const { textOf } = readiness({ view: { ...view, dataStores } });
  assert.match(textOf("region/west") ?? "", /writes that bypass the standbys lost/);
});

test("recently measured failures each get a one-line forecast, and are graded proven", () => {
  const { grade, textOf, findings, forecasts } = readiness();
  assert.deepEqual(findings, []);
  assert.equal(grade, "proven");
  assert.equal(
    textOf("region/west"),
    "west lost now: writes back after 2.29 s, no database write lost, load of the other regions at 100 % of the highest load that they have served, proven 12 days ago",
  );
  assert.match(textOf("region/east") ?? "", /^east lost now: writes continue, load of the other regions at/);
  assert.match(textOf(`crash/${storeName}`) ?? "", /writes back after 410 ms, proven 12 days ago/);
  assert.equal(forecasts.find(({ key }) => key === "region/west")?.measured, 2);
});

test("a region's forecast says how many requests wait at the peak, whether they are held, and how long they take to clear", () => {
  const forecastWith = (holdCapacity: number, capacityRps: number, limits: object = {}) => {
    const { forecasts, keys } = readiness({
      demand: demandOf(70).map((record) => ({ ...record, holdCapacity })),
      topology: {
        ...topology,
        regions: topology.regions.map((region) => ({ ...region, capacityRps })),
        services: topology.services.map((one) => ({
          ...one,
          rules: { ...one.rules, adaptive: ["holdMaxCount"], ...limits },
        })),
      },
    });
    const { backlog } = forecasts.find(({ key }) => key === "region/west") ?? {};
    assert.equal(keys.includes("hold/region/west"), !backlog?.isHeld);
    return backlog;
  };
  assert.deepEqual(forecastWith(17_000, 150), { requests: 481, isHeld: true, lastsMs: 6000 });
  assert.deepEqual(forecastWith(400, 0), { requests: 481, isHeld: false, lastsMs: null });
  assert.equal(forecastWith(17_000, 150, { holdMaxMs: 2000 })?.isHeld, false);
  assert.equal(forecastWith(17_000, 150, { adaptive: [], holdMaxCount: 100 })?.isHeld, false);
});

test("a service without declared demand leaves the other declarations in force", () => {
  const waitingWith = (pausedRps: number, otherRps: number) => {
    const paused = { ...topology.services[0]!, demandRps: pausedRps };
    const services = [paused, { ...paused, name: "docs", dataStores: [], demandRps: otherRps }];
    const demand = demandOf(70).map((record) => ({ ...record, holdCapacity: 400 }));
    const { forecasts } = readiness({ demand, topology: { ...topology, services } });
    return forecasts.find(({ key }) => key === "region/west")?.backlog?.requests;
  };
  assert.deepEqual([waitingWith(210, 0), waitingWith(0, 70), waitingWith(1, 2)], [481, 321, 160]);
  assert.equal(waitingWith(0, 1000), waitingWith(0, 0), "a paused service keeps an equal share");
});

test("HOLD-4: the requests of a service that requires a paused one wait too, and are not refused at its holdMax", () => {
  const backlogWith = (isOptional: boolean, limits: object = {}) => {
    const first = topology.services[0]!;
    const rules = { ...first.rules, adaptive: ["holdMaxCount"] as const };
    const callee = { ...first, rules, demandRps: 70 };
    const calls = [{ service: callee.name, isOptional }];
    const caller = { ...callee, name: "web", dataStores: [], demandRps: 140, calls };
    const services = [callee, { ...caller, rules: { ...rules, ...limits } }];
    const demand = demandOf(70).map((record) => ({ ...record, holdCapacity: 500 }));
    const { forecasts } = readiness({ demand, topology: { ...topology, services } });
    const { requests, isHeld } = forecasts.find(({ key }) => key === "region/west")?.backlog ?? {};
    return [requests, isHeld];
  };
  assert.deepEqual(backlogWith(false), [481, true]);
  assert.deepEqual(backlogWith(false, { adaptive: [], holdMaxCount: 100 }), [481, false]);
  assert.deepEqual(backlogWith(false, { holdMaxMs: 2000 }), [481, true]);
  assert.deepEqual(backlogWith(false, { holdMaxMs: 0 }), [160, true]);
  assert.deepEqual(backlogWith(true), [160, true]);
});

test("the slowest measurement of a resolver enters the forecast, and is compared with the TTL and the RTO", () => {
  const regions = { west: ["192.0.2.1"], central: ["192.0.2.2"] };
  const zone = { name: "z", domain: "shop.example", servers: [], regions, names: {}, failingTtlMs: 5000 };
  const measured = (ttlMs: number, keptMs: number) => {
    const usual = { service: "orders", name: "shop.example", resolver: "r:53", publishedMs: 5000 };
    const hostChecks = [
      { host: "west", majors: [], problems: [], resolvers: [{ ...usual, ttlMs: 5000, keptMs: 0 }] },
      { host: "east", majors: [], problems: [], resolvers: [{ ...usual, ttlMs, keptMs }] },
    ];
    return readiness({ topology: { ...topology, dnsZones: [zone] }, view: { ...view, hostChecks } });
  };
  assert.deepEqual([measured(5000, 6000).grade, measured(20_000, 0).grade], ["proven", "unproven"]);
  const { grade, keys, textOf } = measured(5000, 90_000);
  assert.deepEqual([grade, keys[0]], ["weak", "resolver-cache/shop.example/r:53"]);
  assert.match(textOf("region/west") ?? "", /up to 90 s/);
  assert.doesNotMatch(textOf("region/east") ?? "", /resolver/);
});

test("an untested failure is graded unproven, and its drills are listed cheapest first", () => {
  const { grade, textOf, findings } = readiness({ incidents: [], drills: [] });
  assert.equal(grade, "unproven");
  assert.match(
    textOf("region/west") ?? "",
    /writes back after .* by computation \(never measured here\).*never proven$/,
  );
  assert.deepEqual(
    findings.map(({ advice }) => advice.split(";")[0]),
    [
      "holdfast test drill inject primary-crash --reason drill",
      "holdfast demo --once --fault store-loss --json drill.json",
      "holdfast test lab run names-lost --json drill.json",
      `holdfast switchover ${storeName} --reason rehearsal`,
      "in a quiet hour, cut the power or the network of the primary's region for a minute",
    ],
  );
});

test("with several hosts, the advised drills leave the region, and risk no writes", () => {
  const adviceWith = (survive: "zone" | "region", key: string) =>
    readiness({ incidents: [], topology: topologyOf(shapeWith(["ab", "a", "a"], survive)) }).findings.find(
      (one) => one.key === key,
    )?.advice ?? "";
  assert.match(adviceWith("region", `move/${storeName}`), / --to central /);
  assert.match(adviceWith("zone", "rehearse/region"), /^holdfast demo /);
});

test("a simulated drill is labelled, and proves only what cannot be drilled on the installation", () => {
  const crash = (change: Partial<ReadinessFacts>) => {
    const { forecasts, keys } = readiness({ incidents: [], ...change });
    const { drill: last, provenAt } = forecasts.find(({ key }) => key === `crash/${storeName}`) ?? {};
    return [last?.isSimulated, provenAt !== null, keys.includes("rehearse/database")];
  };
  const [simulated, real] = [drill("primary-crash", 1), { ...drill("primary-crash", 2), isSimulated: false }];
  assert.deepEqual(crash({ drills: [simulated] }), [true, false, true]);
  assert.deepEqual(crash({ drills: [simulated, real] }), [false, true, false]);
  assert.deepEqual(crash({ drills: [simulated], topology: { ...topology, mode: "approve" } }), [
    true,
    true,
    false,
  ]);
  const controlStore = readiness().forecasts.find(({ key }) => key === "control-store");
  assert.deepEqual([controlStore?.grade, controlStore?.drill?.isSimulated], ["proven", true]);
});

test("a drill's own failover does not hide that the drill missed its objective", () => {
  const missed = { ...drill("primary-crash", 1, "missed"), isSimulated: false };
  const own = { ...failover(1, 90, 40_000), impactAt: missed.at + 500 };
  const { findings } = readiness({
    drills: [...proven.drills, missed],
    incidents: [...proven.incidents, own],
  });
  assert.equal(findings.find(({ key }) => key === "rehearse/database")?.grade, "weak");
});

test("a failover that only needs an approval lowers the grade less than one that is impossible", () => {
  const gradeWith = (needs: "approval" | "repair") => {
    const dataStores = [{ ...store, takeover: { region: "central", needs, text: "" } }];
    return readiness({ view: { ...view, dataStores } }).forecasts[0]?.grade;
  };
  assert.deepEqual([gradeWith("approval"), gradeWith("repair")], ["weak", "down"]);
});

test("a failback to the current primary does not prove a switchover away from it", () => {
  const move = { ...failover(1, 0, 1000), kind: "failback", from: "pg-central", to: "pg-west" } as const;
  const { textOf, findings } = readiness({ incidents: [move] });
  assert.match(textOf(`switchover/${storeName}`) ?? "", /moved away from west on purpose: .*never proven$/);
  assert.match(
    findings.find(({ key }) => key.startsWith("move/"))?.text ?? "",
    /^a move of the primary .* away from west: never proven$/,
  );
});

test("a drill result expires with time, and sooner after a change of version or topology", () => {
  const later = (days: number) => readiness({ now: now + days * dayMs }).keys;
  assert.deepEqual(later(20), []);
  assert.ok(later(24).includes("rehearse/region"));
  const changed = (daysAgo: number) => readiness({ demand: demandOf(70, now - daysAgo * dayMs) });
  assert.equal(changed(6).grade, "proven");
  assert.match(
    changed(6).textOf("region/west") ?? "",
    /12 days ago, before a change of version or topology$/,
  );
  assert.ok(changed(8).keys.includes("rehearse/region"));
  const again = demandOf(70, now - dayMs).map((one) => ({ ...one, changedAt: [now - 8 * dayMs] }));
  assert.ok(
    readiness({ demand: again }).keys.includes("rehearse/region"),
    "a second change gives no more time",
  );
});

/** A hundred days of history. `dayOf` gives each region's demand, and the data size in west. */
function withDays(
  dayOf: (daysAgo: number) => readonly [rps: number, bytes: number],
): readonly DemandRecord[] {
  return demandOf(70).map((record, index) => ({
    ...record,
    days: Array.from({ length: 101 }, (_, day) => {
      const [asked, bytes] = dayOf(100 - day);
      return { at: now - (100 - day) * dayMs, asked, holds: index === 0 ? { [storeName]: bytes } : {} };
    }),
  }));
}

test("a drill result expires a week after data size or peak demand has grown by half", () => {
  const grown = (daysAgo: number, rps: number, bytes: number, before = 2 ** 30) =>
    readiness({ demand: withDays((ago) => (daysAgo < ago ? [40, before] : [rps, bytes])) });
  assert.deepEqual(grown(8, 55, 1.4 * 2 ** 30).keys, []);
  assert.deepEqual(grown(8, 40, 2 ** 26, 2 ** 20).keys, [], "a small database is as good as an empty one");
  assert.deepEqual(grown(13, 70, 2 ** 31).keys, [], "it had grown before the proofs");
  assert.deepEqual(grown(6, 70, 2 ** 31).keys, []);
  assert.match(grown(8, 40, 2 ** 31).findings[0]?.text ?? "", /12 days ago, before the data grew by half$/);
  assert.match(grown(8, 70, 2 ** 30).findings[0]?.text ?? "", /before the peak of demand grew by half$/);
});

test("only a DNS drill proves readiness for the loss of DNS servers", () => {
  const regions = topology.regions.map((one) => ({ ...one, agent: { host: `${one.name}.test`, port: 1 } }));
  const after = (failure: string) =>
    readiness({ topology: { ...topology, regions }, drills: [drill("store-loss", 5), drill(failure, 5)] });
  assert.deepEqual(after("names-empty").keys, []);
  assert.deepEqual(after("clock-ahead-at-primary").keys, ["rehearse/surroundings"]);
});

test("losing the region with all of a domain's DNS servers is forecast as an outage", () => {
  const [edge] = topology.edges;
  assert.ok(edge);
  const servers = [{ name: "ns1", edge: edge.name, addresses: [] }];
  const zone = { name: "shop", domain: "shop.test", servers, regions: {}, names: {}, failingTtlMs: 1 };
  const { grade, findings, textOf } = readiness({ topology: { ...topology, dnsZones: [zone] } });
  assert.equal(grade, "down");
  assert.equal(findings[0]?.text, `without ${edge.region}, no DNS server answers for shop.test`);
  assert.match(textOf("names") ?? "", /customers find shop.test only until its TTL expires/);
});

test("three months of growth are extrapolated, and compared with capacity and restore time", () => {
  const regions = topology.regions.map((region) => ({ ...region, capacityRps: 130 }));
  const archives = [{ ...archive, restoreWithinMs: 3_000_000 }];
  const { assumptions, keys } = readiness({
    topology: { ...topology, regions },
    view: { ...view, archives },
    demand: withDays((ago) => [70 - ago * 0.233, (20 - ago / 9) * 2 ** 30]),
  });
  assert.deepEqual(
    assumptions
      .filter(({ what }) => what.endsWith("months"))
      .map((one) => `${one.says}: ${one.is}, ${one.holds}`),
    [
      "260 without the largest region: 273, at +10 % a month, false",
      "no limit: 30 GiB, at +17 % a month, true",
      "within 50 min: 64.5 min, at +17 % a month, false",
    ],
  );
  assert.equal(keys.length, 2);
});

test("a readiness review lists changes since an earlier one, and ignores measurement noise", () => {
  const before = readinessResponse.parse(JSON.parse(JSON.stringify(readiness()))) as ReadinessView;
  assert.deepEqual(changesSince(before, readiness({ demand: demandOf(75) })), []);
  const later = readiness({ demand: demandOf(140), topology: { ...topology, digest: "0123456789abcdef" } });
  const changes = changesSince(before, later);
  assert.deepEqual(changes.slice(0, 4), [
    "grade: proven, now unproven",
    `topology: ${topology.digest.slice(0, 12)}, now 0123456789ab`,
    "requests a second at the peak: 210, now 420",
    "region/west, load of the other regions: 100 %, now 150 %",
  ]);
  assert.match(changes.at(-1) ?? "", /^new: without east, the other regions get 420/);
  assert.match(changesSince(later, before).at(-1) ?? "", /^closed: without east/);
});

test("the loss of a region that serves no requests is no untested load", () => {
  const hours = [{ at: now - dayMs, asked: 100, carried: { west: 50, central: 10 }, wrote: {} }];
  const { textOf } = readiness({ demand: [{ ...demandOf(0)[0]!, hours }] });
  assert.match(textOf("region/west") ?? "", /this load is untested/);
  assert.doesNotMatch(textOf("region/east") ?? assert.fail(), /this load is untested/);
});

test("a failover that awaits an approval is forecast with the loss of following state", () => {
  const followingState = [{ name: "uploads", maxLagMs: 30_000, syncTimeoutMs: 20_000 }];
  const remarks = [{ key: "state-copy-uploads", code: "healthy", urgency: null, text: "", lagMs: 10_000 }];
  const members = store.members.map((member) => ({ ...member, remarks }));
  const takeover = { region: "central", needs: "approval", text: "central awaits an approval" } as const;
  const { textOf } = readiness({
    topology: { ...topology, dataStores: topology.dataStores.map((one) => ({ ...one, followingState })) },
    view: { ...view, dataStores: [{ ...store, members, takeover }] },
  });
  assert.match(textOf("region/west") ?? "", /awaits an approval, up to the last 10 s of uploads lost/);
});

test("demand above the highest load that the other regions have served is graded unproven", () => {
  const { grade, findings, forecasts } = readiness({ demand: demandOf(140) });
  assert.equal(grade, "unproven");
  assert.match(
    findings[0]?.text ?? "",
    /the other regions get 420 requests a second, 150 % of the highest load that they have served/,
  );
  assert.match(findings[0]?.advice ?? "", /holdfast traffic drain west --for 10m/);
  assert.equal(forecasts[0]?.loadRps, 420);
  assert.match(forecasts[0]?.text ?? "", /this load is untested; such a loss was last tested 12 days ago$/);
  assert.doesNotMatch(forecasts[0]?.text ?? "", /proven/);
});

test("regions that have been overloaded have a measured capacity, and a peak above it is a warning", () => {
  const overloaded = topology.regions.map(({ name }) => name);
  const demand = demandOf(140).map((one) => ({
    ...one,
    hours: one.hours.map((hour) => ({ ...hour, overloaded })),
  }));
  const { grade, findings } = readiness({ demand });
  assert.equal(grade, "weak");
  assert.match(
    findings[0]?.text ?? "",
    /they get 420 requests a second, their measured capacity is 280, and edges refuse 33 %/,
  );
});

test("a missing member, an expiring certificate and a missed drill each lower the grade, with advice", () => {
  const members = ["west", "central", "east"].map((region) => memberIn(region, region !== "east"));
  const missing = readiness({ view: { ...view, dataStores: [{ ...store, members }] } });
  assert.deepEqual([missing.grade, missing.keys], ["weak", ["not-streaming/pg-east"]]);
  const certificates = [{ process: "agent west", endsAt: now + 5 * dayMs }];
  const late = readiness({ view: { ...view, certificates } });
  assert.equal(late.grade, "weak");
  assert.match(late.findings[0]?.text ?? "", /^the certificate of agent west expires in 120 h/);
  const missed = readiness({
    drills: [...proven.drills, { ...drill("region-kill", 1, "missed"), isSimulated: false }],
  });
  assert.deepEqual([missed.grade, missed.keys], ["weak", ["rehearse/region"]]);
});

test("regions that share a failure domain are lost together, along with their votes", () => {
  const regions = topology.regions.map((region, at) => ({
    ...region,
    failureDomains: { power: at < 2 ? "grid-1" : "grid-2" },
  }));
  const { grade, textOf } = readiness({ topology: { ...topology, regions } });
  assert.equal(grade, "down");
  const certificates = [{ process: "agent west", endsAt: now + 5 * dayMs }];
  const both = readiness({ topology: { ...topology, regions }, view: { ...view, certificates } });
  assert.deepEqual(
    [both.grade, ...both.keys.slice(0, 2)],
    ["down", "certificate-late/agent west", "outlook/power/grid-1"],
    "a lesser fault does not hide it",
  );
  assert.match(both.findings[2]?.advice ?? "", /^holdfast switchover \S+ --to east /);
  assert.match(
    textOf("power/grid-1") ?? "",
    /^power grid-1 with west and central lost now: writes to .* stop until one of these regions is back(?!.*proven)/,
  );
});

test("an identity provider outage is tolerated only if a user has a personal token", () => {
  const provider = { issuer: "https://login.example", clientId: "h", claim: "email", groups: {} };
  const without: UsersRecord = { ...noUsers, provider };
  const found = readiness({ people: without });
  assert.deepEqual([found.grade, found.keys], ["weak", ["identity-provider"]]);
  const tokens = [{ id: "1", hash: "", until: now + dayMs, by: "ada", at: 0 }];
  const ada = {
    name: "ada",
    kind: "person",
    role: "operator",
    by: "ada",
    at: 0,
    tokens,
    services: [],
    regions: [],
  } as const;
  const able = readiness({ people: { ...without, accounts: [ada] } });
  assert.equal(able.grade, "proven");
  assert.match(able.textOf("identity-provider") ?? "", /ada can act with a token of their own$/);
});

test("the topology's assumptions are compared with measurements", () => {
  const [service] = topology.services;
  assert.ok(service);
  const pay = { name: "pay", url: "https://pay.example/v1", everyMs: 60_000, timeoutMs: 2000 };
  const services = ["orders", "billing"].map((name) => ({
    ...service,
    name,
    demandRps: 20,
    dependencies: [pay],
  }));
  const dependencies = [
    {
      service: "orders",
      name: "pay",
      url: pay.url,
      at: now,
      tookMs: 1500,
      failed: 0,
      problem: "",
      certificateEndsAt: null,
    },
  ];
  const slow = failover(2, leaseMs, 60_000);
  const found = readiness({
    topology: { ...topology, services },
    view: { ...view, dependencies },
    incidents: [slow, ...proven.incidents],
  });
  assert.deepEqual(
    found.assumptions.map(({ what, is, holds }) => `${what}: ${is}, ${holds}`),
    [
      "writes resume after the loss of a region: after 60 s at worst, false",
      "writes resume after a crash of PostgreSQL: after 400 ms at worst, true",
      "requests a second at the busiest hour: 210, false",
      "pay, a dependency of orders, responds: after 1.5 s, false",
      "services that fail together: orders and billing, true",
    ],
  );
  assert.equal(found.findings.filter(({ key }) => key.startsWith("assumption/")).length, 3);
});

test("each standby mode has its own recovery time, proof and cost", () => {
  const [west, central, east] = topology.regions;
  assert.ok(west && central && east);
  const regions = [
    west,
    { ...central, role: "standby", pricePerMonth: 900, standby: { mode: "hot" } },
    {
      ...east,
      role: "standby",
      pricePerMonth: 420,
      standby: { mode: "warm", plan: "scale", withinMs: 120_000 },
    },
    {
      jurisdiction: "eu",
      failureDomains: {},
      capacityRps: 0,
      name: "far",
      role: "standby",
      pricePerMonth: 20,
      standby: { mode: "archive", plan: "rebuild" },
    },
  ] as const;
  const ran = (plan: string, daysAgo: number, ms: number, how: "done" | "with-exceptions" = "done") => {
    const at = now - daysAgo * dayMs;
    return { plan, at, ended: { how, at: at + ms, because: "" } };
  };
  const judged = (...runs: ReadinessFacts["runs"]) =>
    readiness({ topology: { ...topology, regions }, view: { ...view, archives: [archive] }, runs });

  const untried = judged(ran("scale west", 1, 1000, "with-exceptions"));
  assert.equal(
    untried.standbys[2]?.text,
    "serves after an unknown time (takeover 2.29 s + plan scale not measured), never proven",
  );
  assert.deepEqual(
    untried.findings.map(({ advice }) => advice.split(" --reason")[0]),
    [
      `holdfast switchover ${storeName} --to east`,
      "holdfast plan run scale west",
      "holdfast plan run rebuild",
    ],
  );

  const { standbys, keys } = judged(ran("scale west", 3, 177_710), ran("rebuild", 9, 420_000));
  assert.deepEqual(
    standbys.map(({ mode, text }) => `${mode}: ${text}`),
    [
      "active: serves after 2.29 s (takeover 2.29 s), proven today, 50 min sooner than from the archive",
      "hot: serves after 2.29 s (takeover 2.29 s), proven 12 days ago, 50 min sooner than from the archive, costs 17.6 a month for each minute of an outage that it avoids",
      "warm: serves after 3 min (takeover 2.29 s + plan scale 2.96 min), never proven, 47 min sooner than from the archive, costs 8.51 a month for each minute of an outage that it avoids",
      "archive: serves after 50 min (restore 43 min + plan rebuild 7 min), proven 9 days ago",
    ],
  );
  assert.deepEqual(keys, ["standby-late/east", "standby/east/takeover"]);
});

test("a region with data and no services is a pilot light, without a recovery time", () => {
  const services = topology.services.map((one) => ({ ...one, endpoints: one.endpoints.slice(0, 2) }));
  const { standbys, keys } = readiness({ topology: { ...topology, services } });
  assert.deepEqual([standbys[2]?.mode, standbys[2]?.servesAfterMs, keys], ["pilot-light", null, []]);
});

test("a synchronous data store is graded weak if some roles' cancelled commits are not fenced", () => {
  const remarks = [{ key: "unfenced-roles", urgency: null, text: "batch" }];
  const members = store.members.map((member) =>
    member.role === "primary" ? { ...member, remarks } : member,
  );
  const { grade, keys, findings } = readiness({ view: { ...view, dataStores: [{ ...store, members }] } });
  assert.deepEqual([grade, keys], ["weak", [`unfenced-roles/${storeName}`]]);
  assert.match(findings[0]?.text ?? "", /batch/);
});

test("a missing backup, a missing pager and a spent error budget each lower the grade", () => {
  const subjects = [{ kind: "http", name: "web", regions: [], budgetLeft: -0.1, burns: [] }] as const;
  const { grade, keys } = readiness({
    topology: bare,
    view: { ...view, outcomes: { subjects, checks: [], unmeasured: [] } },
  });
  assert.deepEqual([grade, ...keys], ["weak", `no-backup/${storeName}`, "no-pager", "budget-spent/web"]);
});

test("PAST-1: readiness does not change when old incidents leave the control store", async () => {
  const zones = topologyOf(shapeWith(["ab", "a", "a"], "zone"));
  const member = fc.constantFrom(...(zones.dataStores[0]?.members ?? []).map(({ name }) => name));
  const change = fc.record({
    kind: fc.constantFrom("failover", "switchover"),
    from: member,
    to: member,
    isSilent: fc.boolean(),
    writableMs: fc.option(fc.integer({ min: 6000, max: 9000 }), { freq: 3 }),
  });
  const property = fc.property(fc.array(change, { minLength: 60, maxLength: 80 }), (changes) => {
    const all = changes.map(({ isSilent, writableMs, ...route }, day): IncidentRecord => {
      const one = failover(day, isSilent ? leaseMs : 90, 0);
      return { ...one, ...route, epoch: 100 - day, chronicle: { ...one.chronicle, t5Writable: writableMs } };
    });
    const incidents = all.map((record) => ({ key: record.id, record }));
    const others = { evidence: [], reviews: [], requests: [], leaseRequests: [] };
    const expired = expiredKeys({ topology: zones, incidents, now, ...others });
    assert.ok(0 < expired.length);
    const kept = all.filter(({ id }) => !expired.includes(id));
    assert.deepEqual(
      readiness({ topology: zones, incidents: kept }).forecasts,
      readiness({ topology: zones, incidents: all }).forecasts,
    );
  });
  await fc.assert(property, { seed: 1, numRuns: 40, endOnFailure: true });
});
