/** What the console shows of an agent's reports, in a real browser. The agent is in this process, with given states. */
import assert from "node:assert/strict";
import { after, type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { ApiHandlers } from "../../../src/agent/api/handlers.ts";
import type { OutlookView } from "../../../src/core/model/review/recent.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { startBrowser } from "../../console/browser.ts";
import { fakeAgent } from "../../console/fake-agent.ts";
import { told } from "../../console/told.ts";
import { led, whole } from "../../core/review/worlds.ts";

const slow = { timeout: 120_000 };
const browser = await startBrowser();
after(() => browser.close());

async function open(
  t: TestContext,
  place: string,
  status: () => StatusView,
  more: Partial<ApiHandlers> = {},
) {
  const agent = fakeAgent({
    status,
    async *events(signal) {
      for (let id = 1; !signal.aborted; id++, await sleep(300))
        yield { id: String(id), kind: "status", data: told({ ...status(), saidAt: Date.now() }) };
    },
    ...more,
  });
  const { port } = await agent.listen({ host: "127.0.0.1", port: 0 });
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
  page.setDefaultTimeout(30_000);
  t.after(async () => {
    await page.close();
    await agent.close();
  });
  await page.goto(`http://127.0.0.1:${port}/console/#/${place}&token=a-test`);
  await page.getByText("live from").waitFor();
  return { page, agent };
}

test(
  "a double click sends one switchover, and the dialog stays open with the agent's result",
  slow,
  async (t) => {
    const sent: string[] = [];
    const { page } = await open(t, "data", () => whole, {
      async submit(id, body) {
        sent.push(id);
        const record = {
          schema: 1,
          id,
          ...body,
          at: 1,
          status: "refused",
          detail: "the standby lags",
        } as const;
        return { kind: "accepted", record, repeated: false };
      },
    });
    const dialog = page.getByRole("dialog");
    await page.getByRole("button", { name: "Move here" }).first().click();
    await dialog.getByLabel("Reason").fill("a test");
    await dialog.getByLabel("Your name").fill("ann");
    await dialog.getByRole("button", { name: "Switch over" }).dblclick({ delay: 60 });
    await dialog
      .getByRole("alert")
      .getByText("was refused, and nothing was changed: the standby lags")
      .waitFor();
    await dialog.getByLabel("Your name").press("Enter");
    await dialog.getByRole("button", { name: "Close" }).click();
    assert.equal(sent.length, 1);
  },
);

test(
  "once the agent is gone, every page shows its data as old, without a green tick or a raw error",
  slow,
  async (t) => {
    const { page, agent } = await open(t, "data", () => whole);
    const main = page.getByRole("main");
    await main.getByText("is the primary").waitFor();
    await agent.close();
    await main.getByRole("alert").getByText("does not respond").waitFor();
    await main.getByText("was the primary").waitFor();
    for (const name of ["Now", "Services", "Traffic", "Incidents", "Data"]) {
      await page.getByRole("navigation").getByRole("link", { name }).click();
      await main
        .getByRole("heading", { name: /as it was at \d\d:/ })
        .first()
        .waitFor();
      assert.equal(await main.getByRole("img", { name: "well" }).count(), 0, name);
      assert.doesNotMatch(
        await main.innerText(),
        /is the primary|(?<!was )primary of|Failed to fetch|timed out/,
        name,
      );
    }
  },
);

test("a list whose query fails is shown as old, while the rest of the page stays live", slow, async (t) => {
  let isFailing = false;
  const beganAt = new Date().toISOString();
  const { page } = await open(t, "incidents", () => whole, {
    incidents() {
      if (isFailing) throw new Error("the control store is silent since 2027-01-09T10:00:00.000Z");
      return [
        { id: "alarm-1", title: "eu-west is lost", beganAt, status: "ended" },
        { id: "orders-2", title: "failover of orders", beganAt, status: "declared", partOf: "alarm-1" },
      ];
    },
  });
  // One outage is one row.
  await page.getByRole("row", { name: /eu-west is lost.*failover of orders/ }).waitFor();
  isFailing = true;
  await page.getByRole("heading", { name: /Incidents as it was at/ }).waitFor();
  await page.getByRole("alert").getByText("since 2027-01-09 10:00:00 UTC").waitFor();
  await page.getByText("live from").waitFor();
});

test(
  "the effect of losing each region is on the first screen, and no key opens a dialog by itself",
  slow,
  async (t) => {
    const effects = [
      "orders fails over to a standby, and no write is lost",
      "its requests go to the other regions",
    ];
    const outlook = {
      regions: whole.regions.map(({ name }) => ({
        region: name,
        severity: "pause",
        writesWithinMs: 5000,
        effects,
      })),
    } as OutlookView;
    const { page } = await open(t, "now", () => whole, { outlook: () => outlook });
    const cells = page.getByRole("cell", { name: /writes pause/ });
    await cells.first().waitFor();
    assert.equal(await cells.count(), 3);
    const box = await cells.last().boundingBox();
    assert.ok(box && box.y + box.height <= 800, JSON.stringify(box));
    await page.getByRole("button", { name: "Drain" }).first().press("ArrowDown");
    assert.equal(await page.getByRole("dialog").count(), 0);
  },
);

test("a call for an operator says what to do", slow, async (t) => {
  const waiting = { ...led, primary: null, asks: { kind: "approval", awaits: [] } } as const;
  const { page } = await open(t, "now", () => ({ ...whole, dataStores: [waiting] }));
  await page
    .getByRole("status")
    .getByText(/An operator must act now: .*holdfast approve orders/)
    .waitFor();
});
