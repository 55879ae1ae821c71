/** Holds and retries in systems of several services, over random call graphs and faults. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type CallWorld, errorKinds, faultKinds, runCalls } from "../../sim/traffic/calls/world.ts";
import { isThorough } from "../../thorough.ts";

const numRuns = isThorough ? 300 : 10;
const defaults = { callTimeoutMs: 3000, sheds: false, isDeclared: true };

/** Each service but the first has one or two earlier ones as callers. */
const graphs = fc
  .array(
    fc.record({
      callers: fc.uniqueArray(fc.nat(2), { minLength: 1, maxLength: 2 }),
      isOptional: fc.nat(3).map((draw) => draw === 3),
      onError: fc.constantFrom(...errorKinds),
      sharesInstances: fc.boolean(),
    }),
    { minLength: 2, maxLength: 6 },
  )
  .map((nodes) =>
    nodes.map(({ onError, sharesInstances }, at) => ({
      name: `s${at}`,
      onError,
      port: sharesInstances ? 0 : at,
      calls: nodes.flatMap(({ callers, isOptional }, callee) =>
        at < callee && callers.some((back) => Math.max(0, callee - 1 - back) === at)
          ? { service: `s${callee}`, isOptional }
          : [],
      ),
    })),
  );

function worlds(kinds: readonly (typeof faultKinds)[number][], forMaxMs: number): fc.Arbitrary<CallWorld> {
  return graphs.chain((services) => {
    const fault = fc.record({
      service: fc.constantFrom(...services.map(({ name }) => name)),
      kind: fc.constantFrom(...kinds),
      fromMs: fc.nat(5000),
      forMs: fc.integer({ min: 100, max: forMaxMs }),
    });
    return fc.record({
      services: fc.constant(services),
      faults: fc.array(fault, { minLength: 1, maxLength: 3 }),
      callTimeoutMs: fc.constantFrom(1000, 3000, 30_000),
      sheds: fc.boolean(),
      isDeclared: fc.constant(true),
    });
  });
}

/** How often the application calls the service for one request of a user. */
function callsPerRequest({ services }: CallWorld, name: string): number {
  const callers = services.filter(({ calls }) => calls.some(({ service }) => service === name));
  return Math.max(
    1,
    callers.reduce((sum, caller) => sum + callsPerRequest({ services } as CallWorld, caller.name), 0),
  );
}

async function amplificationOf(world: CallWorld): Promise<number> {
  const { users, results, work, active } = await runCalls(world);
  assert.deepEqual([results.length, active], [users, 0], "every request ends");
  return Math.max(...[...work].map(([name, { length }]) => length / users / callsPerRequest(world, name)));
}

function chain(
  length: number,
  onError: (typeof errorKinds)[number],
  isOptional = false,
): CallWorld["services"] {
  return Array.from({ length }, (_, at) => ({
    name: `s${at}`,
    onError,
    port: at,
    calls: at + 1 < length ? [{ service: `s${at + 1}`, isOptional: isOptional && at === 0 }] : [],
  }));
}

test("BUDGET-5: no service gets more than twice the work that users cause, and every request ends", async (context) => {
  let highest = 0;
  const property = fc.property(worlds(faultKinds, 30_000), async (world) => {
    const amplification = await amplificationOf(world);
    highest = Math.max(highest, amplification);
    assert.ok(amplification <= 2, `${amplification} times`);
  });
  await fc.assert(property, { numRuns });
  context.diagnostic(`at most ${highest.toFixed(2)} times in ${numRuns} worlds`);
});

test("BUDGET-5: retries multiply along a chain only if its calls are not declared", async () => {
  const faults = [{ service: "s4", kind: "502", fromMs: 0, forMs: 60_000 }] as const;
  const world = { ...defaults, services: chain(5, "502"), faults };
  assert.ok((await amplificationOf(world)) <= 2);
  assert.ok(2 < (await amplificationOf({ ...world, isDeclared: false })));
});

test("HOLD-6: holds do not wait for each other, so service resumes after the last failover without any timeout", async () => {
  const property = fc.property(worlds(["failover"], 4000), async (world) => {
    const endedAt = Math.max(...world.faults.map(({ fromMs, forMs }) => fromMs + forMs));
    const { results } = await runCalls(world);
    const late = results.filter(
      ({ sentAt, tookMs, status }) => endedAt < sentAt && (status !== 200 || 5000 < tookMs),
    );
    assert.deepEqual(late.slice(0, 3), []);
  });
  await fc.assert(property, { numRuns });
});

test("HOLD-4: requests wait at the first edge for the primary of an indirect callee, and none fails", async () => {
  const faults = [{ service: "s2", kind: "failover", fromMs: 2050, forMs: 12_000 }] as const;
  const { results, work } = await runCalls({ ...defaults, services: chain(3, "500"), faults });
  assert.deepEqual(
    results.filter(({ status }) => status !== 200),
    [],
  );
  assert.deepEqual(
    work.get("s0")?.filter((at) => 2050 < at && at < 14_050),
    [],
  );
});

test("HOLD-4: requests also wait for their own primary if it was lost with the callee's, and returns later", async () => {
  const faults = [
    { service: "s0", kind: "failover", fromMs: 2050, forMs: 9000 },
    { service: "s1", kind: "failover", fromMs: 2050, forMs: 6000 },
  ] as const;
  const { results, work } = await runCalls({ ...defaults, services: chain(2, "500"), faults });
  assert.equal(results.filter(({ status }) => status !== 200).length, 0);
  assert.equal(work.get("s0")?.filter((at) => 2050 < at && at < 11_050).length, 0);
});

test("HOLD-7: no read fails whose call timed out before the callee's primary was known to hang", async () => {
  const faults = [
    { service: "s1", kind: "hung", fromMs: 1000, forMs: 4500 },
    { service: "s1", kind: "failover", fromMs: 5500, forMs: 4000 },
  ] as const;
  const { results } = await runCalls({ ...defaults, services: chain(2, "500"), faults });
  assert.equal(results.filter(({ sentAt, status }) => sentAt % 500 !== 0 && status !== 200).length, 0);
});

test("BUDGET-6: no read fails that was sent before the edge noticed the loss of a callee's primary", async () => {
  const faults = [
    { service: "s1", kind: "hung", fromMs: 1000, forMs: 2900 },
    { service: "s1", kind: "failover", fromMs: 3900, forMs: 4000 },
  ] as const;
  for (const length of [2, 5]) {
    const { results } = await runCalls({ ...defaults, services: chain(length, "500"), faults });
    const reads = results.filter(({ sentAt }) => sentAt % 500 !== 0);
    assert.equal(reads.filter(({ status, tookMs }) => status !== 200 || 8000 < tookMs).length, 0);
  }
});

test("HOLD-4: requests are sent when the callee's primary stays away", async () => {
  const faults = [{ service: "s1", kind: "failover", fromMs: 0, forMs: 200_000 }] as const;
  const { work } = await runCalls({ ...defaults, services: chain(2, "500"), faults });
  assert.equal(Math.round(work.get("s0")![0]! / 1000), 30);
});

for (const [service, kind] of [
  ["s1", "down"],
  ["s1", "hung"],
  ["s1", "failover"],
  ["s2", "failover"],
] as const)
  test(`HOLD-5: behind an optional call, ${service} with the fault "${kind}" soon delays no read, and is used again afterwards`, async () => {
    const faults = [{ service, kind, fromMs: 1000, forMs: 12_000 }];
    const { results, work } = await runCalls({
      ...defaults,
      services: chain(3, "500", true),
      faults,
      callTimeoutMs: 30_000,
    });
    const reads = results.filter(({ sentAt }) => 4000 < sentAt && sentAt % 500 !== 0);
    assert.deepEqual(
      reads.filter(({ status, tookMs }) => status !== 200 || 50 < tookMs),
      [],
    );
    assert.equal(work.get("s2")?.filter((at) => 16_000 <= at).length, 40);
  });
