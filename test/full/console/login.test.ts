/**
 * A user logs in to the console at a real identity provider, in a real browser, and is then identified by
 * name.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { after, before, test } from "node:test";
import type { Browser, BrowserContext, Page } from "playwright-core";
import { findFreePorts } from "../../../src/adapters/adapters.ts";
import { exit } from "../../../src/cli/exit.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { type RunningProvider, startProvider } from "../../cli/identity-provider.ts";
import { writeOneRegion } from "../../cli/one-region.ts";
import { runHere } from "../../cli/run-here.ts";
import { startBrowser } from "../../console/browser.ts";
import { until } from "../../edge/parts/edges.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const cli = programFile("src/cli/cli.ts");
const home = temporaryDirectory();
const slowMs = 30_000;
let agent: ChildProcess;
let output = "";
let url = "";
let provider: RunningProvider;
let browser: Browser;

const place = ["--topology", join(home, "holdfast.yaml"), "--token-file", join(home, "secrets/token")];

before(
  async () => {
    provider = await startProvider("holdfast");
    const [agentPort, origin, http, admin] = await findFreePorts(4);
    url = `http://127.0.0.1:${agentPort}`;
    writeOneRegion(home, {
      name: "people",
      leaseProfile: "balanced",
      ports: { agent: agentPort, origin, http, admin },
      orders: "  levels: { flags: { all: true }, steps: [{ name: lean, flags: { all: false } }] }\n",
    });
    const folders = ["--region", "west", "--secrets-dir", "secrets", "--state-dir", "state"];
    agent = spawn(process.execPath, [cli, "agent", "--topology", "holdfast.yaml", ...folders], {
      cwd: home,
      stdio: ["ignore", "pipe", "pipe"],
    });
    for (const stream of [agent.stdout, agent.stderr]) stream?.on("data", (part) => (output += String(part)));
    const isReady = () =>
      fetch(`${url}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      );
    await until(isReady, "the agent has read the control store", 60_000);
    const set = ["--issuer", provider.issuer, "--client-id", "holdfast", "--group", "sre=operator"];
    const named = await runHere(["users", "provider", ...set, ...place]);
    assert.equal(named.code, exit.ok, named.stderr);
    browser = await startBrowser();
  },
  { timeout: 120_000 },
);

after(async () => {
  await browser?.close();
  provider?.close();
  agent?.kill();
  if (agent && agent.exitCode === null) await once(agent, "exit");
});

/** Waits until the browser has returned to the console. */
async function logIn(context: BrowserContext, who: string): Promise<Page> {
  const page = await context.newPage();
  page.setDefaultTimeout(slowMs);
  await page.goto(`${url}/console/#/services`);
  await page.getByRole("button", { name: /^Log in at 127\.0\.0\.1/ }).click();
  await page.locator("input[name=login]").fill(who);
  await page.locator("input[name=password]").fill("x");
  await page.locator("button[type=submit]").click();
  await page.locator("button[type=submit]", { hasText: "Continue" }).click();
  await page.waitForURL(`${url}/console/**`);
  return page;
}

test("a login's session is exposed to no script, URL or log, and actions carry the user's name", {
  timeout: 90_000,
}, async () => {
  const context = await browser.newContext();
  const addresses: string[] = [];
  context.on("request", (request) => addresses.push(request.url()));
  const page = await logIn(context, "sre@example.com");
  await page.getByText("sre@example.com").waitFor();
  assert.equal(page.url(), `${url}/console/#/services`, "it continues where it was");

  const session = (await context.cookies(url)).find(({ name }) => name.startsWith("holdfast-session"));
  assert.deepEqual([session?.httpOnly, session?.sameSite], [true, "Strict"]);
  const value = session?.value ?? "";
  assert.match(value, /^hfs_/);
  const readable = await page.evaluate(
    "document.cookie + JSON.stringify({ ...sessionStorage, ...localStorage })",
  );
  for (const text of [String(readable), output, ...addresses]) assert.ok(!text.includes(value), text);

  await page.getByLabel("Level of orders").getByRole("button", { name: "Level 1" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Reason").fill("to see");
  assert.equal(await dialog.getByLabel("Your name").count(), 0);
  await dialog.getByRole("button", { name: "Degrade" }).click();
  await dialog.getByText(/(orders is at level 1|level 1 of orders was requested)/).waitFor();
  await dialog.getByRole("button", { name: "Close" }).click();
  await page.getByText(/ordered by sre@example.com/).waitFor();

  // A browser treats another program on this host as the same site, and sends it the cookie too.
  const level = { level: 0, by: "x" };
  const askFrom = async (origin: string) => {
    const headers = { cookie: `${session?.name}=${value}`, origin, "content-type": "application/json" };
    const init = { method: "PUT", headers, body: JSON.stringify(level) };
    return (await fetch(`${url}/v1/levels/orders`, init)).status;
  };
  assert.deepEqual([await askFrom("http://127.0.0.1:1"), await askFrom(url)], [401, 200]);

  await page.getByRole("button", { name: "Log out" }).click();
  await page.getByRole("button", { name: /^Log in at/ }).waitFor();
  await context.close();
});

test("a user without a role sees the reason, and a token still opens the console while the provider is down", {
  timeout: 90_000,
}, async () => {
  const context = await browser.newContext();
  const page = await logIn(context, "guest@example.com");
  await page.getByText(/guest@example.com has no account here/).waitFor();
  provider.close();
  await page.getByRole("button", { name: /^Log in at/ }).click();
  await page.getByText(/the login at .* failed: .*holdfast auth break-glass/).waitFor();
  const opened = await runHere(["break-glass", "--reason", "nobody can log in", ...place], {
    XDG_CONFIG_HOME: home,
  });
  assert.equal(opened.code, exit.ok, opened.stderr);
  const shown = await runHere(["console", "--topology", join(home, "holdfast.yaml")], {
    XDG_CONFIG_HOME: home,
  });
  assert.equal(shown.code, exit.ok, shown.stderr);
  await page.goto(shown.stdout.trim());
  await page.getByText("live from west").waitFor();
  await page
    .getByText(/\(emergency access\)/)
    .first()
    .waitFor();
  await context.close();
});
