/** Screenshots of the console for review: each page at desktop and phone width, light and dark. */
import { join } from "node:path";
import type { Page } from "playwright-core";

export type PageName = "now" | "services" | "data" | "traffic" | "incidents" | "drills";

const widths = [1440, 390] as const;
/** The rest of a long list looks the same, so screenshots are cut off at this height. */
const heightMax = 4_000;
const screenHeight = 900;

export class Pictures {
  readonly #folder: string | null;
  /** One message for each page that scrolls horizontally. */
  readonly tooWide: string[] = [];
  count = 0;

  /** With null, no screenshots are taken. */
  constructor(folder: string | null) {
    this.#folder = folder;
  }

  /** Resolves when the page shows all of the data that it requested. */
  async turnTo(page: Page, name: PageName): Promise<void> {
    await page.evaluate(`location.hash = "#/${name}"`);
    await page.locator(`nav a[aria-current][href="#/${name}"]`).waitFor();
    await page.locator("main section").first().waitFor();
    await page
      .getByText(/^(Counting)?\u2026$/)
      .first()
      .waitFor({ state: "detached" });
  }

  async take(page: Page, moment: string, name: PageName): Promise<void> {
    if (this.#folder === null) return;
    await this.turnTo(page, name);
    await this.takeOpen(page, `${moment}-${name}`);
  }

  /** Saves the current page as `TITLE-WIDTH-SCHEME.png`. */
  async takeOpen(page: Page, title: string): Promise<void> {
    if (this.#folder === null) return;
    for (const width of widths) {
      await page.setViewportSize({ width, height: screenHeight });
      const [wide = 0, high = 0] = (await page.evaluate(
        "[document.documentElement.scrollWidth, document.documentElement.scrollHeight]",
      )) as readonly number[];
      if (width < wide) this.tooWide.push(`${title} is ${wide} pixels wide on a screen of ${width}`);
      await page.setViewportSize({ width, height: Math.min(Math.max(high, screenHeight), heightMax) });
      for (const colorScheme of ["light", "dark"] as const) {
        await page.emulateMedia({ colorScheme });
        await page.screenshot({ path: join(this.#folder, `${title}-${width}-${colorScheme}.png`) });
        this.count++;
      }
    }
    await page.emulateMedia({ colorScheme: null });
    await page.setViewportSize({ width: 1440, height: screenHeight });
  }
}
