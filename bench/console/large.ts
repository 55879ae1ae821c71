/**
 * An agent's API and console with a generated status: 8 regions, 200 services, 6 data stores, and one lost
 * region.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { createApi } from "../../src/agent/api/api.ts";
import { createConsole } from "../../src/agent/api/console.ts";
import type { ApiEvent } from "../../src/agent/api/handlers.ts";
import type { ChecksView } from "../../src/core/model/review/checks.ts";
import type { DrillRecord } from "../../src/core/model/review/drill.ts";
import type { OutlookView, RecentView } from "../../src/core/model/review/recent.ts";
import type { TrendsView } from "../../src/core/model/review/trends.ts";
import type { DataStoreView, RegionView, ServiceView, StatusView } from "../../src/core/model/status.ts";
import { version } from "../../src/core/model/version.ts";
import { fakeHandlers } from "../../test/agent/api/fake-handlers.ts";
import { told } from "../../test/console/told.ts";

const regions = [
  "eu-west",
  "eu-central",
  "eu-north",
  "us-east",
  "us-west",
  "ap-south",
  "ap-northeast",
  "sa-east",
] as const;
const [lostRegion, shownBy] = regions;
const storeNames = ["orders", "accounts", "stock", "payments", "sessions", "search-history"] as const;
const subjects = [
  "checkout",
  "catalogue",
  "search",
  "recommendations-for-returning-customers",
  "invoices",
  "mail",
  "images",
  "login",
] as const;
const serviceCount = 200;
const token = "bench";

/** `flapping`: the region is lost or returns with every update. */
export type Moment = "well" | "lost" | "flapping";
const updateEveryMs = 500;

export interface Large {
  /** The console's URL, including the token. */
  readonly address: string;
  /** Resolves when the page has received the status. */
  show(moment: Moment): Promise<void>;
  close(): Promise<void>;
}

export async function startLarge(): Promise<Large> {
  let moment: Moment = "well";
  let updates = 0;
  const status = () => statusOf(moment === "lost" || (moment === "flapping" && updates % 2 === 1));
  const recent = recentOf(Date.now());
  const api = createApi({
    clock: systemClock,
    token,
    logger: (text, details) => console.error(text, details),
    otherwise: createConsole(),
    handlers: fakeHandlers({
      status,
      recent: () => recent,
      checks: () => checks,
      drills: async () => drills,
      trends: async () => trends,
      outlook: () => outlookOf(moment === "lost"),
      async *events(signal): AsyncGenerator<ApiEvent> {
        while (!signal.aborted) {
          yield { id: String(++updates), kind: "status", data: told(status(), outlookOf(moment === "lost")) };
          await sleep(updateEveryMs);
        }
      },
    }),
  });
  const { port } = await api.listen({ host: "127.0.0.1", port: 0 });
  return {
    address: `http://127.0.0.1:${port}/console/#/now&token=${token}`,
    async show(next) {
      moment = next;
      await sleep(2 * updateEveryMs);
    },
    close: () => api.close(),
  };
}

function statusOf(isLost: boolean): StatusView {
  return {
    version,
    topology: "shop",
    mode: "auto",
    profile: "balanced",
    region: shownBy,
    storeSeenMsAgo: 40,
    servedBy: "",
    dataStores: storeNames.map((name, index) => storeOf(name, index, isLost)),
    regions: regions.map((name) => regionOf(name, isLost && name === lostRegion)),
    services: Array.from({ length: serviceCount }, (_, index) => serviceOf(index, isLost)),
    journeys: [
      { service: "checkout-1", name: "buy", at: Date.now(), tookMs: 48, failed: 0, problem: "" },
      {
        service: "catalogue-1",
        name: "browse",
        at: Date.now(),
        tookMs: 2000,
        failed: 3,
        problem: "no answer",
      },
    ],
    dependencies: [
      {
        service: "checkout-1",
        name: "cards",
        url: "https://api.cards.example/",
        at: Date.now(),
        tookMs: 130,
        failed: 0,
        problem: "",
        certificateEndsAt: Date.now() + 61.5 * dayMs,
      },
    ],
    routing: { generation: isLost ? 43 : 42, epoch: 7, because: isLost ? `${lostRegion} is down` : "start" },
    requests: [],
  };
}

/** Three regions, starting at this index. */
function placesFrom(index: number): readonly string[] {
  return [0, 1, 2].map((step) => regions[(index + step) % regions.length] as string);
}

function storeOf(store: string, index: number, isLost: boolean): DataStoreView {
  const places = placesFrom(index);
  const left = places.filter((region) => !isLost || region !== lostRegion);
  const [leading = "", next = ""] = left;
  const epoch = leading === places[0] ? 7 : 8;
  const memberIn = (region: string) => `${store}-${region}`;
  return {
    name: `${store}-db`,
    epoch,
    phase: "committed",
    primary: { member: memberIn(leading), region: leading },
    holder: memberIn(leading),
    leaseLeftMs: 3_000,
    frozen: false,
    durable: { acknowledgements: 1, standbys: left.slice(1).map(memberIn) },
    members: places.map((region) => ({
      name: memberIn(region),
      region,
      state: !left.includes(region) ? "unknown" : region === leading ? "primary" : "standby",
      role: !left.includes(region) ? "none" : region === leading ? "primary" : "standby",
      lagBytes: left.includes(region) ? 0 : null,
      position: 97_500_059_720,
      epoch,
      streaming: left.includes(region) && region !== leading,
      sealed: false,
      freePercent: 61,
    })),
    takeover: { region: next, needs: "nothing", text: `${next} takes over` },
    holding: "",
  };
}

function regionOf(name: string, isLost: boolean): RegionView {
  return {
    name,
    agent: "http://127.0.0.1:1",
    state: "active",
    agentAlive: !isLost,
    version,
    beatMsAgo: isLost ? 42_000 : 300,
    sees: {},
  };
}

function serviceOf(index: number, isLost: boolean): ServiceView {
  const targets = placesFrom(index);
  const isHurt = isLost && targets.includes(lostRegion);
  return {
    name: `${subjects[index % subjects.length]}-${Math.floor(index / subjects.length) + 1}`,
    mode: "rw",
    level: 0,
    levelName: "",
    levels: index % 4 === 0 ? 2 : 0,
    order: null,
    targets: isHurt ? targets.filter((region) => region !== lostRegion) : targets,
    isDown: false,
    down: isHurt ? [{ region: lostRegion, seenBy: regions.filter((region) => region !== lostRegion) }] : [],
  };
}

const outlookOf = (isLost: boolean): OutlookView => ({
  regions: regions.map((region, index) => {
    if (isLost && region === lostRegion)
      return {
        region,
        severity: "gone",
        writesWithinMs: null,
        effects: ["that region serves nothing now"],
      };
    return {
      region,
      severity: index < storeNames.length ? "pause" : "fine",
      writesWithinMs: index < storeNames.length ? 6_000 : null,
      effects: [
        ...(index < storeNames.length
          ? [`writes to ${storeNames[index]}-db pause: ${regions[(index + 1) % regions.length]} takes over`]
          : []),
        `requests to ${subjects.slice(0, 3).join(", ")} and 72 more go to other regions`,
      ],
    };
  }),
});

const dayMs = 86_400_000;

/** One day of history, in which each check has failed for a few minutes. */
const checks: ChecksView = {
  checks: (
    [
      ["journey", "checkout-1", "buy", 250],
      ["journey", "catalogue-1", "browse", 280],
      ["dependency", "checkout-1", "cards", 100],
    ] as const
  ).map(([kind, service, name, badFrom]) => ({
    kind,
    service,
    name,
    slots: Array.from({ length: 288 }, (_, index) => ({
      at: Date.now() - (288 - index) * 300_000,
      runs: 60,
      failed: badFrom <= index && index < badFrom + 8 ? 20 : 0,
      slowestMs: 130,
    })),
  })),
};

const drills: readonly DrillRecord[] = [
  { failure: "region-kill", daysAgo: 12, recoveredMs: 1_640, isMet: true },
  { failure: "disk-full-at-primary", daysAgo: 20, recoveredMs: 7_200, isMet: false },
  { failure: "etcd-down", daysAgo: 41, recoveredMs: 0, isMet: true },
  { failure: "region-kill", daysAgo: 44, recoveredMs: 1_810, isMet: true },
].map(({ failure, daysAgo, recoveredMs, isMet }) => ({
  schema: 1,
  id: `drill-${daysAgo}`,
  by: "release-bot",
  at: Date.now() - daysAgo * dayMs,
  failure,
  text: "a drill of the bench",
  outcome: isMet ? "met" : "missed",
  problems: [],
  objectives: [
    {
      label: "Longest time without writes",
      unit: "ms",
      atMost: 5_000,
      measured: recoveredMs,
      met: isMet,
    },
  ],
  detectedMs: 900,
  recoveredMs,
  events: [],
  version,
  report: "",
}));

const spread = (of: number, medianMs: number, worstMs: number) => ({ of, medianMs, worstMs });
const trends: TrendsView = {
  availability: 0.9995,
  months: [
    {
      month: "2026-12",
      incidents: {
        count: 3,
        detected: spread(3, 900, 1_200),
        acknowledged: spread(2, 95_000, 240_000),
        recovered: spread(3, 1_700, 6_100),
        failedRequests: 12,
        hurtMs: 9_600,
        budget: 0.0074,
      },
      drills: { count: 2, missed: 1, detected: spread(2, 900, 900), recovered: spread(2, 1_640, 7_200) },
    },
    {
      month: "2026-11",
      incidents: {
        count: 0,
        detected: null,
        acknowledged: null,
        recovered: null,
        failedRequests: 0,
        hurtMs: 0,
        budget: 0,
      },
      drills: { count: 2, missed: 0, detected: spread(2, 900, 900), recovered: spread(2, 0, 1_810) },
    },
  ],
};

/** An agent's full hour of history: a sample every ten seconds, and a change of primary in the middle. */
function recentOf(now: number): RecentView {
  const looks = 360;
  const samples = Array.from({ length: looks }, (_, index) => {
    const stores = storeNames.map((store, number) => {
      const places = placesFrom(number).map((region) => `${store}-${region}`);
      const hasMoved = number === 0 && looks / 2 < index;
      const primary = places[hasMoved ? 1 : 0] as string;
      const behind = places
        .filter((member) => member !== primary)
        .map((member, copy) => [member, { bytes: ((index * (copy + 3)) % 17) * 200_000, replayMs: 0 }]);
      return [`${store}-db`, { epoch: hasMoved ? 7 : 6, primary, behind: Object.fromEntries(behind) }];
    });
    return { at: now - (looks - index) * 10_000, stores: Object.fromEntries(stores) };
  });
  const changes = (["began", "ended"] as const).flatMap((kind, index) =>
    Array.from({ length: serviceCount }, (_, number) => {
      const name = `${subjects[number % subjects.length]}-${Math.floor(number / subjects.length) + 1}`;
      return {
        at: now - 1_800_000 + index * 600_000 + number * 5,
        kind,
        key: `service-down/${name}/${lostRegion}`,
        urgency: "look" as const,
        text: `${name} is down in ${lostRegion}, reported by 7 regions`,
      };
    }),
  );
  return { since: now - looks * 10_000, changes, samples };
}
