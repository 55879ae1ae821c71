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

// The console expects this browser global.
Object.defineProperty(globalThis, "sessionStorage", { value: { getItem: () => "" }, configurable: true });

const member = { role: "standby", streaming: false, region: "west", name: "pg-west" };
const store = { name: "orders", primary: { member: "pg-west", region: "west" }, members: [member] };
const region = { name: "west", agentAlive: true, sees: {} };
const view = { ...statusView, dataStores: [store], regions: [region] } as unknown as StatusView;
const drain = { by: "lead", why: "new memory", maintenance: { led: ["orders"] } } as unknown as DrainView;

test("running without the last standby needs an operator's consent, and finishes when commits stop waiting for it", async (t) => {
  const { allowAloneAction } = (await import(
    new URL("../../src/console/maintenance.ts", import.meta.url).href
  )) as {
    readonly allowAloneAction: (view: StatusView, region: string, drain: DrainView) => Act | null;
  };
  const copy = { role: "standby", streaming: true, region: "west", name: "pg-west" };
  const led = { ...store, primary: { member: "pg-east", region: "east" }, members: [copy] };
  const regions = ["west", "east", "witness"].map((name) => ({ ...region, name }));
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
    JSON.stringify(await act?.run({ by: "lead", why: "new memory", key: "k" })),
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
