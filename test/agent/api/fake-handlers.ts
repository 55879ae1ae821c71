/** Handlers that record their calls, for tests of the API and of its clients. */

import type { ApiEvent, ApiHandlers } from "../../../src/agent/api/handlers.ts";
import type { RequestRecord } from "../../../src/core/model/record.ts";
import type { SecretsView } from "../../../src/core/model/secrets.ts";
import type { RequestBody, StatusView } from "../../../src/core/model/status.ts";
import type { PeerRequest, SealNotice } from "../../../src/ports/peers.ts";
import { problem } from "../../../src/runtime/problem.ts";

const faultOrder = {
  id: "one",
  number: 1,
  region: "west",
  boot: "b",
  by: "x",
  why: "a test",
  at: 1,
  forMs: 1000,
  fault: { kind: "primary-crash", dataStore: "orders-db", epoch: 1 },
  rtoMs: null,
  injectedAt: null,
  result: null,
  ended: null,
} as const;

export const statusView: StatusView = {
  version: "0.2.0",
  topology: "shop",
  mode: "auto",
  profile: "fast",
  region: "eu-west",
  storeSeenMsAgo: 12,
  servedBy: "customers are served by eu-west",
  dataStores: [],
  regions: [],
  services: [],
  routing: null,
  requests: [],
};

export const secretsView: SecretsView = {
  region: "eu-west",
  number: 0,
  last: null,
  problem: "",
  folder: "/etc/holdfast/secrets",
  secrets: [{ name: "app", digest: "0123456789ab", changedAt: 1 }],
  login: "app",
  alsoBefore: [],
  staged: [],
  waitsFor: [],
  members: [],
};

export interface FakeHandlers extends ApiHandlers {
  readonly questions: PeerRequest[];
  readonly notices: SealNotice[];
  readonly records: Map<string, RequestRecord>;
  /** The event listeners that are still open. */
  listening: number;
}

export function fakeHandlers(more: Partial<ApiHandlers> = {}): FakeHandlers {
  const fake: FakeHandlers = {
    questions: [],
    notices: [],
    records: new Map(),
    listening: 0,
    ready: () => ({ ready: true, because: "" }),
    status: () => statusView,
    recent: () => ({ since: 1, changes: [], samples: [] }),
    outcomeHistory: () => null,
    outcomeReport: () => ({ readings: [], unsupported: [], checks: [] }),
    outlook: () => ({ regions: [] }),
    checks: () => ({ checks: [] }),
    sessions: async () => [],
    purgeCaches: async () => [{ edge: "edge-west", isPurged: true, because: "" }],
    review: async () => null,
    actions: async () => [],
    changeReview: async () => "",
    settle: async () => "",
    lostVersions: async () => [],
    settleVersion: async () => "",
    drills: async () => [],
    fileDrill: async () => "",
    faults: () => [],
    injectFault: async () => ({ kind: "ordered", order: faultOrder }),
    queue: async () => ({ ahead: 0, blocker: null }),
    cancelOperation: async (id) => ({
      operation: {
        id,
        kind: "restart",
        dataStores: ["orders"],
        places: [],
        record: "request/r",
        title: "restart of orders",
        by: "ann",
        owner: "ann",
        why: "",
        at: 1,
        progress: "",
        isCancellable: true,
      },
    }),
    requestBackup: async () => null,
    stopFault: async () => ({ kind: "ordered", order: faultOrder }),
    readiness: async () => ({
      at: 1,
      grade: "proven",
      basis: { version: "0.3.0", topology: "t", peakRps: 0, bytes: 0 },
      forecasts: [],
      findings: [],
      assumptions: [],
      standbys: [],
      unprotected: [],
      sharedSuppliers: [],
      savings: [],
    }),
    trends: async () => ({ months: [], availability: null }),
    checkPlans: async () => ({ region: "eu-west", steps: [] }),
    runs: () => [],
    startRun: async () => ({
      kind: "refused",
      problem: problem("HOLDFAST_REQUEST_CONFLICT", "it is under way"),
    }),
    answerRun: async () => ({ kind: "refused", problem: problem("HOLDFAST_REQUEST_UNKNOWN", "no run") }),
    plans: () => ({ region: "eu-west", at: 1, topology: "shop", plans: [], places: [], majority: 2 }),
    acknowledge: async () => "",
    silence: async () => "",
    tryNotifier: async (name) => (name === "on-call" ? "" : null),
    secrets: async () => secretsView,
    changeSecrets: async ({ after }) => ({ kind: "answered", number: after + 1, because: "" }),
    routers: async () => ({ region: "eu-west", wanted: null, tookMs: 1, planes: [] }),
    async submit(id, body) {
      const known = fake.records.get(id);
      if (known !== undefined) return { kind: "accepted", record: known, repeated: true };
      if (body.ifEpoch === 99) {
        return { kind: "refused", problem: problem("HOLDFAST_REQUEST_CONFLICT", "the epoch is 7, not 99") };
      }
      const record = recordOf(id, body);
      fake.records.set(id, record);
      return { kind: "accepted", record, repeated: false };
    },
    degrade: async (service, { level, forMs, by, why }) => ({
      kind: "ordered",
      record: {
        schema: 1,
        service,
        order: { number: 1, level, forMs, by, why, at: 0, ended: null },
        before: [],
      },
    }),
    drain: async (region, { service, percent, forMs, by, why }) => ({
      kind: "ordered",
      record: {
        schema: 1,
        region,
        service,
        order: { number: 1, percent, forMs, by, why, at: 0, ended: null },
        before: [],
      },
    }),
    request: (id) => fake.records.get(id) ?? null,
    incidents: () => [
      { id: "i1", title: "eu-west is down", beganAt: "2026-11-21T00:00:00Z", status: "closed" },
    ],
    incident: async (id) => (id === "i1" ? { id } : null),
    seal: (notice) => void fake.notices.push(notice),
    majorUpgrades: () => [],
    upgradeMajor: async (body) => ({
      kind: "succeeded",
      record: {
        ...body,
        schema: 1,
        action: "check",
        at: 0,
        epoch: 1,
        primary: "pg-west",
        phase: "checking",
        members: {},
        failure: "",
      },
    }),
    hotPages: () => Promise.resolve([]),
    refreshCopy: () => Promise.resolve({ role: "replica", lagMs: 0, hasPosition: false, problem: "" }),
    topUpCache: () => Promise.resolve({ isDone: true }),
    upgradePiece: () => Promise.resolve(null),
    wal: () => Promise.resolve(null),
    async peer(question) {
      fake.questions.push(question);
      return question.epoch === 7 ? { kind: "promised" } : { kind: "refused", because: "I see the store" };
    },
    metrics: () => "# TYPE holdfast_epoch gauge\nholdfast_epoch 7\n",
    async *events(signal): AsyncGenerator<ApiEvent> {
      fake.listening += 1;
      try {
        yield { id: "1", kind: "status", data: { epoch: 7 } };
        await new Promise<void>((resolve) => {
          if (signal.aborted) resolve();
          signal.addEventListener("abort", () => resolve(), { once: true });
        });
      } finally {
        fake.listening -= 1;
      }
    },
    ...more,
  };
  return fake;
}

function recordOf(id: string, body: RequestBody): RequestRecord {
  return { schema: 1, id, ...body, at: 0, status: "pending", detail: "" };
}
