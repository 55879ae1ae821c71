/** The console in a real browser, as an on-call operator uses it: a region dies, and the operator decides. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { after, before, test } from "node:test";
import type { Browser, Page } from "playwright-core";
import { holdfast } from "../../cli/run.ts";
import { startBrowser } from "../../console/browser.ts";
import { DemoProcess } from "../../lab/demo-process.ts";

const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
const slowMs = 60_000;

let demo: DemoProcess;
let browser: Browser;
let page: Page;
const errors: string[] = [];

before(
  async () => {
    demo = await DemoProcess.start(["--profile", "fast", "--no-load", "--mode", "approve"]);
    browser = await startBrowser();
    page = await open(await addressAt("eu-west"));
  },
  { timeout: 180_000 },
);

after(
  async () => {
    await browser?.close();
    await demo?.end();
  },
  { timeout: 180_000 },
);

async function addressAt(region: string): Promise<string> {
  const { stdout, stderr, code } = await holdfast(["console", "--state", demo.stateFile, "--agent", region]);
  assert.equal(code, 0, stderr);
  return stdout.trim();
}

async function open(address: string): Promise<Page> {
  const opened = await browser.newPage();
  opened.setDefaultTimeout(slowMs);
  opened.on("pageerror", (error) => errors.push(error.message));
  await opened.goto(address);
  return opened;
}

/** Only serious accessibility problems: low contrast, and elements that a screen reader cannot name. */
async function barriers(at: Page): Promise<readonly string[]> {
  await at.evaluate(axe);
  const { violations } = (await at.evaluate("axe.run()")) as {
    readonly violations: readonly {
      readonly id: string;
      readonly nodes: readonly { readonly html: string }[];
    }[];
  };
  return violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`);
}

test("the first page shows which region serves, and every page passes the accessibility checks", {
  timeout: 120_000,
}, async () => {
  await page.getByRole("heading", { name: /Customers are served|Health checks pass/ }).waitFor();
  await page.getByText("Writes to orders-db go to eu-west").waitFor();
  assert.equal(new URL(page.url()).hash.includes("token"), false, "the token stays in the address");
  for (const name of ["Services", "Data", "Traffic", "Incidents", "Drills", "Now"]) {
    await page.getByRole("navigation").getByRole("link", { name }).click();
    await page.locator("main section").first().waitFor();
    assert.deepEqual(await barriers(page), [], name);
  }
});

test("a user without a token is asked for one, and a wrong token is refused", {
  timeout: 120_000,
}, async () => {
  const context = await browser.newContext();
  const stranger = await context.newPage();
  await stranger.goto(new URL("/", page.url()).href);
  await stranger.getByLabel("Token").fill("wrong");
  await stranger.getByRole("button", { name: "Open" }).click();
  await stranger.getByText("the bearer token does not match the agent's token").waitFor();
  // The same tab, with only a new URL fragment.
  await stranger.goto(await addressAt("eu-west"));
  await stranger.getByRole("heading", { name: /Customers are served|Health checks pass/ }).waitFor();
  await context.close();
});

test("the outcome of one action is not shown for the next", { timeout: 120_000 }, async () => {
  const there = await open(await addressAt("eu-west"));
  const record = JSON.stringify({ id: "r1", kind: "switchover", status: "running", detail: "step 1" });
  await there.route("**/v1/requests**", (route) =>
    route.fulfill({ status: 200, contentType: "application/json", body: record }),
  );
  await there.getByRole("link", { name: "Data" }).click();
  const move = there.getByRole("button", { name: /^Move here/ }).first();
  const dialog = there.getByRole("dialog");
  await move.click();
  await dialog.getByLabel("Reason").fill("to see");
  await dialog.getByLabel("Your name").fill("on call");
  await dialog.getByRole("button", { name: "Switch over" }).click();
  await dialog.getByText("Under way: step 1").waitFor();
  await dialog.getByRole("button", { name: "Close" }).click();
  await move.click();
  await there.waitForTimeout(1000);
  assert.equal(await dialog.getByText("Under way").count(), 0);
  assert.equal(await dialog.getByRole("button", { name: "Switch over" }).count(), 1);
  await there.close();
});

test("the first page names another operator's operation, and stops it", { timeout: 120_000 }, async () => {
  const run = (...args: readonly string[]) =>
    holdfast([...args, "--state", demo.stateFile], { env: { HOLDFAST_OPERATOR: "ann" } });
  const drained = await run("traffic", "drain", "eu-north", "--reason", "<b>new</b> switch");
  assert.equal(drained.code, 0, drained.stderr);
  const there = await open(await addressAt("eu-central"));
  const item = there.getByRole("listitem").filter({ hasText: "drain of eu-north, started by ann" });
  await item.getByText('("<b>new</b> switch")').waitFor();
  assert.match(await item.locator(".age").innerText(), /\d|now/);
  assert.deepEqual(await barriers(there), []);
  await item.getByRole("button", { name: "Stop it" }).click();
  const dialog = there.getByRole("dialog");
  await dialog.getByText("ann has started it").waitFor();
  await dialog.getByLabel("Reason").fill("it is done");
  await dialog.getByLabel("Your name").fill("bob");
  await dialog.getByRole("button", { name: "Stop it" }).click();
  await dialog.getByText("The cancellation is recorded").waitFor();
  await item.waitFor({ state: "detached" });
  assert.deepEqual(JSON.parse((await run("operations", "--json", "--agent", "eu-central")).stdout), []);
  await there.close();
});

test("an operator sees a region die, opens another region's console, approves the failover, and writes the review", {
  timeout: 180_000,
}, async (t) => {
  const beganAt = performance.now();
  const killed = await holdfast([
    ...["drill", "run", "region-kill", "--region", "eu-west", "--for", "50s"],
    ...["--state", demo.stateFile, "--no-wait"],
  ]);
  assert.equal(killed.code, 0, killed.stderr);

  // This page belongs to the lost region. It says so, and links to the others.
  const banner = page
    .getByRole("alert")
    .filter({ hasText: "The agent of eu-west does not respond. This page" });
  await banner.getByRole("link", { name: "eu-central" }).click();
  await page.getByText("live from eu-central").waitFor();

  await page.getByRole("heading", { name: /Writes to orders-db are not served/ }).waitFor();
  const decisions = page.getByRole("region", { name: "Decisions" });
  await decisions.getByText(/writes wait for your approval/).waitFor();
  await page.getByText("eu-west is lost: its agent is silent").waitFor();
  assert.deepEqual(await barriers(page), []);
  await decisions.getByRole("button", { name: "Approve the failover" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Reason").fill("<b>eu-west</b> is dead");
  await dialog.getByLabel("Your name").fill("<i>on call</i>");
  await dialog.getByRole("button", { name: "Approve" }).click();
  await dialog.getByText(/is done:/).waitFor();
  await dialog.getByRole("button", { name: "Close" }).click();
  await page.getByText(/Writes to orders-db go to eu-(central|north)/).waitFor();

  // The decision also acknowledges the alert.
  await page.getByText("Acknowledged by <i>on call</i>").waitFor();

  await page.getByRole("link", { name: "Incidents" }).click();
  // The failover is listed with its alert, and the first start is no incident.
  const outage = page.getByRole("row").filter({ has: page.locator('a[href^="#/incidents/alarm-"]') });
  const failover = outage.getByRole("link", { name: /failover of orders-db/ });
  await failover.waitFor();
  assert.equal(await page.locator('a[href="#/incidents/orders-db-1"]').count(), 0);
  await failover.click();
  await page.getByText(/holdfast incident review alarm-/).waitFor();
  await page.getByText("Writes were accepted again after").waitFor();
  await page.getByRole("heading", { name: "What happened" }).waitFor();
  await page.getByLabel("Role", { exact: true }).fill("lead");
  assert.equal(await page.getByLabel("Your name").first().inputValue(), "<i>on call</i>");
  await page.getByRole("button", { name: "Give the role" }).click();
  await page.getByText("<i>on call</i> took the role lead").waitFor();
  await page.getByRole("textbox", { name: "Action" }).fill("<i>two</i> power feeds for eu-west");
  await page.getByLabel("Owner").fill("<b>dba</b>");
  await page.getByRole("button", { name: "Add the action" }).click();
  const action = page.getByRole("listitem").filter({ hasText: "<i>two</i> power feeds" });
  await action.getByText("<b>dba</b>").waitFor();
  t.diagnostic(`from the fault to the action: ${Math.round((performance.now() - beganAt) / 1000)} s`);
  assert.deepEqual(await barriers(page), []);
  assert.deepEqual(errors, []);
});
