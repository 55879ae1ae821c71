/** The manual's search page in a browser. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createConsole } from "../../../src/agent/api/console.ts";
import { startBrowser } from "../../console/browser.ts";

test("Back from a result returns to its place in the results", { timeout: 180_000 }, async () => {
  const serve = createConsole();
  await using browser = await startBrowser();
  const page = await browser.newPage({ viewport: { width: 360, height: 740 } });
  page.setDefaultTimeout(90_000);
  await page.route("**/*", async (route) => {
    const response = (await serve(new Request(route.request().url()))) ?? new Response(null, { status: 404 });
    const body = Buffer.from(await response.arrayBuffer());
    await route.fulfill({ status: response.status, headers: Object.fromEntries(response.headers), body });
  });
  await page.goto("http://127.0.0.1:7400/manual/search.html?q=failover");
  const result = page.locator(".results a").nth(20);
  await result.scrollIntoViewIfNeeded();
  const place = await page.evaluate<number>("scrollY");
  assert.ok(740 < place);
  await result.click();
  await page.waitForURL(/#/);
  await page.goBack();
  await result.waitFor();
  assert.equal(await page.evaluate("scrollY"), place);
});
