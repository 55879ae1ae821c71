/** The requests that the console sends to start and finish a region's maintenance. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { DrainView, StatusView } from "../../src/core/model/status.ts";
import { statusView } from "../agent/api/fake-handlers.ts";

interface Act {
  readonly run: (given: {
    readonly by: string;
    readonly why: string;
    readonly key: string;
  }) => Promise<unknown>;
}

const member = { role: "standby", streaming: false, region: "west", name: "pg-west" };
const store = { name: "orders", primary: { member: "pg-west", region: "west" }, members: [member] };
const region = { name: "west", agentAlive: true, sees: {}, version: "0.3.0" };
const view = { ...statusView, dataStores: [store], regions: [region] } as unknown as StatusView;
const drain = { by: "lead", why: "new memory", maintenance: { led: ["orders"] } } as unknown as DrainView;

test("with older agents, maintenance drains traffic before moving primaries, and cannot finish until the standby streams", async (t) => {
  // The console expects this browser global.
  Object.defineProperty(globalThis, "sessionStorage", { value: { getItem: () => "" }, configurable: true });
  const { beginMaintenance, endMaintenance } = (await import(
    new URL("../../src/console/maintenance.ts", import.meta.url).href
  )) as {
    readonly beginMaintenance: (view: StatusView, region: string) => Act;
    readonly endMaintenance: (view: StatusView, region: string, drain: DrainView) => Act;
  };
  const sent: string[] = [];
  let status = view;
  t.mock.method(globalThis, "fetch", async (path: string, { method = "GET", body }: RequestInit) => {
    if (path === "/v1/status") return Response.json(status);
    const { percent, maintenance, kind, toRegion } = JSON.parse(body as string);
    sent.push(`${method} ${path} ${kind ?? `${percent} ${maintenance}`}${toRegion ? ` to ${toRegion}` : ""}`);
    return Response.json({ id: "r1", status: "succeeded", detail: "" });
  });
  const given = { by: "lead", why: "new memory", key: "k" };
  await beginMaintenance(view, "west").run(given);
  assert.deepEqual(sent.splice(0), ["PUT /v1/drains/west 100 true", "POST /v1/requests switchover"]);

  const regions = [{ ...region, drains: [drain] }];
  status = { ...view, regions } as unknown as StatusView;
  const end = endMaintenance(view, "west", drain);
  await assert.rejects(end.run(given), /pg-west does not stream yet; west stays in maintenance/);
  assert.deepEqual(sent, []);
  status = {
    ...status,
    dataStores: [{ ...store, primary: { region: "east" }, members: [] }],
  } as unknown as StatusView;
  await end.run(given);
  assert.deepEqual(sent.splice(0), ["PUT /v1/drains/west 0 true", "POST /v1/requests failback to west"]);

  // The primary never moved, because its switchover was refused.
  status = { ...status, dataStores: [{ ...store, members: [] }] } as unknown as StatusView;
  await end.run(given);
  assert.deepEqual(sent, ["PUT /v1/drains/west 0 true"]);
});

test("running without the last standby needs an operator's consent, and finishes when commits stop waiting for it", async (t) => {
  const { allowAloneAction } = (await import(
    new URL("../../src/console/maintenance.ts", import.meta.url).href
  )) as {
    readonly allowAloneAction: (view: StatusView, region: string, drain: DrainView) => Act | null;
  };
  const copy = { role: "standby", streaming: true, region: "west", name: "pg-west" };
  const led = { ...store, primary: { member: "pg-east", region: "east" }, members: [copy] };
  const regions = ["west", "east", "witness"].map((name) => ({ ...region, name, version: "0.4.0" }));
  const waiting = (standbys: readonly string[]) =>
    ({
      ...view,
      regions,
      dataStores: [{ ...led, durable: { acknowledgements: standbys.length, standbys } }],
    }) as unknown as StatusView;
  const answers = [waiting(["pg-west"]), waiting(["pg-west"]), waiting([])];
  const sent: unknown[] = [];
  t.mock.method(globalThis, "fetch", async (path: string, { body }: RequestInit) => {
    if (path === "/v1/status") return Response.json(answers.shift());
    sent.push(JSON.parse(body as string).maintenance.alone);
    return Response.json({ ended: { how: "done" } });
  });
  const act = allowAloneAction(waiting(["pg-west"]), "west", drain);
  assert.match(
    String(await act?.run({ by: "lead", why: "new memory", key: "k" })),
    /no longer wait for a standby in west/,
  );
  assert.deepEqual([sent, answers], [[true], []]);

  const allowed = { ...drain, maintenance: { led: [], alone: true } } as unknown as DrainView;
  assert.equal(allowAloneAction(waiting([]), "west", allowed), null);
  assert.equal(
    allowAloneAction({ ...waiting([]), dataStores: [] }, "west", drain),
    null,
    "nothing needs the region",
  );
});
