/** Health probes: their frequency, extra probes after a change, and the events sent to the machine. */

import assert from "node:assert/strict";
import { afterEach, beforeEach, mock, test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { startProbing } from "../../src/agent/checks/probing.ts";
import { withProblems } from "../../src/agent/status/service-view.ts";
import type { AgentEventBody } from "../../src/core/machine/event.ts";
import type { ServiceView } from "../../src/core/model/status.ts";
import type { Service } from "../../src/core/model/topology.ts";
import { conditionsOf } from "../../src/core/review/conditions.ts";
import { instanceChecks } from "../../src/core/traffic/health-state.ts";
import { plainShape, topologyOf } from "../../src/sim/shapes.ts";
import { statusView } from "./api/fake-handlers.ts";

const everyMs = 1000;
let stopping = new AbortController();

beforeEach(() => {
  mock.timers.enable({ apis: ["setTimeout", "Date"], now: 1000 });
  stopping = new AbortController();
});
afterEach(() => {
  stopping.abort();
  mock.timers.reset();
});

/** Each service runs in three regions, at `urlOf`. */
function servicesAt(count: number, urlOf: (service: number, region: string) => string): Service[] {
  const [service] = topologyOf(plainShape).services as [Service];
  return Array.from({ length: count }, (_, index) => ({
    ...service,
    name: `s${index}`,
    endpoints: service.endpoints.map((endpoint) => ({ ...endpoint, url: urlOf(index, endpoint.region) })),
  }));
}

function start(services: readonly Service[], isCautious = false) {
  const looks: { readonly url: string; readonly at: number; readonly timeoutMs: number }[] = [];
  const told: Extract<AgentEventBody, { kind: "sighted" }>[] = [];
  const slow = new Set<string>();
  const broken = new Set<string>();
  const problems = new Map<string, string>();
  void startProbing({
    services,
    problems,
    everyMs,
    isCautious,
    hasSlowRequest: (target) => slow.has(target.split("/")[0]!),
    clock: { ...systemClock, now: () => Date.now() },
    prober: {
      http: async (url, timeoutMs) => {
        looks.push({ url, at: Date.now(), timeoutMs });
        if (url.includes("busy")) return { ok: false, tookMs: timeoutMs, problem: "late", wasAccepted: true };
        const ok = ![...broken].some((part) => url.includes(part));
        return { ok, tookMs: 0, problem: ok ? "" : `GET ${url}: status 400` };
      },
    },
    dispatch: (event) => {
      if (event.kind === "sighted") told.push(event);
    },
    signal: stopping.signal,
  });
  const pass = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 20) {
      mock.timers.tick(20);
      await turn();
    }
  };
  return { looks, told, slow, broken, problems, pass };
}

test("a few endpoints are each probed every second, and unchanged results produce one event", async () => {
  const { looks, told, pass } = start(servicesAt(1, (_, region) => `http://${region}`));
  await pass(10_000);
  assert.ok(27 <= looks.length && looks.length <= 33, `${looks.length} looks in 10 s`);
  assert.deepEqual(told, [{ kind: "sighted", sees: {}, unlisted: "up" }]);
});

test("a check gets its declared timeout but at least 1 s, and without one 3 s under a cautious lease", async () => {
  const [plain] = servicesAt(1, (_, region) => `http://${region}`) as [Service];
  const declaring = (timeoutMs: number) => ({
    ...plain,
    traffic: { checks: { ...instanceChecks, timeoutMs } },
  });
  const runs = [
    start([plain]),
    start([plain], true),
    start([declaring(100)]),
    start([declaring(2000)], true),
  ];
  await runs[0]?.pass(100);
  assert.deepEqual(
    runs.map(({ looks }) => looks[0]?.timeoutMs),
    [1000, 3000, 1000, 2000],
  );
});

test("services behind one address are probed once for all of them", async () => {
  const { looks, told, broken, pass } = start(servicesAt(2000, (_, region) => `http://${region}`));
  await pass(2000);
  assert.ok(looks.length <= 9, `${looks.length} looks`);
  broken.add("//east");
  await pass(5000);
  assert.deepEqual(
    told.slice(1).map(({ sees }) => [Object.keys(sees).length, sees["s7/east"]]),
    [
      [2000, "suspected"],
      [2000, "down"],
    ],
  );
});

test("thousands of endpoints are probed at an even rate of a hundred a second", async () => {
  const { looks, pass } = start(servicesAt(1000, (service, region) => `http://${region}/${service}`));
  await pass(20_000);
  looks.length = 0;
  const busiest = new Map<number, number>();
  await pass(10_000);
  for (const { at } of looks) busiest.set(Math.floor(at / 100), (busiest.get(Math.floor(at / 100)) ?? 0) + 1);
  assert.ok(800 <= looks.length && looks.length <= 1200, `${looks.length} looks in 10 s`);
  assert.ok(Math.max(...busiest.values()) <= 32, `${Math.max(...busiest.values())} looks in 100 ms`);
});

test("the loss of a region with a thousand services is detected within 30 s, and its recovery within 60 s", async () => {
  const { told, broken, pass } = start(servicesAt(1000, (service, region) => `http://${region}/${service}`));
  const sees: Record<string, string> = {};
  const count = (observation: string) => {
    for (const event of told.splice(0)) Object.assign(sees, event.sees);
    return Object.values(sees).filter((seen) => seen === observation).length;
  };
  await pass(20_000);
  broken.add("//east");
  await pass(30_000);
  assert.equal(count("down"), 1000);
  broken.clear();
  await pass(60_000);
  assert.equal(count("down"), 0);
});

test("the status shows the response to a failing health check until it passes again", async () => {
  const { broken, problems, pass } = start(servicesAt(1, (_, region) => `http://${region}`));
  const advice = (isDown: boolean) => {
    const service: ServiceView = {
      name: "s0",
      mode: "rw",
      level: 0,
      levelName: "",
      levels: 0,
      order: null,
      targets: ["east"],
      isDown,
      down: [{ region: "east", seenBy: ["east"] }],
    };
    const conditions = conditionsOf(withProblems({ ...statusView, services: [service] }, problems));
    return conditions.find(({ key }) => key.startsWith("service-down/s0"))?.advice;
  };
  broken.add("//east");
  await pass(4000);
  assert.equal(advice(true), "check the service itself: GET http://east/health: status 400");
  assert.equal(advice(false), "check the service there: GET http://east/health: status 400");
  broken.clear();
  await pass(2000);
  assert.equal(problems.size, 0);
});

test("an instance that accepts a check without responding gets a longer timeout for the next", async () => {
  const { looks, pass } = start(servicesAt(1, () => "http://busy"));
  await pass(1500);
  assert.deepEqual(
    looks.map(({ timeoutMs }) => timeoutMs),
    [1000, 6000],
  );
});

test("a health check's timeout is ignored while the service has slow requests, but not if the check fails or the service is already down", async () => {
  const { told, slow, broken, pass } = start(
    servicesAt(2, (index) => (index === 0 ? "http://busy" : "http://bad")),
  );
  const observationsOf = (service: string) =>
    told.flatMap(({ sees }) =>
      Object.entries(sees).flatMap(([key, observation]) => (key.startsWith(service) ? observation : [])),
    );
  broken.add("bad");
  slow.add("s0").add("s1");
  await pass(5000);
  assert.deepEqual([observationsOf("s0"), observationsOf("s1").at(-1)], [[], "down"]);
  slow.clear();
  await pass(4000);
  slow.add("s0");
  await pass(7000);
  assert.equal(observationsOf("s0").at(-1), "down");
});
