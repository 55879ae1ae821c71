/**
 * Browser measurements of the console: time until it is readable, time until it shows an order, and its
 * longest task.
 */
import type { Browser, Page } from "playwright-core";

export interface Opening {
  /** From navigation to the frame that shows a verdict. */
  readonly readableMs: number;
  /** Transfer size of everything that was loaded until then. */
  readonly bytes: number;
}

/** These are strings because they run in the page, and this directory has no DOM types. */
const noteVerdict = `globalThis.readable = new Promise((resolve) => {
  new MutationObserver((_, observer) => {
    if (document.querySelector(".verdict h1") === null) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => resolve(performance.now())));
  }).observe(document, { childList: true, subtree: true });
});`;

const sumOpening = `readable.then((readableMs) => ({
  readableMs,
  bytes: ["navigation", "resource"]
    .flatMap((kind) => performance.getEntriesByType(kind))
    .reduce((sum, { transferSize }) => sum + transferSize, 0),
}))`;

export async function measureOpening(browser: Browser, address: string): Promise<Opening> {
  const page = await browser.newPage();
  await page.addInitScript(noteVerdict);
  await page.goto(address);
  const opening = (await page.evaluate(sumOpening)) as Opening;
  await page.close();
  return opening;
}

/** The page sends the order itself, so that one clock times both ends. */
const orderAndWatch = `async (region, number) => {
  const why = "order " + number + " of the bench";
  const percent = 1 + (number % 50);
  const shown = new Promise((resolve, reject) => {
    setTimeout(() => reject(new Error(why + " is not shown")), 10000);
    const observer = new MutationObserver(() => {
      if (!document.querySelector("main").textContent.includes(why)) return;
      observer.disconnect();
      requestAnimationFrame(() => setTimeout(() => resolve(performance.now())));
    });
    observer.observe(document.body, { childList: true, characterData: true, subtree: true });
  });
  const sentAt = performance.now();
  const answer = await fetch("/v1/drains/" + region, {
    method: "PUT",
    headers: {
      authorization: "Bearer " + sessionStorage.getItem("holdfast-token"),
      "content-type": "application/json",
    },
    body: JSON.stringify({ service: null, percent, forMs: 5000, by: "bench", why, maintenance: false }),
  });
  if (!answer.ok) throw new Error(await answer.text());
  return (await shown) - sentAt;
}`;

/**
 * Milliseconds from each operator order to the frame that shows it, through the control store, the agent and
 * the network, in ascending order. Resolves when the last order has finished.
 */
export async function measureOrders(page: Page, region: string, count: number): Promise<readonly number[]> {
  const took: number[] = [];
  for (let number = 1; number <= count; number++) {
    // The agent polls for changes ten times a second, so orders are spread across that interval.
    await page.waitForTimeout((number * 37) % 100);
    took.push((await page.evaluate(`(${orderAndWatch})(${JSON.stringify(region)}, ${number})`)) as number);
  }
  await page.getByText("of the bench").first().waitFor({ state: "detached" });
  return took.sort((a, b) => a - b);
}

interface TraceEvent {
  readonly name: string;
  readonly pid: number;
  readonly tid: number;
  /** Microseconds. */
  readonly dur?: number;
  readonly args?: { readonly name?: string };
}

const traceForMs = 8_000;

/** The longest time in milliseconds for which the page was unresponsive during the trace. */
export async function longestTask(browser: Browser, page: Page): Promise<number> {
  await browser.startTracing(page, { categories: ["toplevel", "disabled-by-default-devtools.timeline"] });
  await page.waitForTimeout(traceForMs);
  const { traceEvents } = JSON.parse(String(await browser.stopTracing())) as {
    readonly traceEvents: readonly TraceEvent[];
  };
  const threadOf = ({ pid, tid }: TraceEvent) => `${pid} ${tid}`;
  const pages = new Set(
    traceEvents
      .filter(({ name, args }) => name === "thread_name" && args?.name === "CrRendererMain")
      .map(threadOf),
  );
  const tasks = traceEvents.filter((event) => event.name.endsWith("RunTask") && pages.has(threadOf(event)));
  if (tasks.length === 0) throw new Error("the browser traced no task of a page");
  return tasks.reduce((longest, { dur = 0 }) => Math.max(longest, dur / 1000), 0);
}
