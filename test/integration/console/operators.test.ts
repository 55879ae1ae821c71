/** Several users share an installation through the consoles of real agents, in a real browser. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, before, type TestContext, test } from "node:test";
import type { Browser, BrowserContext, Locator, Page } from "playwright-core";
import { exit } from "../../../src/cli/exit.ts";
import type { ReviewView } from "../../../src/core/model/review/review.ts";
import type { RunView } from "../../../src/core/model/run.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { type RunningProvider, startProvider } from "../../cli/identity-provider.ts";
import { runHere } from "../../cli/run-here.ts";
import { startBrowser } from "../../console/browser.ts";
import { type Installation, type Region, regions, startInstallation } from "../../console/installation.ts";
import { eventually, eventuallyFind } from "../../eventually.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const home = temporaryDirectory();
const slow = { timeout: 120_000 };
let site: Installation;
let provider: RunningProvider;
let browser: Browser;
let ann = "";
let bob = "";

/** The idempotency keys that the plans' receiver has got. It fails the first request. */
const keys: string[] = [];
const receiver = createServer(({ headers }, response) => {
  keys.push(String(headers["idempotency-key"]));
  response.writeHead(keys.length === 1 ? 500 : 200).end();
});

const plans = (port: number) => `apiVersion: holdfast/v1
kind: Plan
metadata: { name: move }
spec:
  steps:
    - { name: scale, do: { command: { run: scale-out } } }
    - { name: tell, do: { request: { url: "http://127.0.0.1:${port}/moved" } } }
    - { name: go, do: { approval: { text: the provider sees us } } }
---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: deploy }
spec:
  steps:
    - { name: scale, do: { command: { run: scale-out } }, undo: { command: { run: scale-in } } }
    - { name: call, do: { person: { text: call the provider } } }
`;

const commandKeys = join(home, "command-keys");
const as = process.getuid?.() === 0 ? ", as: nobody" : "";
const commands = `scale-out: { run: [/bin/sh, -c, 'echo $HOLDFAST_KEY >> ${commandKeys}']${as} }
scale-in: { run: [/bin/sh, -c, 'echo no quota >&2; exit 1']${as} }
`;

before(async () => {
  writeFileSync(commandKeys, "");
  chmodSync(commandKeys, 0o666);
  await once(receiver.listen(0, "127.0.0.1"), "listening");
  site = await startInstallation(home, plans((receiver.address() as AddressInfo).port), commands);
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
  receiver.close().closeAllConnections();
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

/** Opens the dialog of `button`, fills it in, and sends it. Returns the dialog once it shows `result`. */
async function act(button: Locator, result: RegExp): Promise<Locator> {
  const dialog = button.page().getByRole("dialog");
  await button.click();
  await dialog.getByRole("heading").waitFor();
  for (const reason of await dialog.getByLabel("Reason").all()) await reason.fill("a test");
  await dialog.locator("button.main").click();
  await dialog.locator(".outcome", { hasText: result }).waitFor();
  return dialog;
}

const close = (dialog: Locator) => dialog.getByRole("button", { name: "Close" }).click();
const rowOf = (page: Page, region: Region) =>
  page.getByRole("row").filter({ has: page.getByRole("rowheader", { name: region }) });

test(
  "an undrain says that another user still holds the drain, and a finished dialog sends nothing",
  slow,
  async (t) => {
    const page = await open(await newBrowser(t), addressOf("west", ann));
    const sent: (string | undefined)[] = [];
    page.on(
      "request",
      (request) => request.method() === "PUT" && sent.push(request.headers()["idempotency-key"]),
    );
    const row = rowOf(page, "north");
    const drained = await act(row.getByRole("button", { name: "Drain" }), /north is drained, for 2 h/);
    await drained.getByLabel("Reason").press("Enter");
    await close(drained);
    await site.ask("central", bob, "PUT", "/v1/drains/north", { percent: 100, by: "x", why: "new switch" });
    await row.getByText("by ann: a test; and by bob: new switch").waitFor();

    const dialog = await act(
      row.getByRole("button", { name: "Undrain" }),
      /north stays drained: bob \("new switch"\) holds it/,
    );
    assert.equal(await dialog.getByRole("img", { name: "well" }).count(), 0);
    assert.equal(new Set(sent.filter(Boolean)).size, 2);
    assert.equal(sent.length, 2);
    await site.ask("central", bob, "PUT", "/v1/drains/north", { percent: 0, by: "x" });
  },
);

test("a viewer's actions are disabled, and so are those outside an operator's regions", slow, async (t) => {
  const page = await open(await newBrowser(t), addressOf("west", await site.addAccount("vera", "viewer")));
  for (const place of ["now", "services", "plans/move"]) {
    await page.goto(addressOf("west", "", place));
    const buttons = page.locator("main button.order");
    await buttons
      .filter({ hasText: { now: "Drain", services: "Level" }[place] ?? "Start" })
      .first()
      .waitFor();
    assert.equal(await page.locator("main button.order:enabled, main select.order").count(), 0, place);
    assert.match((await buttons.first().getAttribute("title")) ?? "", /vera is viewer/);
  }
  await page.goto(addressOf("west", await site.addAccount("nora", "operator", { regions: ["north"] })));
  const mayDrain = (region: Region) =>
    rowOf(page, region)
      .getByRole("button", { name: /^Drain/ })
      .isEnabled();
  assert.deepEqual([await mayDrain("north"), await mayDrain("west")], [true, false]);
});

test(
  "a plan runs a command, retries a request with the same key, and is approved by a second account",
  slow,
  async (t) => {
    const page = await open(await newBrowser(t), addressOf("west", ann, "plans/move"));
    await page.getByRole("button", { name: "Start this plan" }).waitFor();
    // Records every text that the page shows, however briefly.
    await page.evaluate(`{
    window.seen = "";
    new MutationObserver(() => (seen += document.body.textContent)).observe(document.body, { subtree: true, childList: true });
  }`);
    await close(await act(page.getByRole("button", { name: "Start this plan" }), /has started/));
    await page.getByRole("img", { name: "failed" }).waitFor();
    assert.doesNotMatch(String(await page.evaluate("seen")), /no such run|no run/i);
    await close(await act(page.getByRole("button", { name: "Try again" }), /is recorded/));

    // An approval is no failure, and an operator may not give it.
    const approve = page.getByRole("button", { name: "Approve" });
    await page.getByRole("img", { name: "waiting" }).waitFor();
    assert.equal(await page.locator("main .bad").count(), 0);
    assert.equal(await approve.isDisabled(), true);
    const [run] = await site.ask<readonly RunView[]>("west", ann, "GET", "/v1/runs");
    assert.deepEqual(keys, [`${run?.id}/tell/1`, `${run?.id}/tell/1`]);
    assert.equal(readFileSync(commandKeys, "utf8"), `${run?.id}/scale/1\n`);

    const second = await open(await newBrowser(t), addressOf("central", bob, `plans/run:${run?.id}`));
    await act(second.getByRole("button", { name: "Approve" }), /is recorded/);
    await page.getByRole("status").getByText("Done: customers are served").waitFor();
    const decisions = await page.getByRole("region", { name: "decisions" }).innerText();
    assert.match(decisions, /ann: Try again: Send POST/);
    assert.match(decisions, /bob: Approve/);
  },
);

test("a rollback whose undo failed and was skipped says so", slow, async (t) => {
  const { id } = await site.ask<RunView>("west", ann, "POST", "/v1/runs", {
    plan: "deploy",
    by: "x",
    why: "a test",
  });
  const page = await open(await newBrowser(t), addressOf("west", ann, `plans/run:${id}`));
  await page.getByRole("button", { name: "It is done" }).waitFor();
  await close(await act(page.getByRole("button", { name: "Roll back all steps" }), /is recorded/));
  const failed = page.getByRole("listitem").filter({ hasText: "no quota" });
  await close(await act(failed.getByRole("button", { name: "Skip" }), /is recorded/));
  const verdict = page.getByRole("status").filter({ hasText: "the rollback is incomplete" });
  assert.match(await verdict.innerText(), /scale-in on a host" failed, and was skipped/);
});

test("a printed plan has the rescue steps, and no navigation or buttons", slow, async (t) => {
  const page = await open(await newBrowser(t), addressOf("west", ann, "plans/move"));
  await page.emulateMedia({ media: "print" });
  await page.getByText("holdfast server store recover").waitFor();
  assert.equal(await page.getByRole("navigation").or(page.getByRole("button")).count(), 0);
});

test(
  "after a region is lost, its return is not possible, and its review names the author of each entry",
  slow,
  async (t) => {
    await site.kill("north");
    const page = await open(await newBrowser(t), addressOf("west", site.sharedToken, "plans"));
    await page
      .getByRole("row", { name: "return north" })
      .getByRole("img", { name: "a step would fail now" })
      .waitFor();

    const id = await eventuallyFind(
      "an alert opens",
      90_000,
      async () => {
        return (await site.ask<StatusView>("west", ann, "GET", "/v1/status")).alarm?.id;
      },
      500,
    );
    await page.goto(addressOf("west", "", `incidents/${id}`));
    await page.getByLabel("Note").fill("the cable was loose");
    await page.getByRole("button", { name: "Add the note" }).click();
    await page.getByRole("alert").getByText("Enter your name").waitFor();
    await page.getByLabel("Your name").fill("cara");
    await page.getByRole("button", { name: "Add the note" }).click();
    await page.getByText("the cable was loose").waitFor();

    // The agent stores the action, but its first response is lost.
    await page.route(`**/v1/reviews/${id}`, async (route) => {
      if (route.request().method() !== "POST") return route.continue();
      await route.fetch();
      await route.abort();
      await page.unrouteAll({ behavior: "ignoreErrors" });
    });
    await page.getByRole("textbox", { name: "Action", exact: true }).fill("a second cable");
    await page.getByLabel("Owner").fill("dba");
    const add = page.getByRole("button", { name: "Add the action" });
    await add.dblclick();
    await page.getByRole("alert").getByText("may still have arrived").waitFor();
    await add.dblclick();
    await page.locator("form", { has: add }).getByText("written down").waitFor();
    const { notes, actions } = await site.ask<ReviewView>("central", ann, "GET", `/v1/reviews/${id}`);
    assert.deepEqual(
      [...notes, ...actions].map(({ by, text }) => `${by}: ${text}`),
      ["cara (shared token): the cable was loose", "cara (shared token): a second cable"],
    );
  },
);
