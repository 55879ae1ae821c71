/** Several users share an installation through the consoles of real agents, in a real browser. */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, type TestContext, test } from "node:test";
import type { Browser, BrowserContext, Page } from "playwright-core";
import { exit } from "../../../src/cli/exit.ts";
import { type RunningProvider, startProvider } from "../../cli/identity-provider.ts";
import { runHere } from "../../cli/run-here.ts";
import { startBrowser } from "../../console/browser.ts";
import { type Installation, type Region, regions, startInstallation } from "../../console/installation.ts";
import { eventually } from "../../eventually.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const home = temporaryDirectory();
const slow = { timeout: 120_000 };
let site: Installation;
let provider: RunningProvider;
let browser: Browser;
let ann = "";
let bob = "";

before(async () => {
  site = await startInstallation(home);
  provider = await startProvider("holdfast");
  browser = await startBrowser();
  const { issuer } = provider;
  const sso = { act: "provider", issuer, clientId: "holdfast", groups: { sre: "operator" }, by: "root" };
  await site.ask("west", site.sharedToken, "POST", "/v1/people", sso);
  ann = await site.addAccount("ann", "operator");
  bob = await site.addAccount("bob", "admin");
}, slow);

after(async () => {
  await browser?.close();
  provider?.close();
  await site?.close();
});

/** One user's browser. A script error on any of its pages fails the test. */
async function newBrowser(t: TestContext): Promise<BrowserContext> {
  const context = await browser.newContext();
  const errors: string[] = [];
  context.setDefaultTimeout(30_000);
  context.on("weberror", (error) => errors.push(error.error().message));
  t.after(async () => {
    await context.close();
    assert.deepEqual(errors, []);
  });
  return context;
}

const addressOf = (region: Region, token = "", place = "now") =>
  `${site.urlOf(region)}/console/#/${place}${token && `&token=${token}`}`;

async function open(context: BrowserContext, address: string): Promise<Page> {
  const page = await context.newPage();
  await page.goto(address);
  return page;
}

const isLive = (page: Page) => page.getByText(/^\s*live from/).waitFor();
const showsLogin = (page: Page) => page.getByRole("heading", { name: "Log in to see" }).waitFor();

/** The provider asks for the password once per browser, and for consent every time. */
async function logIn(page: Page, isFirst: boolean): Promise<void> {
  await page.getByRole("button", { name: /^Log in at/ }).click();
  if (isFirst) {
    await page.locator("input[name=login]").fill("sre@example.com");
    await page.locator("input[name=password]").fill("x");
    await page.locator("button[type=submit]").click();
  }
  await page.locator("button[type=submit]", { hasText: "Continue" }).click();
  await isLive(page);
}

async function sessionsIn(context: BrowserContext) {
  return (await context.cookies()).filter(({ name }) => name.startsWith("holdfast-session"));
}

async function statusWith(region: Region, token: string): Promise<number> {
  const headers = { authorization: `Bearer ${token}` };
  return (await fetch(`${site.urlOf(region)}/v1/me`, { method: "HEAD", headers })).status;
}

test("a logout in one tab ends the user's SSO sessions in every tab and on every agent", slow, async (t) => {
  const context = await newBrowser(t);
  const west = await open(context, addressOf("west"));
  await logIn(west, true);
  const sameAgent = await open(context, addressOf("west"));
  await isLive(sameAgent);
  const central = await open(context, addressOf("central"));
  await logIn(central, false);
  const sessions = await sessionsIn(context);
  assert.equal(sessions.length, 2);

  await west.getByRole("button", { name: "Log out" }).click();
  for (const page of [west, sameAgent, central]) await showsLogin(page);
  await central.getByRole("alert").getByText("sre@example.com has logged out").waitFor();
  assert.equal(await central.getByRole("region", { name: "Regions" }).count(), 0);
  for (const { value } of sessions)
    for (const region of regions)
      await eventually(`${region} refuses`, 20_000, async () => (await statusWith(region, value)) === 401);
  const origin = site.urlOf("west");
  const cookie = sessions.map(({ name, value }) => `${name}=${value}`).join("; ");
  const drained = await fetch(`${origin}/v1/drains/north`, {
    method: "PUT",
    headers: { cookie, origin, "content-type": "application/json" },
    body: JSON.stringify({ percent: 100, by: "x", why: "an old cookie" }),
  });
  assert.equal(drained.status, 401);

  // The next login works, and the command ends it too.
  await logIn(central, false);
  const session = (await sessionsIn(context)).at(-1)?.value ?? "";
  assert.equal(await statusWith("west", session), 200);
  mkdirSync(join(home, "holdfast"));
  writeFileSync(join(home, "holdfast", "shop.token"), `${session}\n`);
  const left = await runHere(["logout", "--topology", site.topology], { XDG_CONFIG_HOME: home });
  assert.equal(left.code, exit.ok, left.stderr);
  await showsLogin(central);
});

test("a login with a token logs out on every agent, and the token still serves scripts", slow, async (t) => {
  const context = await newBrowser(t);
  const west = await open(context, addressOf("west", ann));
  const north = await open(context, addressOf("north", ann));
  for (const page of [west, north]) await isLive(page);
  await west.getByRole("button", { name: "Log out" }).click();
  for (const page of [west, north]) {
    await showsLogin(page);
    assert.ok(!String(await page.evaluate("JSON.stringify(sessionStorage)")).includes(ann));
  }
  assert.equal(await statusWith("west", ann), 200);
  await north.getByLabel("Token").fill(ann);
  await north.getByRole("button", { name: "Open" }).click();
  await isLive(north);
});

test("a second account's address in the same tab shows that account's name", slow, async (t) => {
  const page = await open(await newBrowser(t), addressOf("west", ann));
  const user = page.getByRole("banner").locator(".person");
  await user.getByText("ann").waitFor();
  await page.goto(addressOf("west", bob));
  await user.getByText("bob").waitFor();
});

test("a malformed token is called wrong, and the login form stays", slow, async (t) => {
  const page = await open(await newBrowser(t), addressOf("west", "abc%"));
  await page.getByRole("alert").getByText("does not match").waitFor();
  await page.getByLabel("Token").fill(`“${ann}”`);
  await page.getByRole("button", { name: "Open" }).click();
  await page.getByRole("alert").getByText("Wrong token").waitFor();
  await page.getByLabel("Token").fill(ann);
  await page.getByRole("button", { name: "Open" }).click();
  await isLive(page);
});
