/** An operator with a phone follows a page to the manual, while two of three regions are down. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { findFreePorts } from "../../../src/adapters/adapters.ts";
import type { NotificationMessage } from "../../../src/core/model/notification.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { writeOneRegion } from "../../cli/one-region.ts";
import { startBrowser } from "../../console/browser.ts";
import { eventually } from "../../eventually.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const cli = programFile("src/cli/cli.ts");
const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
const width = 360;

const document = (kind: string, name: string, spec: object) =>
  `---\n${JSON.stringify({ apiVersion: "holdfast/v1", kind, metadata: { name }, spec })}\n`;

test("an alert's link opens its entry, and a search finds an error code", { timeout: 180_000 }, async (t) => {
  const notices: NotificationMessage[] = [];
  const alerts: { readonly annotations: { readonly runbook_url?: string } }[] = [];
  const receiver = createServer((request, response) => {
    void json(request).then((body) => {
      if (Array.isArray(body)) alerts.push(...body);
      else notices.push(body as NotificationMessage);
      response.end();
    });
  }).listen(0, "127.0.0.1");
  await once(receiver, "listening");
  const url = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}`;
  const home = temporaryDirectory();
  const [agentPort, origin, http, admin, east, north] = await findFreePorts(6);
  writeOneRegion(home, {
    name: "shop",
    leaseProfile: "fast",
    ports: { agent: agentPort, origin, http, admin },
    more: [
      document("Region", "east", { jurisdiction: "eu", agent: `127.0.0.1:${east}` }),
      document("Region", "north", { jurisdiction: "eu", agent: `127.0.0.1:${north}` }),
      document("Notification", "on-call", { to: { webhook: { url } } }),
      document("Notification", "manager", { to: { alertmanager: { url } } }),
    ].join(""),
  });
  const place = ["--region", "west", "--secrets-dir", "secrets", "--state-dir", "state"];
  const agent = spawn(process.execPath, [cli, "agent", "--topology", "holdfast.yaml", ...place], {
    cwd: home,
    stdio: "ignore",
  });
  t.after(async () => {
    agent.kill();
    if (agent.exitCode === null) await once(agent, "exit");
    receiver.closeAllConnections();
    receiver.close();
  });
  const links = () => notices.flatMap(({ manual = [] }) => manual);
  await eventually("both receivers have the same link to the manual", 90_000, () =>
    links().some((link) => alerts.some(({ annotations }) => annotations.runbook_url === link.url)),
  );
  const [link] = links();
  assert.ok(link);

  await using browser = await startBrowser();
  const page = await browser.newPage({ viewport: { width, height: 740 } });
  page.setDefaultTimeout(60_000);
  const errors: string[] = [];
  page.on("pageerror", (error) => errors.push(error.message));
  page.on("console", (message) => void (message.type() === "error" && errors.push(message.text())));
  const assertShows = async (name: string) => {
    const box = await page.getByRole("heading", { name, exact: true }).boundingBox();
    assert.ok(box && 0 <= box.y && box.y < 700, `${name} is at ${box?.y}`);
    assert.equal(await page.evaluate("document.documentElement.scrollWidth"), width);
  };
  await page.goto(link.url);
  await assertShows(link.entry);

  await page.getByRole("searchbox").fill("HOLDFAST_OUTCOME_UNKNOWN");
  await page.keyboard.press("Enter");
  const first = page.locator(".results a").first();
  await first.waitFor();
  assert.deepEqual(errors, []);
  await page.evaluate(axe);
  assert.deepEqual(
    await page.evaluate("axe.run().then(({ violations }) => violations.map(({ id }) => id))"),
    [],
  );
  await first.click();
  await page.waitForURL(/errors\.html#holdfast_outcome_unknown$/);
  await assertShows("HOLDFAST_OUTCOME_UNKNOWN");

  for (const name of ["topology", "cli"]) {
    await page.goto(new URL(`${name}.html`, page.url()).href);
    const widths = await page.evaluate<number[]>(
      '[...document.querySelectorAll("td:not(:empty)")].map((cell) => cell.getBoundingClientRect().width)',
    );
    assert.ok(
      widths.length > 0 && widths.every((one) => 0.8 * width < one && one < width),
      `cells of ${name}`,
    );
  }
});
