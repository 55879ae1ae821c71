/**
 * `npm run bench -- console`: how soon the console renders, how much it loads, and whether it stays smooth.
 *
 *     npm run bench -- console --pictures FOLDER --json FILE
 *
 * Needs chromium (scripts/install-test-parts.sh). A demo runs three regions. The console is opened five times with an empty cache;
 * then drains are ordered, and each is timed from its order to the screen. After that it shows 8 regions with 200 services, of which
 * one region is lost and comes back twice a second. `--pictures`: each page at 1440 and 390 pixels, light and dark, before, during and
 * after the loss of a region, which takes two minutes more. Exits 1 when a target is missed, or a page is wider than its screen.
 */
import { mkdirSync } from "node:fs";
import { resolve } from "node:path";
import { percentile } from "../../src/core/model/primitives/percentile.ts";
import { startBrowser } from "../../test/console/browser.ts";
import { DemoProcess } from "../../test/lab/demo-process.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { median } from "../shared/median.ts";
import { writeResults } from "../shared/results.ts";
import { addressAt, openConsole } from "./browser.ts";
import { startLarge } from "./large.ts";
import { loseRegion } from "./loss.ts";
import { longestTask, measureOpening, measureOrders, type Opening } from "./measure.ts";
import { Pictures } from "./pictures.ts";

const values = benchFlags(import.meta.url, {
  orders: { type: "string", default: "40" },
  pictures: { type: "string" },
  json: { type: "string" },
});
const orders = numberFlag("orders", values.orders);
const openings = 5;
/** `taskMs`: the threshold from which browsers report a long task. */
const targets = { readableMs: 1000, kilobytes: 250, shownMs: 300, taskMs: 50 };

interface Row {
  readonly what: string;
  readonly measured: number;
  readonly atMost: number;
  readonly verdict: "met" | "MISSED";
}
const rows: Row[] = [];
function judge(what: string, exact: number, atMost: number): void {
  const measured = Math.round(exact);
  rows.push({ what, measured, atMost, verdict: measured <= atMost ? "met" : "MISSED" });
}

const folder = values.pictures === undefined ? null : resolve(values.pictures);
if (folder !== null) mkdirSync(folder, { recursive: true });
const pictures = new Pictures(folder);

const opened: Opening[] = [];
const browser = await startBrowser();
try {
  // Enough load for the pages to show traffic, but little, because everything shares this machine.
  const demo = await DemoProcess.start(["--mode", "approve", "--orders", "5", "--reads", "10"]);
  try {
    const address = await addressAt(demo.stateFile, "eu-central");
    for (let n = 0; n < openings; n++) opened.push(await measureOpening(browser, address));
    judge(
      `ms until the verdict can be read, median of ${openings}`,
      median(opened.map(({ readableMs }) => readableMs)),
      targets.readableMs,
    );
    judge("KB loaded", Math.max(...opened.map(({ bytes }) => bytes)) / 1000, targets.kilobytes);

    const page = await openConsole(browser, address);
    const took = await measureOrders(page, "eu-north", orders);
    judge(
      `ms from an order to the screen, 95th percentile of ${orders}`,
      percentile(took, 0.95) as number,
      targets.shownMs,
    );
    if (folder !== null) await loseRegion({ browser, page, stateFile: demo.stateFile, pictures });
    await page.close();
  } finally {
    await demo.end();
  }

  const large = await startLarge();
  try {
    const page = await openConsole(browser, large.address);
    for (const name of ["now", "services", "data"] as const) {
      await large.show("flapping");
      await pictures.turnTo(page, name);
      judge(
        `ms, longest task of "${name}" with 200 services`,
        await longestTask(browser, page),
        targets.taskMs,
      );
      for (const moment of ["well", "lost"] as const) {
        await large.show(moment);
        await pictures.take(page, `large-${moment}`, name);
      }
    }
    for (const name of ["incidents", "drills"] as const) await pictures.take(page, "large", name);
    await page.close();
  } finally {
    await large.close();
  }
} finally {
  await browser.close();
}

console.table(rows);
for (const text of pictures.tooWide) console.log(text);
if (folder !== null) console.log(`${pictures.count} pictures in ${folder}`);
writeResults(values.json, { rows, opened, tooWide: pictures.tooWide });
process.exitCode = rows.every(({ verdict }) => verdict === "met") && pictures.tooWide.length === 0 ? 0 : 1;
