/** Long lists in a real browser: visible rows are drawn first, and the rest on request. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { RegionView, ServiceView, StatusView } from "../../../src/core/model/status.ts";
import { statusView } from "../../agent/api/fake-handlers.ts";
import { startBrowser } from "../../console/browser.ts";
import { fakeAgent, oneStatus } from "../../console/fake-agent.ts";

const region = (name: string, agentAlive: boolean): RegionView => ({
  name,
  state: "active",
  agentAlive,
  beatMsAgo: 1,
  sees: {},
});
const services = Array.from(
  { length: 60 },
  (_, index): ServiceView => ({
    name: `shop-${index + 1}`,
    mode: "rw",
    level: 0,
    levelName: "",
    levels: 0,
    order: null,
    targets: ["eu-west"],
    isDown: false,
    down: [{ region: "eu-central", seenBy: ["eu-west"] }],
  }),
);
const status: StatusView = {
  ...statusView,
  regions: [region("eu-west", true), region("eu-central", false)],
  services,
};
const api = fakeAgent({
  events: oneStatus(() => status),
});
const browser = await startBrowser();

after(async () => {
  await browser.close();
  await api.close();
});

test("a lost region's effects and off-screen services are shown on request", {
  timeout: 60_000,
}, async () => {
  const { port } = await api.listen({ host: "127.0.0.1", port: 0 });
  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${port}/console/#/now&token=a-test`);
  await page.getByText("eu-central is lost").waitFor();
  const last = page.getByText("shop-60 is down in eu-central, reported by eu-west");
  assert.equal(await last.count(), 0);
  await page.getByText("and 54 more").click();
  await last.waitFor();

  await page.getByRole("link", { name: "Services" }).click();
  await page.getByText("60 of 60").waitFor();
  const rows = page.locator("tbody tr");
  assert.equal(await rows.count(), 50);
  await page.getByRole("searchbox").fill("shop-60");
  await page.getByText("1 of 60").waitFor();
  await page.getByRole("searchbox").fill("");
  await page.getByRole("button", { name: "Show all 60" }).click();
  await page.getByText("shop-60", { exact: true }).waitFor();
  assert.equal(await rows.count(), 60);
});
