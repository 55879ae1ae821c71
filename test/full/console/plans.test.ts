/**
 * An operator runs a lost region's plan in a real browser: a manual step, a retried failure, an approval and
 * the record.
 */
import assert from "node:assert/strict";
import { chmodSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import type { Browser, Page } from "playwright-core";
import type { StatusView } from "../../../src/core/model/status.ts";
import { holdfast } from "../../cli/run.ts";
import { startBrowser } from "../../console/browser.ts";
import { eventually } from "../../eventually.ts";
import { DemoProcess } from "../../lab/demo-process.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const folder = temporaryDirectory();
let demo: DemoProcess;
let browser: Browser;
let page: Page;

const plan = `---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: lose-region }
spec:
  about: what we do when a region is lost
  steps:
    - { name: move, do: { leave: {} } }
    - { name: call, do: { person: { text: call the provider } } }
    - { name: scale, do: { command: { run: scale-out } } }
    - { name: go, do: { approval: { text: the provider sees us } } }
`;

async function done(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await holdfast([...args, "--state", demo.stateFile], {
    timeoutMs: 120_000,
  });
  assert.equal(code, 0, `${args.join(" ")}: ${stdout}${stderr}`);
  return stdout;
}

before(
  async () => {
    chmodSync(folder, 0o777);
    // Its first attempt fails.
    const script = join(folder, "scale.sh");
    const tried = join(folder, "tried");
    writeFileSync(
      script,
      `#!/bin/sh\nif [ -e ${tried} ]; then exit 0; fi\ntouch ${tried}\necho no quota >&2\nexit 1\n`,
      { mode: 0o755 },
    );
    const as = process.getuid?.() === 0 ? "\n  as: nobody" : "";
    process.env.HOLDFAST_COMMANDS = join(folder, "commands.yaml");
    writeFileSync(process.env.HOLDFAST_COMMANDS, `scale-out:\n  run: [${script}]${as}\n`, { mode: 0o644 });
    demo = await DemoProcess.start(["--profile", "fast", "--no-load"]);
    const next = join(folder, "next.yaml");
    writeFileSync(next, (await done("apply", "--print")) + plan);
    await done("apply", next, "--yes");
    browser = await startBrowser();
    page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    await page.goto((await done("console", "--agent", "eu-central")).trim());
  },
  { timeout: 300_000 },
);

after(
  async () => {
    await browser?.close();
    await demo?.end();
  },
  { timeout: 60_000 },
);

test("an operator starts a plan, completes a manual step, retries a failed one, approves, and reads the record", {
  timeout: 240_000,
}, async () => {
  const dialog = page.getByRole("dialog");
  const say = async (button: string, submit: string) => {
    await page.getByRole("button", { name: button }).click();
    if ((await dialog.getByLabel("Reason").count()) > 0)
      await dialog.getByLabel("Reason").fill("<b>power</b>");
    if ((await dialog.getByLabel("Your name").count()) > 0)
      await dialog.getByLabel("Your name").fill("on call");
    await dialog.getByRole("button", { name: submit, exact: true }).click();
    await dialog
      .getByRole("status")
      .filter({ hasText: /is recorded|has started/ })
      .waitFor();
    await dialog.getByRole("button", { name: "Close" }).click();
  };
  await done("drill", "run", "region-kill", "--region", "eu-west", "--for", "150s", "--no-wait");
  await eventually("eu-west is lost", 60_000, async () => {
    const { stdout } = await holdfast([
      "status",
      "--json",
      "--agent",
      "eu-central",
      "--state",
      demo.stateFile,
    ]);
    return (JSON.parse(stdout) as StatusView).regions.some(({ agentAlive }) => !agentAlive);
  });
  await page.getByRole("navigation").getByRole("link", { name: "Plans" }).click();
  await page.getByRole("link", { name: "lose-region eu-west" }).click();
  await page.getByText("what we do when a region is lost").waitFor();
  await say("Start this plan", "Start");

  // The first page links to it.
  await page.getByText("waits for an operator: call the provider").first().waitFor();
  await page.getByRole("navigation").getByRole("link", { name: "Now" }).click();
  await page.getByRole("region", { name: "Decisions" }).getByRole("link", { name: "Open the plan" }).click();
  await say("It is done", "It is done");
  await page.getByText("exit code 1: no quota").first().waitFor();
  await say("Try again", "Try again");
  await page.getByText("the provider sees us").first().waitFor();
  await say("Approve", "Approve");
  await page.getByRole("status").filter({ hasText: "customers are served" }).waitFor();

  await page.getByRole("navigation").getByRole("link", { name: "Incidents" }).click();
  await page.getByRole("link", { name: "plan lose-region eu-west" }).click();
  await page.getByText("begun by on call").or(page.getByText("Begun by on call")).first().waitFor();
  await page.getByText("<b>power</b>").first().waitFor();
});
