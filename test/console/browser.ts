/** Debian's Chromium, without its sandbox, which does not work as root. */
import { type Browser, chromium } from "playwright-core";

export function startBrowser(): Promise<Browser> {
  return chromium.launch({
    executablePath: "/usr/bin/chromium",
    args: ["--no-sandbox", "--disable-gpu"],
  });
}
