/** The HTTP clients of `bench/lost-region.ts`, with their defaults except for one timeout. */
import { execFile, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import type { Browser } from "playwright-core";

const timeoutMs = 10_000;

/** Resolves with the edge that served one GET. A failure rejects, or resolves with an empty string. */
export type Client = () => Promise<string>;

/** Runs in Node and in Chromium. */
async function fetchEdge([url, withinMs]: readonly [string, number]): Promise<string> {
  const response = await fetch(url, { signal: AbortSignal.timeout(withinMs) });
  await response.text();
  return response.ok ? (response.headers.get("x-holdfast-edge") ?? "") : "";
}

export async function clientsOf(
  url: string,
  browser: Browser,
  stack: AsyncDisposableStack,
): Promise<Record<string, Client>> {
  const source = fileURLToPath(new URL("Client.java", import.meta.url));
  const java = spawn("java", [source, url, String(timeoutMs)], { stdio: ["pipe", "pipe", "inherit"] });
  stack.defer(() => void java.kill());
  const lines = createInterface(java.stdout)[Symbol.asyncIterator]();
  const page = await browser.newPage();
  await page.goto(url, { timeout: 120_000 });
  const curlArgs = [
    "-sf",
    "-m",
    String(timeoutMs / 1000),
    "-o",
    "/dev/null",
    "-w",
    "%header{x-holdfast-edge}",
    url,
  ];
  return {
    Chromium: () => page.evaluate(fetchEdge, [url, timeoutMs] as const),
    curl: async () => (await promisify(execFile)("curl", curlArgs)).stdout,
    Node: () => fetchEdge([url, timeoutMs]),
    Java: async () => {
      java.stdin.write("\n");
      return (await lines.next()).value ?? "";
    },
  };
}
