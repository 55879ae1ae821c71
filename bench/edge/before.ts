/**
 * Compares this checkout's edge with another's. Two processes of the same code can differ by over 10 %, so each
 * pair is started anew, and in alternating order.
 */
import { join } from "node:path";
import { measureInTurn } from "./in-turn.ts";
import { startBenchEdge, startOrigin } from "./proxies.ts";

interface Settings {
  readonly checkout: string;
  readonly pairs: number;
  readonly seconds: number;
  readonly rounds: number;
}

export interface Pair {
  readonly before: number;
  readonly now: number;
  readonly rateRatio: number;
  readonly cpuRatio: number;
  readonly errors: number;
}

export async function measureAgainst(folder: string, settings: Settings): Promise<readonly Pair[]> {
  await using running = new AsyncDisposableStack();
  const origin = running.adopt(await startOrigin(folder), ({ stop }) => stop());
  const pairs: Pair[] = [];
  for (let index = 0; index < settings.pairs; index++)
    pairs.push(await measurePair(join(folder, String(index)), origin.port, index % 2 === 1, settings));
  return pairs;
}

async function measurePair(
  folder: string,
  port: number,
  isReversed: boolean,
  settings: Settings,
): Promise<Pair> {
  await using running = new AsyncDisposableStack();
  const start = async (name: "before" | "now") => {
    const main = name === "before" ? join(settings.checkout, "src/edge/main.ts") : undefined;
    const edge = running.adopt(await startBenchEdge(join(folder, name), port, main), ({ stop }) => stop());
    return { name, url: edge.http, pid: edge.pid };
  };
  const subjects = [await start(isReversed ? "now" : "before"), await start(isReversed ? "before" : "now")];
  const [first, second] = await measureInTurn(subjects, settings);
  if (!first || !second) throw new Error("an edge was not measured");
  const [before, now] = isReversed ? [second, first] : [first, second];
  const ofNow = (ratio: number) => Number((isReversed ? 1 / ratio : ratio).toFixed(3));
  return {
    before: before.requestsPerSecond,
    now: now.requestsPerSecond,
    rateRatio: ofNow(second.rateRatio),
    cpuRatio: ofNow(second.cpuRatio),
    errors: first.errors + second.errors,
  };
}
