/** Gate orders that share a request behave like separate ones, also at an edge of an older version. */
import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { IncomingMessage } from "node:http";
import { test } from "node:test";
import { EdgeGate } from "../../../src/adapters/edge/edge-gate.ts";
import { NEVER } from "../../../src/core/model/time.ts";
import { edgeConfig, folder, startHere } from "../../edge/parts/edges.ts";
import { adminToken } from "../../edge/parts/tables.ts";

const anyPort = { host: "127.0.0.1", port: 0 };
const orderOf = (member: string, epoch: number) =>
  ({ member, epoch, mode: "open", holdAt: NEVER, cutAt: NEVER }) as const;

for (const hasRoute of [true, false])
  test(`simultaneous orders each get their own outcome, from an edge ${hasRoute ? "with" : "without"} batches`, async (t) => {
    using state = folder();
    const gates = ["a", "b"].map((member) => ({ member, dataStore: null, listen: anyPort, target: anyPort }));
    await using edge = await startHere(edgeConfig(state.path, { gates }));
    await edge.post("/v1/gate", orderOf("b", 5));

    const paths: unknown[] = [];
    const onRequest = (message: unknown) => {
      const { request } = message as { request: IncomingMessage };
      paths.push(request.url);
      if (!hasRoute && request.url === "/v1/gates") request.url = "/v1/unknown";
    };
    subscribe("http.server.request.start", onRequest);
    t.after(() => unsubscribe("http.server.request.start", onRequest));
    // The 500 ms of an order are too short for a busy machine.
    t.mock.timers.enable({ apis: ["setTimeout"] });

    const admin = { ...anyPort, port: Number(new URL(edge.admin).port) };
    const outcomes = await Promise.all(
      ["a", "b", "missing"].map((member) => {
        const gate = new EdgeGate({ admin, token: adminToken });
        t.after(() => gate.close());
        return gate.order(orderOf(member, 2)).catch((error: { code: string }) => error.code);
      }),
    );
    t.mock.timers.reset();
    assert.deepEqual(outcomes, [true, false, "HOLDFAST_EDGE_ANSWER"]);
    assert.deepEqual(paths, ["/v1/gates", ...(hasRoute ? [] : ["/v1/gate", "/v1/gate", "/v1/gate"])]);
    const inForce = (await edge.state()).gates as readonly { epoch: number }[];
    assert.deepEqual(
      inForce.map(({ epoch }) => epoch),
      [2, 5],
    );
  });

test("simultaneous listings of sessions share one request, and a later one has its own", async (t) => {
  using state = folder();
  const gates = ["a", "b"].map((member) => ({ member, dataStore: null, listen: anyPort, target: anyPort }));
  await using edge = await startHere(edgeConfig(state.path, { gates }));
  let requests = 0;
  const onRequest = () => void requests++;
  subscribe("http.server.request.start", onRequest);
  t.after(() => unsubscribe("http.server.request.start", onRequest));
  const admin = { ...anyPort, port: Number(new URL(edge.admin).port) };
  const list = (member: string) => {
    const gate = new EdgeGate({ admin, token: adminToken });
    t.after(() => gate.close());
    return gate.sessions(member, t.signal).catch((error: { code: string }) => error.code);
  };
  assert.deepEqual(await Promise.all(["a", "b", "missing"].map(list)), [[], [], "HOLDFAST_EDGE_ANSWER"]);
  await list("a");
  assert.equal(requests, 2);
});
