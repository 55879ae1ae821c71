/** Request classes that declare how their routes behave, and truncated responses, through a real edge. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { TrafficClass } from "../../../src/core/model/traffic/degradation.ts";
import { asksForShedding } from "../../../src/core/traffic/classes.ts";
import { edgeReading } from "../../../src/features/outcomes/routes.ts";
import { edgeConfig, folder, startHere } from "../parts/edges.ts";
import { startOrigin } from "../parts/origins.ts";
import { patient, service, signed, table, target } from "../parts/tables.ts";

const queries: TrafficClass = {
  name: "queries",
  priority: "standard",
  paths: ["/graphql"],
  isReadOnly: true,
};

test("a read-only POST is served while writes are refused, and never gets the cached response of a GET", async () => {
  using state = folder();
  await using origin = await startOrigin(({ method }, response) => {
    response.writeHead(200, { "cache-control": "public, max-age=600, immutable" }).end(method);
  });
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", origin.port)], { rules: patient, mode: "ro", classes: [queries] });
  await edge.apply(signed(table(1, { services: { orders } })));
  const post = (path: string) => fetch(new URL(path, edge.http), { method: "POST", body: "{}" });
  assert.equal(await (await fetch(new URL("/graphql", edge.http))).text(), "GET");
  assert.equal(await (await post("/graphql")).text(), "POST");
  assert.equal((await post("/order")).status, 503);
});

test("a request class that only declares how its routes behave does not enable load shedding", () => {
  const classes = [
    queries,
    { ...queries, priority: "sheddable" },
    { name: "all", priority: "standard" },
  ] as const;
  assert.deepEqual(classes.map(asksForShedding), [false, true, true]);
});

test("a truncated response counts as failed, unless it is an event stream", async () => {
  using state = folder();
  let breakOff = (): void => undefined;
  await using origin = await startOrigin(({ headers }, response) => {
    response.writeHead(200, { "content-type": headers.accept }).write("first part");
    breakOff = () => void response.destroy();
  });
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", origin.port)], { rules: patient });
  await edge.apply(signed(table(1, { services: { orders } })));
  for (const accept of ["text/csv", "text/csv", "text/event-stream"]) {
    const response = await fetch(edge.http, { headers: { accept } });
    breakOff();
    await assert.rejects(response.text());
  }
  const { counters } = edgeReading.parse(await (await fetch(new URL("/v1/outcomes", edge.admin))).json());
  assert.deepEqual(
    counters.map(({ served, failed }) => [served, failed]),
    [[1, 2]],
  );
});

test("a long-running request is not hedged, because both instances could take a job for it", async () => {
  using state = folder();
  let polls = 0;
  const listener: Parameters<typeof startOrigin>[0] = ({ url }, response) => {
    const isPoll = url === "/jobs/next";
    if (isPoll) polls++;
    setTimeout(() => response.end(), isPoll ? 700 : 0);
  };
  await using west = await startOrigin(listener);
  await using east = await startOrigin(listener);
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", west.port), target("east", east.port)], {
    rules: patient,
    traffic: { hedge: { after: 0.5 } },
    classes: [{ name: "polls", priority: "standard", paths: ["/jobs/next"], isLongRunning: true }],
  });
  await edge.apply(signed(table(1, { services: { orders } })));
  for (const path of ["/", "/", "/", "/jobs/next"]) await (await fetch(new URL(path, edge.http))).text();
  assert.equal(polls, 1);
});
