/** A data store's charts of the last hour in a real browser: the receive and replay lag of standbys. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { RecentView } from "../../../src/core/model/review/recent.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { statusView } from "../../agent/api/fake-handlers.ts";
import { startBrowser } from "../../console/browser.ts";
import { fakeAgent, oneStatus } from "../../console/fake-agent.ts";

const at = Date.UTC(2026, 11, 22, 3);
const minuteMs = 60_000;
/** Both standbys receive WAL immediately. A reader blocks the replay of one from minute 10 to 20, and the other is cut off at minute 15. */
const samples: RecentView["samples"] = Array.from({ length: 30 }, (_, minute) => {
  const heldMs = 10 <= minute && minute < 20 ? (minute - 9) * minuteMs : 0;
  const behind = {
    "pg-central": { bytes: 0, replayMs: heldMs },
    "pg-north": { bytes: minute < 15 ? 0 : null, replayMs: 0 },
  };
  return { at: at + minute * minuteMs, stores: { orders: { epoch: 1, primary: "pg-west", behind } } };
});

const status: StatusView = {
  ...statusView,
  dataStores: [
    {
      name: "orders",
      epoch: 1,
      phase: "committed",
      holder: null,
      leaseLeftMs: null,
      frozen: false,
      primary: { member: "pg-west", region: "west" },
      durable: { acknowledgements: 0, standbys: [] },
      holding: "",
      members: [],
    },
  ],
};
const api = fakeAgent({
  recent: () => ({ since: at, changes: [], samples }),
  events: oneStatus(() => status),
});
const browser = await startBrowser();
after(async () => {
  await browser.close();
  await api.close();
});

test("the primary timeline shows short epochs, and periods without a primary", async () => {
  const terms = [
    [0, 2, "pg-west"],
    [10, 2, null],
    [14, 3, "pg-east"],
    [16, 3, null],
    [30, 4, "pg-east"],
    [40, 4, "pg-east"],
  ] as const;
  const { termsOf } = (await import(new URL("../../../src/console/charts.ts", import.meta.url).href)) as {
    termsOf: (samples: RecentView["samples"], store: string) => readonly object[];
  };
  const seen = terms.map(([second, epoch, primary]) => ({
    at: second * 1000,
    stores: { orders: { epoch, primary, behind: {} } },
  }));
  assert.deepEqual(termsOf(seen, "orders"), [
    { member: "pg-west", epoch: 2, from: 0, to: 10_000 },
    { member: "pg-east", epoch: 3, from: 14_000, to: 16_000 },
    { member: "pg-east", epoch: 4, from: 30_000, to: 40_000 },
  ]);
});

test("replay lag has its own chart, even for a standby that has received everything", {
  timeout: 60_000,
}, async () => {
  const { port } = await api.listen({ host: "127.0.0.1", port: 0 });
  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${port}/console/#/data&token=a-test`);
  await page.getByText("Not yet received from the primary: at most 1 MiB").waitFor();
  const chart = page.getByRole("img", { name: "At most 10 min behind" });
  await chart.waitFor();
  const lineOf = async (copy: number) => (await chart.locator("path").nth(copy).getAttribute("d")) ?? "";
  const [central, north] = [await lineOf(0), await lineOf(1)];
  assert.equal(central.split("L").length, samples.length);
  assert.equal(north.split("L").length, 15, "nothing is drawn while it is not known");
});
