/**
 * A region dies under load: servers receive less than 1.2 times the clients' requests, and stay within their
 * limits.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Pool } from "undici";
import type { TrafficRules } from "../../../src/core/model/traffic/traffic.ts";
import { edgeConfig, folder, startHere, until } from "../../edge/parts/edges.ts";
import { type Listener, startOrigin, startOriginProcess } from "../../edge/parts/origins.ts";
import { service, signed, table, target } from "../../edge/parts/tables.ts";

const limit = 20;
const bulkhead: TrafficRules = { bulkhead: { connections: limit, pending: 64, requests: limit } };

/** Counts the total and concurrent requests before it handles them. */
function counted(listener: Listener): {
  readonly listener: Listener;
  readonly seen: { all: number; most: number };
} {
  const seen = { all: 0, most: 0 };
  let now = 0;
  return {
    seen,
    listener: (request, response) => {
      seen.all++;
      seen.most = Math.max(seen.most, ++now);
      response.on("close", () => now--);
      return listener(request, response);
    },
  };
}

/** Sends `total` GETs from `clients` concurrent clients. Returns the statuses, and the attempts that the responses report. */
async function load(
  base: string,
  clients: number,
  total: number,
  onAnswer: (count: number) => void = () => undefined,
) {
  const pool = new Pool(base, { connections: clients });
  const statuses = new Map<number, number>();
  let [begun, answered, tries] = [0, 0, 0];
  const one = async (): Promise<void> => {
    while (begun < total) {
      begun++;
      const { statusCode, headers, body } = await pool.request({ method: "GET", path: "/" });
      await body.dump();
      statuses.set(statusCode, (statuses.get(statusCode) ?? 0) + 1);
      tries += Number(headers["x-holdfast-tries"]);
      onAnswer(++answered);
    }
  };
  try {
    await Promise.all(Array.from({ length: clients }, one));
  } finally {
    await pool.destroy();
  }
  return { statuses, tries };
}

/** Three a second over ten seconds: the retries allowed in addition to a fifth of the requests (see `RetryCounter`). */
const floor = 30;

/** Both regions serve, and `west` gets the signal after a quarter of 4000 requests. Returns the outcomes. */
async function loseUnderLoad(signal: NodeJS.Signals, central: Listener) {
  using state = folder();
  await using west = await startOriginProcess("west");
  const { listener, seen } = counted(central);
  await using other = await startOrigin(listener);
  await using edge = await startHere(edgeConfig(state.path));
  const route = service([target("west", west.port), target("central", other.port)], { traffic: bulkhead });
  await edge.apply(signed(table(1, { services: { orders: route } })));
  const total = 4000;
  const { statuses, tries } = await load(edge.http, 64, total, (count) => {
    if (count === total / 4) west.child.kill(signal);
  });
  return { total, statuses, tries, central: seen };
}

test("when a region dies under load, no request fails, attempts stay below 1.2 per request, and the other region stays within its limit", async () => {
  const lost = await loseUnderLoad("SIGKILL", (_request, response) =>
    setTimeout(() => response.end("central"), 2),
  );
  assert.deepEqual([...lost.statuses], [[200, lost.total]]);
  assert.ok(lost.tries <= 1.2 * lost.total, `${lost.tries} tries for ${lost.total} requests`);
  assert.ok(lost.central.all > 1000, "the other took over");
  assert.ok(lost.central.most <= limit, `${lost.central.most} at once`);
});

test("when a region stops responding under load, no request fails and attempts stay below 1.2 per request", async () => {
  const lost = await loseUnderLoad("SIGSTOP", (_request, response) => response.end("central"));
  assert.deepEqual([...lost.statuses], [[200, lost.total]]);
  assert.ok(lost.tries <= 1.2 * lost.total, `${lost.tries} tries for ${lost.total} requests`);
  assert.ok(lost.central.most <= limit, `${lost.central.most} at once`);
});

test("regions that fail two of three requests get at most 1.2 attempts per request, although no circuit breaker opens", async () => {
  using state = folder();
  // Two errors, then a success, so there are never three consecutive failures.
  const grey = (): ReturnType<typeof counted> => {
    let n = 0;
    return counted((_request, response) => {
      response.statusCode = n++ % 3 === 0 ? 200 : 502;
      response.end();
    });
  };
  const [one, other] = [grey(), grey()];
  await using west = await startOrigin(one.listener);
  await using central = await startOrigin(other.listener);
  await using edge = await startHere(edgeConfig(state.path));
  const route = service([target("west", west.port), target("central", central.port)]);
  await edge.apply(signed(table(1, { services: { orders: route } })));
  const total = 3000;
  const { statuses } = await load(edge.http, 8, total);
  const offered = one.seen.all + other.seen.all;
  assert.ok(offered <= 1.2 * total + floor, `${offered} offered for ${total} requests`);
  assert.ok(offered > 1.1 * total, `${offered} attempts: the retry budget was not used`);
  assert.deepEqual([...statuses.keys()].sort(), [200, 502]);
});

test("hedged requests count against the retry budget when all targets are slow", async () => {
  using state = folder();
  let isSlow = false;
  const answer: Listener = (_request, response) => setTimeout(() => response.end("ok"), isSlow ? 40 : 0);
  const [one, other] = [counted(answer), counted(answer)];
  await using west = await startOrigin(one.listener);
  await using central = await startOrigin(other.listener);
  await using edge = await startHere(edgeConfig(state.path));
  const route = service([target("west", west.port), target("central", central.port)], {
    traffic: { hedge: { after: 0.9 } },
  });
  await edge.apply(signed(table(1, { services: { orders: route } })));
  const total = 2000;
  await load(edge.http, 16, total, (count) => {
    if (count === 500) isSlow = true;
  });
  await until(async () => /hedges_total [1-9]/.test(await edge.metrics()), "some were hedged");
  const offered = one.seen.all + other.seen.all;
  assert.ok(offered <= 1.2 * total + floor, `${offered} offered for ${total} requests`);
});
