/** A region with a Holdfast edge and an HAProxy: both apply each table, and one that loses it is repaired. */

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { EdgeRouter } from "../../../src/adapters/edge/edge-router.ts";
import { HaproxyRouter } from "../../../src/adapters/haproxy/haproxy-router.ts";
import { type HaproxyLayout, socketPathOf } from "../../../src/adapters/haproxy/layout.ts";
import { prepareFiles } from "../../../src/adapters/haproxy/prepare.ts";
import { RuntimeSocket } from "../../../src/adapters/haproxy/runtime-socket.ts";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { freePort } from "../../../src/adapters/system/free-port.ts";
import { neighboursRound } from "../../../src/agent/checks/rounds.ts";
import type { AgentParts } from "../../../src/agent/parts.ts";
import { createPlanes, type Plane, type Planes } from "../../../src/agent/planes.ts";
import type { AgentEventBody } from "../../../src/core/machine/event.ts";
import type { SignedTable } from "../../../src/core/model/routing.ts";
import type { PlaneView } from "../../../src/core/model/traffic/data-plane.ts";
import { accept } from "../../../src/core/traffic/accept.ts";
import { orderTargets } from "../../../src/core/traffic/choose.ts";
import { sha256, verifyTable } from "../../../src/edge/table/signature.ts";
import type { ApplyOutcome } from "../../../src/ports/router.ts";
import { skip, startHaproxy } from "../../adapters/haproxy/place.ts";
import { edgeConfig, folder, startProcess, until } from "../../edge/parts/edges.ts";
import { startOrigin } from "../../edge/parts/origins.ts";
import { adminToken, keys, service, signed, table, target } from "../../edge/parts/tables.ts";
import { timedRuntime } from "../../runtime/runtimes.ts";

const soon = () => AbortSignal.timeout(10_000);

interface Logged {
  readonly planes: Planes;
  readonly log: readonly string[];
}

function watch(...planes: readonly Plane[]): Logged {
  const log: string[] = [];
  const clock = { ...systemClock, now: () => performance.now() };
  return {
    planes: createPlanes({
      region: "west",
      planes,
      clock,
      log: (level, text) => log.push(`${level}: ${text}`),
    }),
    log,
  };
}

function haproxyPlane(layout: HaproxyLayout): Plane {
  const router = new HaproxyRouter(layout, {
    verify: (signedTable) => verifyTable(signedTable, keys),
    accept: (current, next) => accept(current, next, sha256),
    order: (of, { targets, allow }) =>
      orderTargets({ table: of, targets, allow, ownRegion: "west", isEjected: () => false }),
  });
  return { name: layout.name, kind: "haproxy", router };
}

function edgePlane(admin: string): Plane {
  const { hostname, port } = new URL(admin);
  const router = new EdgeRouter({ admin: { host: hostname, port: Number(port) }, token: adminToken });
  return { name: "edge-west", kind: "edge", router };
}

test("both data planes apply each table, and one that is down is reported and repaired when it returns", {
  skip,
}, async () => {
  await using west = await startOrigin((_request, response) => response.end("west"));
  await using central = await startOrigin((_request, response) => response.end("central"));
  const targets = [target("west", west.port), target("central", central.port)];
  using edgeState = folder();
  using haproxyState = folder();
  const bind = { host: "127.0.0.1", port: await freePort() };
  const services = [{ name: "orders", targets, tryTimeoutMs: 2000 }];
  const layout = { name: "haproxy-west", region: "west", bind, folder: haproxyState.path, services };
  assert.equal(await prepareFiles(layout), "written");
  await using edge = await startProcess(edgeConfig(edgeState.path));
  let haproxy = await startHaproxy(layout);
  const { planes, log } = watch(edgePlane(edge.admin), haproxyPlane(layout));
  const drained = { west: "drained", central: "active", east: "standby" } as const;
  const make = (generation: number, regions = {}): SignedTable =>
    signed(table(generation, { services: { orders: service(targets) }, ...regions }));
  const states = async () => (await planes.view(soon())).planes.map(({ state }) => state).join();
  // A check can time out on a busy machine, so poll for the state.
  const becomes = (expected: string) =>
    until(async () => (await states()) === expected, `the planes are ${expected}`, 30_000);
  const applied = (next: SignedTable) =>
    until(() => planes.apply(next, soon()), `both took table ${next.table.generation}`, 30_000);
  const answers = async () =>
    Promise.all([edge.http, `http://127.0.0.1:${bind.port}`].map(async (url) => (await fetch(url)).text()));
  try {
    await becomes("behind,behind");
    await applied(make(1));
    await becomes("current,current");
    assert.deepEqual(await answers(), ["west", "west"]);

    // A manual change.
    const socket = new RuntimeSocket(socketPathOf(layout));
    await socket.order("set server service-orders/west-1 state maint", soon());
    await becomes("current,drifted");
    let repaired: PlaneView | undefined;
    await until(
      async () => {
        await planes.check(soon());
        repaired = (await planes.view(soon())).planes[1];
        return repaired?.state === "current" && repaired.mended > 0;
      },
      "it is put right",
      30_000,
    );
    assert.equal(repaired?.mendedLast, "service-orders/west-1 is not ready");

    // One data plane is down. The other applies the table, and the failure is reported once.
    await haproxy[Symbol.asyncDispose]();
    assert.equal(await planes.apply(make(2, { regions: drained }), soon()), false);
    assert.equal(await planes.apply(make(2, { regions: drained }), soon()), false);
    await becomes("current,unreachable");
    const named = log.filter((line) => line.includes("haproxy-west") && line.includes("may or may not use"));
    assert.equal(named.length, 1, log.join("\n"));

    // It returns with an older table from its disk.
    haproxy = await startHaproxy(layout);
    await until(
      async () => {
        await planes.check(soon());
        return (await states()) === "current,current";
      },
      "it is given the newest table",
      30_000,
    );
    await until(async () => (await answers()).join() === "central,central", "both serve from central");
    await applied(make(2, { regions: drained }));
  } finally {
    await haproxy[Symbol.asyncDispose]();
    await planes.close();
  }
});

test("an edge with a newer table than a restored control store reports its generation", async () => {
  using state = folder();
  const admin = { host: "127.0.0.1", port: await freePort() };
  await using _edge = await startProcess(edgeConfig(state.path, { admin }));
  const { planes } = watch(edgePlane(`http://127.0.0.1:${admin.port}`));
  try {
    const applied = async (generation: number, port: number) => {
      const services = { orders: service([target("west", port)]) };
      assert.equal(await planes.apply(signed(table(generation, { services })), soon()), true);
      return planes.ahead();
    };
    assert.equal(await applied(7, 1), 0);
    assert.equal(await applied(5, 2), 7);
    assert.equal(await applied(7, 2), 8, "another table of that generation does not do either");
    assert.equal(await applied(8, 2), 0);
  } finally {
    await planes.close();
  }
});

test("an edge in a region without an agent also reports its newer table, although no agent waits for it", async () => {
  using state = folder();
  const admin = { host: "127.0.0.1", port: await freePort() };
  await using _edge = await startProcess(edgeConfig(state.path, { admin }));
  const { planes } = watch({ ...edgePlane(`http://127.0.0.1:${admin.port}`), isAway: true });
  const services = { orders: service([target("west", 1)]) };
  const by = (generation: number) => signed({ ...table(generation, { services }), issuedBy: "west" });
  const reported: AgentEventBody[] = [];
  const stopping = new AbortController();
  const parts = { planes, members: new Map() } as unknown as AgentParts;
  const hasTaken = async () => (await planes.view(soon())).planes[0]?.table?.generation === 7;
  try {
    await planes.apply(by(7), soon());
    await until(hasTaken, "it has table 7", 30_000);
    await planes.apply(by(5), soon());
    const runtime = timedRuntime({}, stopping.signal);
    neighboursRound(parts, 10, (event) => reported.push(event), runtime);
    const isTold = async () =>
      reported.some((event) => event.kind === "table-applied" && event.generation === 7);
    await until(isTold, "the machine learns of table 7", 5000);
    stopping.abort();
    await runtime.ended;
  } finally {
    stopping.abort();
    await planes.close();
  }
});

test("an edge that lost its disk is given the table again, with no new one published", async () => {
  await using west = await startOrigin((_request, response) => response.end("west"));
  using state = folder();
  const admin = { host: "127.0.0.1", port: await freePort() };
  const config = edgeConfig(state.path, { admin });
  let edge = await startProcess(config);
  const { planes } = watch(edgePlane(`http://127.0.0.1:${admin.port}`));
  try {
    const services = { orders: service([target("west", west.port)]) };
    assert.equal(await planes.apply(signed(table(7, { services })), soon()), true);
    await edge[Symbol.asyncDispose]();
    rmSync(join(state.path, "tables"), { recursive: true });
    edge = await startProcess(config);
    assert.equal((await fetch(edge.http)).status, 503);
    await planes.check(soon());
    assert.equal(await (await fetch(edge.http)).text(), "west");
    const [plane] = (await planes.view(soon())).planes;
    assert.deepEqual([plane?.state, plane?.mendedLast], ["current", "the data plane has no routing table"]);
  } finally {
    await edge[Symbol.asyncDispose]();
    await planes.close();
  }
});

test("an edge counts as unresponsive after 90 s without a response, even if it never responded, until it does", async () => {
  using state = folder();
  const admin = { host: "127.0.0.1", port: await freePort() };
  let now = 0;
  const plane = edgePlane(`http://127.0.0.1:${admin.port}`);
  const all = [plane, { ...edgePlane(`http://127.0.0.1:${admin.port}`), name: "far", isAway: true }];
  const planes = createPlanes({
    region: "west",
    planes: all,
    clock: { ...systemClock, now: () => now },
    log: () => undefined,
  });
  const silentAt = async (at: number) => {
    now = at;
    await planes.check(soon());
    return planes.silent();
  };
  assert.deepEqual(await silentAt(89_000), []);
  assert.deepEqual(await silentAt(91_000), ["edge-west"]);
  await using _edge = await startProcess(edgeConfig(state.path, { admin }));
  assert.deepEqual(await silentAt(92_000), []);
  await planes.close();
});

test("a table counts as applied only when every plane has it, or a later one", async () => {
  const table1 = signed(table(5, { services: { orders: service([target("west", 1)]) } }));
  const applied = { kind: "applied", generation: 5 } as const;
  const rows: readonly (readonly [outcomes: readonly ApplyOutcome[], all: boolean])[] = [
    [[applied], true],
    [[applied, { kind: "unchanged", generation: 5 }], true],
    [[applied, { kind: "refused", because: "older", generation: 6 }], true],
    [[applied, { kind: "refused", because: "no slot", generation: 4 }], false],
    [[applied, { kind: "unknown", because: "no answer" }], false],
    [[], true],
  ];
  for (const [outcomes, all] of rows) {
    const { planes } = watch(
      ...outcomes.map((outcome, at): Plane => {
        const never = () => Promise.reject(new Error("not asked for"));
        const abilities = {} as Plane["router"]["abilities"];
        const apply = () => Promise.resolve(outcome);
        const close = () => Promise.resolve();
        return {
          name: `plane-${at}`,
          kind: "edge",
          router: { abilities, apply, current: never, inspect: never, close },
        };
      }),
    );
    assert.equal(await planes.apply(table1, soon()), all, JSON.stringify(outcomes));
  }
});

test("a data plane that refuses a table gives the reason, and is not counted as repaired", async () => {
  const abilities = {} as Plane["router"]["abilities"];
  const refused = { kind: "refused", because: "no slot for it", generation: 4 } as const;
  const { planes, log } = watch({
    name: "haproxy-west",
    kind: "haproxy",
    router: {
      abilities,
      apply: () => Promise.resolve(refused),
      current: () => Promise.resolve(null),
      inspect: () => Promise.resolve({ table: { epoch: 1, generation: 4, digest: "" }, drift: [] }),
      close: () => Promise.resolve(),
    },
  });
  const next = signed(table(5, { services: { orders: service([target("west", 1)]) } }));
  for (let n = 0; n < 3; n++) await planes.apply(next, soon());
  await planes.check(soon());
  const [plane] = (await planes.view(soon())).planes;
  assert.deepEqual([plane?.state, plane?.because, plane?.mended], ["refused", "no slot for it", 0]);
  assert.deepEqual(log, ["alarm: the data plane haproxy-west refuses routing table 5: no slot for it"]);
});

test("a slow data plane gets one apply at a time, however often it is asked", async () => {
  let asked = 0;
  let answer: (outcome: ApplyOutcome) => void = () => undefined;
  const { planes } = watch({
    name: "haproxy-west",
    kind: "haproxy",
    router: {
      abilities: {} as Plane["router"]["abilities"],
      apply: () => {
        asked++;
        return new Promise((resolve) => {
          answer = resolve;
        });
      },
      current: () => Promise.resolve(null),
      inspect: () => Promise.resolve({ table: null, drift: [] }),
      close: () => Promise.resolve(),
    },
  });
  const next = signed(table(5, { services: { orders: service([target("west", 1)]) } }));
  const took = Array.from({ length: 10 }, () => planes.apply(next, soon()));
  answer({ kind: "applied", generation: 5 });
  assert.deepEqual(new Set(await Promise.all(took)), new Set([true]));
  assert.equal(asked, 1);
});

test("an edge without an agent gets each table from its publisher or at the next check, and no agent waits for it", async () => {
  const taken: number[] = [];
  let has: number | null = null;
  const { planes } = watch({
    name: "edge-away",
    kind: "edge",
    isAway: true,
    router: {
      abilities: {} as Plane["router"]["abilities"],
      apply: ({ table: { generation } }) => {
        taken.push(generation);
        has = generation;
        // It never confirms the table.
        return new Promise((resolve) => setTimeout(resolve, 20, { kind: "unknown", because: "no answer" }));
      },
      current: () => Promise.resolve(null),
      inspect: () =>
        Promise.resolve({
          table: has === null ? null : { epoch: 1, generation: has, digest: "" },
          drift: [],
        }),
      close: () => Promise.resolve(),
    },
  });
  const by = (issuedBy: string, generation: number) =>
    signed({ ...table(generation, { services: {} }), issuedBy });
  assert.equal(await planes.apply(by("central", 4), soon()), true);
  assert.deepEqual(taken, []);
  await planes.check(soon());
  assert.deepEqual(taken, [4]);
  await planes.check(soon());
  assert.deepEqual(taken, [4]);
  assert.equal(await planes.apply(by("west", 5), soon()), true);
  assert.deepEqual(taken, [4, 5]);
});
