/**
 * A region is lost, an operator approves the failover, and the region returns. Takes screenshots of each page
 * along the way.
 */
import type { Browser, Page } from "playwright-core";
import { holdfast } from "../../test/cli/run.ts";
import { addressAt, openConsole } from "./browser.ts";
import type { PageName, Pictures } from "./pictures.ts";

const pages: readonly PageName[] = ["now", "services", "data", "traffic", "incidents", "drills"];

export interface Loss {
  readonly browser: Browser;
  /** Open at an agent that survives. */
  readonly page: Page;
  readonly stateFile: string;
  readonly pictures: Pictures;
}

export async function loseRegion({ browser, page, stateFile, pictures }: Loss): Promise<void> {
  const lost = await openConsole(browser, await addressAt(stateFile, "eu-west"));
  const takeAll = async (moment: string) => {
    for (const name of pages) await pictures.take(page, moment, name);
  };
  await takeAll("before");
  // Lasts long enough for the screenshots, and resolves when the region's standby streams again.
  const drill = holdfast(
    ["drill", "run", "region-kill", "--region", "eu-west", "--for", "60s", "--state", stateFile],
    { timeoutMs: 300_000 },
  );
  await pictures.turnTo(page, "now");
  await page.getByRole("heading", { name: /Writes to orders-db are not served/ }).waitFor();
  await takeAll("during");
  await pictures.takeOpen(lost, "during-at-the-lost-region");
  await lost.close();

  await pictures.turnTo(page, "now");
  await page.getByRole("button", { name: "Approve the failover" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Reason").fill("the region is dead");
  await dialog.getByLabel("Your name").fill("on call");
  await pictures.takeOpen(page, "during-approval");
  await dialog.getByRole("button", { name: "Approve" }).click();
  await dialog.getByText(/is done:/).waitFor();
  await dialog.getByRole("button", { name: "Close" }).click();

  const { code, stderr } = await drill;
  if (code !== 0) throw new Error(`the region did not come back: ${stderr}`);
  await page.getByRole("heading", { name: "Customers are served", exact: true }).waitFor();
  await takeAll("after");
  await pictures.turnTo(page, "incidents");
  await page
    .getByRole("link", { name: /failover of orders-db/ })
    .first()
    .click();
  await page.getByText("Writes were accepted again after").waitFor();
  await pictures.takeOpen(page, "after-incident");
  await pictures.turnTo(page, "drills");
  await page.getByRole("link", { name: "region-kill" }).first().click();
  await page.getByText("filed by drill").waitFor();
  await pictures.takeOpen(page, "after-drill");
}
