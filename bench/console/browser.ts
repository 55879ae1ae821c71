/** Opens the console in a browser, as a user does. */
import type { Browser, Page } from "playwright-core";
import { holdfast } from "../../test/cli/run.ts";

/** The console's URL, including the token. */
export async function addressAt(stateFile: string, region: string): Promise<string> {
  const { stdout, stderr, code } = await holdfast(["console", "--state", stateFile, "--agent", region]);
  if (code !== 0) throw new Error(`no console in ${region}: ${stderr}`);
  return stdout.trim();
}

/** With an empty cache. Resolves when it shows a status. */
export async function openConsole(browser: Browser, address: string): Promise<Page> {
  const page = await browser.newPage();
  page.setDefaultTimeout(60_000);
  await page.goto(address);
  await page.locator(".verdict h1").waitFor();
  return page;
}
