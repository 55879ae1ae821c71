/** What Alertmanager receives. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import type { Alert } from "../../../src/core/model/notification.ts";
import { createDelivery } from "../../../src/features/alerts/effects.ts";
import { statusView } from "../../agent/api/fake-handlers.ts";
import { threeRegions } from "../../agent/three-regions.ts";
import { alerting } from "../../diagnostics.ts";
import { manualRuntime } from "../../runtime/runtimes.ts";

test("a page links to its entry in the manual, and a warning with the same code does not", async () => {
  const posted: Alert[] = [];
  const post = async (alerts: readonly Alert[]) => {
    posted.push(...alerts);
    return { kind: "sent" } as const;
  };
  const delivery = createDelivery(
    manualRuntime({ clock: systemClock }),
    {
      ...threeRegions(),
      notifiers: [{ name: "alerts", urgency: "look", to: { kind: "alertmanager", url: "http://a" } }],
    },
    "west",
    new Map([["alerts", { kind: "alerts", sink: { post } }]]),
    async () => undefined,
  );
  const west = { name: "west", agent: "http://west:7400", state: "active", agentAlive: true } as const;
  await delivery.post({ ...statusView, region: "west", regions: [{ ...west, beatMsAgo: 10, sees: {} }] }, [
    { condition: alerting("service-down/orders", "page", "orders is down in every region"), since: 1 },
    { condition: alerting("service-down/cart/east", "look", "cart is down in east"), since: 1 },
  ]);
  assert.deepEqual(
    posted.map(({ runbook }) => runbook),
    ["http://west:7400/manual/guide/pages.html#service-down", undefined],
  );
});
