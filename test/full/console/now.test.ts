/** The first page in a real browser: which actions it offers, and when. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { ApiEvent } from "../../../src/agent/api/handlers.ts";
import type { PendingDecision } from "../../../src/core/model/pending-decision.ts";
import type { DataStoreView, StatusView } from "../../../src/core/model/status.ts";
import { statusView } from "../../agent/api/fake-handlers.ts";
import { startBrowser } from "../../console/browser.ts";
import { fakeAgent } from "../../console/fake-agent.ts";
import { told } from "../../console/told.ts";

let isPast = false;
let isStoreLost = false;
let acknowledgedBy: string | null = null;
let asks: PendingDecision | undefined = { kind: "approval", awaits: [] };
let primary: DataStoreView["primary"] = null;
let losses: NonNullable<DataStoreView["losses"]> = [];
let regions: StatusView["regions"] = [];
const status = (): StatusView => ({
  ...statusView,
  mode: "approve",
  regions,
  isStoreLost,
  // The browser's clock is an hour behind.
  saidAt: Date.now() + 3_600_000,
  alarm: {
    id: "a",
    openedAt: Date.now() + 3_560_000,
    acknowledgedBy,
    text: "writes are not served; to accept the loss of writes, run: holdfast failover orders --allow-data-loss",
    isPast,
  },
  dataStores: [
    {
      name: "orders",
      epoch: primary === null ? 7 : 8,
      phase: "vacant",
      primary,
      holder: null,
      leaseLeftMs: null,
      frozen: false,
      durable: { acknowledgements: 1, standbys: [] },
      members: [],
      losses,
      holding: "it waits; to accept the loss of writes, run: holdfast failover orders --allow-data-loss",
      ...(asks && { asks }),
    },
  ],
});
/** An earlier silence has finished, and is not the start of the current one. */
const change = (kind: "began" | "ended", secondsAgo: number) => ({
  kind,
  key: "region-silent/eu-north",
  urgency: "page" as const,
  text: "eu-north was silent",
  at: Date.now() + 3_600_000 - 1000 * secondsAgo,
});
/** Reported after an event that finished later, and wider than a phone's screen. */
const lasting = { key: "disk/pg-west", text: `full: /${"folder".repeat(12)}` };
const api = fakeAgent({
  recent: () => ({
    since: 1,
    samples: [],
    changes: [change("began", 112), change("ended", 100), { ...change("began", 105), ...lasting }],
  }),
  async *events(signal): AsyncGenerator<ApiEvent> {
    for (let id = 1; !signal.aborted; id++) {
      yield { id: String(id), kind: "status", data: told(status()) };
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  },
});
const browser = await startBrowser();

after(async () => {
  await browser.close();
  await api.close();
});

test("the console loads as three files, offers to accept data loss only when the agent advises it, and offers no action while the agent is unresponsive", {
  timeout: 60_000,
}, async () => {
  const { port } = await api.listen({ host: "127.0.0.1", port: 0 });
  const page = await browser.newPage();
  const files: string[] = [];
  page.on("request", (request) => {
    const { pathname } = new URL(request.url());
    if (pathname.startsWith("/console")) files.push(pathname.replace(/\w{12}/, "DIGEST"));
  });
  await page.goto(`http://127.0.0.1:${port}/console/#/now&token=a-test`);
  const approve = page.getByRole("button", { name: "Approve the failover" });
  const lose = page.getByRole("button", { name: "Accept the loss of writes" });
  await approve.waitFor();
  assert.deepEqual(files.sort(), ["/console/", "/console/DIGEST.css", "/console/DIGEST.js"]);
  assert.equal(await lose.count(), 0);
  // Each agent would name its own member.
  await page.getByText("the standby with the most writes takes over").waitFor();
  await approve.click();
  const dialog = page.getByRole("dialog");
  await dialog.getByRole("button", { name: "Approve" }).waitFor();
  // The input field has the focus, in the first dialog too.
  assert.equal(await dialog.getByLabel("Reason").evaluate((field) => field.matches(":focus")), true);
  primary = { member: "pg-north", region: "eu-north" };
  await dialog.getByText("Nothing was sent: eu-north now has the primary of orders").waitFor();
  assert.equal(await dialog.getByRole("button", { name: "Approve" }).count(), 0);
  await dialog.getByRole("button", { name: "Close" }).click();
  primary = null;
  asks = { kind: "loss", awaits: ["eu-north"] };
  await lose.waitFor();
  await approve.waitFor({ state: "hidden" });
  // The safe choice comes first.
  const choices = await page.locator(".choices > li > b").allTextContents();
  assert.deepEqual(choices, ["Wait for eu-north", "Continue without them"]);
  assert.equal(await page.locator(".decision > p").first().textContent(), "orders: it waits");

  const acknowledge = page.getByRole("button", { name: "Acknowledge" });
  await page.getByText("Alert: writes are not served, first sign seen 40 s ago").waitFor();
  await acknowledge.waitFor();
  await acknowledge.click();
  acknowledgedBy = "ana";
  await dialog
    .getByText("Nothing was sent: ana has already acknowledged the alert")
    .waitFor({ timeout: 10_000 });
  await dialog.getByRole("button", { name: "Close" }).click();
  acknowledgedBy = null;
  isPast = true;
  // Not before writes are served again.
  await page
    .locator("section", { hasText: "Open the incident" })
    .waitFor({ state: "hidden", timeout: 10_000 });
  const known = regions;
  [primary, regions] = [{ member: "pg-central", region: "eu-central" }, []];
  await page.getByText("Resolved: the alert").waitFor();
  assert.equal(await acknowledge.count(), 0);
  // Without the control store, this agent cannot know whether the system is healthy.
  isStoreLost = true;
  await page.getByText("Resolved: the alert").waitFor({ state: "hidden", timeout: 10_000 });
  [primary, regions] = [null, known];
  isStoreLost = false;
  isPast = false;
  await acknowledge.waitFor();

  // The page must explain the actions that have no button.
  asks = undefined;
  regions = ["eu-west", "eu-central", "eu-north"].map((name) => ({
    name,
    state: "active",
    agentAlive: name === "eu-west",
    beatMsAgo: 9000,
    sees: {},
  }));
  await page
    .getByRole("region", { name: "Decisions" })
    .getByText("no region can take over until more agents run")
    .waitFor();
  await page.getByText("the agent of eu-north is silent").first().waitFor();
  assert.deepEqual(await page.locator(".conditions .age").allTextContents(), []);
  asks = { kind: "loss", awaits: ["eu-north"] };
  await lose.waitFor();

  // The agent is silent, but its lease has not expired yet.
  regions = regions.map((one) => ({
    ...one,
    agentAlive: true,
    beatMsAgo: 300_000,
    isGone: one.name === "eu-north",
  }));
  await page.locator(".choices").getByText("eu-north: last heard 5 min ago").waitFor();
  await lose.click();
  await dialog.getByText("takes over, without what eu-north committed last.").waitFor();
  await dialog.getByRole("button", { name: "Cancel" }).click();

  // Lost writes also appear on the pages for data and incidents, until they are settled.
  losses = [{ id: "7-a", epoch: 7, member: "pg-north", region: "eu-north", text: "28 transactions lost" }];
  const settle = page.getByRole("button", { name: "Settle\u2026" });
  for (const name of ["Data", "Incidents"]) {
    await page.getByRole("link", { name, exact: true }).click();
    await page.getByRole("link", { name: "Deal with it" }).click();
    await settle.waitFor();
  }
  // The second user's reason would not be stored anywhere.
  await settle.click();
  losses = [];
  await dialog.getByText("Nothing was sent: this loss was settled").waitFor();
  await dialog.getByRole("button", { name: "Close" }).click();

  const lastHour = await page.locator(".changes li > span:last-child").allTextContents();
  assert.deepEqual(lastHour, ["over: eu-north was silent", lasting.text, "eu-north was silent"]);

  const three = regions;
  regions = Array.from({ length: 20 }, (_, index) => ({
    name: `northamerica-centre-${index}`,
    state: "active",
    agentAlive: true,
    beatMsAgo: 10,
    sees: {},
  }));
  await page.locator(".map .region").nth(19).waitFor();
  const boxes = await Promise.all((await page.locator(".map .region").all()).map((one) => one.boundingBox()));
  for (const a of boxes) {
    const covering = boxes.filter(
      (b) =>
        a && b && a.x < b.x + b.width && b.x < a.x + a.width && a.y < b.y + b.height && b.y < a.y + a.height,
    );
    assert.deepEqual(covering, [a]);
  }
  // A member that this agent cannot reach may be primary by now.
  regions = three.map((one) => ({ ...one, isHidden: one.name === "eu-north" }));
  await page.getByRole("img", { name: "eu-north: not known" }).waitFor();
  regions = three;

  await page.setViewportSize({ width: 390, height: 844 });
  assert.ok(
    await page.locator("nav").evaluate((nav) => nav.scrollWidth <= nav.clientWidth),
    "a page is cut off",
  );
  assert.equal(await page.locator("html").evaluate((all) => all.scrollWidth), 390);

  await api.close();
  await page.getByText("The agent of eu-west does not respond. This page").waitFor();
  await lose.waitFor({ state: "hidden" });
  for (const name of ["Accept the loss of writes", "Acknowledge"])
    assert.equal(await page.getByRole("button", { name }).count(), 0, name);
});
