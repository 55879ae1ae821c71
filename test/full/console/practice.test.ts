/** A new operator practises an outage from the first alert to the review, using only the console. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { drillsIn } from "../../../src/cli/drill/drill-file.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { startBrowser } from "../../console/browser.ts";
import { eventually } from "../../eventually.ts";

const cli = programFile("src/cli/cli.ts");

test("with one region lost and another hung, an operator approves the failover and sees their response times", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-practice-"));
  // PostgreSQL runs as another user when the test runs as root.
  chmodSync(folder, 0o755);
  const practice = spawn(process.execPath, [cli, "practice", "2", "--json", "practice.json"], {
    cwd: folder,
    env: { ...process.env, TMPDIR: folder },
  });
  const ended = once(practice, "close");
  let output = "";
  for (const stream of [practice.stdout, practice.stderr])
    stream.on("data", (text) => {
      output += String(text);
    });
  const says = async (pattern: RegExp, withinMs: number) => {
    await eventually(`it says ${pattern}`, withinMs, () => pattern.test(output)).catch((error: Error) =>
      assert.fail(`${error.message}:\n${output}`),
    );
    return pattern.exec(output)?.[1] ?? "";
  };
  const browser = await startBrowser();
  t.after(async () => {
    await browser.close();
    practice.kill("SIGINT");
    await ended;
    rmSync(folder, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  });
  const page = await browser.newPage();
  page.setDefaultTimeout(120_000);
  await page.goto(await says(/console +(http\S+)/, 180_000));
  await page.getByRole("heading", { name: /Customers are served|Health checks pass/ }).waitFor();
  await says(/but cannot order/, 120_000);
  assert.doesNotMatch(output, /fire|gone for good/, "the cause is not reported");
  practice.stdin.write("2\n");
  await says(/(a fire)/, 10_000);
  await page
    .getByRole("region", { name: "Decisions" })
    .getByRole("button", { name: "Approve the failover" })
    .click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Reason").fill("the first region burns");
  await dialog.getByLabel("Your name").fill("ada");
  await dialog.getByRole("button", { name: "Approve" }).click();
  await says(/Customers could order again after: +(\d.*)/, 180_000);
  assert.match(output, /you called the data centres/);
  assert.match(output, /you requested: approve orders-db/);
  await ended;
  const drills = drillsIn(readFileSync(join(folder, "practice.json"), "utf8"));
  assert.equal(typeof drills !== "string" && drills[0]?.outcome, "met");
});
