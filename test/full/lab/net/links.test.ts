/**
 * Really cut links: which are reported, by which regions and how soon, and that an isolated region reports
 * none.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { dropPackets } from "../../../../src/lab/net/filter.ts";
import { describeNetwork, makeNetwork, removeNetwork, takeSlot } from "../../../../src/lab/net/network.ts";
import { until } from "../../../edge/parts/edges.ts";
import { isLeftOut } from "../../../lab/net/place-probe.ts";

const main = fileURLToPath(new URL("../../../lab/net/beacons.ts", import.meta.url));
const everything = { kind: "all", port: null } as const;

test("every region reports a cut and a lossy link, and an isolated region reports none", {
  timeout: 90_000,
}, async (context) => {
  if (isLeftOut(context)) return;
  const network = describeNetwork(takeSlot(), ["a", "b", "c", "d"]);
  const children: ChildProcess[] = [];
  try {
    makeNetwork(network);
    const agents = Object.fromEntries(
      network.regions.map(({ name, address }) => [name, { host: address, port: 7078 }]),
    );
    const reported = network.regions.map(({ name, prefix }) => {
      const [command, ...args] = [...prefix, process.execPath, main, name, JSON.stringify(agents)];
      const child = spawn(command as string, args, { stdio: ["ignore", "pipe", "inherit"] });
      children.push(child);
      const lines: string[] = [];
      createInterface(child.stdout as Readable).on("line", (line) => lines.push(line));
      return lines;
    });
    const [a, b, c, d] = network.regions;
    assert.ok(a && b && c && d);
    const all = (line: string) => () => reported.every((lines) => lines.at(-1) === line);
    await until(all("12"), "every region knows all links");

    dropPackets(
      [a, b, c].map((from) => ({ from, to: d })),
      everything,
      4000,
    );
    // Waits until its losses have left the ten-second window.
    await sleep(15_000);
    assert.deepEqual(
      reported.flat().filter((line) => line.includes("->")),
      [],
    );

    const cutAt = performance.now();
    dropPackets([{ from: a, to: b }], everything, 60_000);
    dropPackets([{ from: c, to: d }], { kind: "loss", percent: 50 }, 60_000);
    // The number of links that b knows depends on when it discards a's reports.
    const areNamed = () => reported.every((lines) => lines.at(-1)?.endsWith(" a -> b, c -> d"));
    await until(areNamed, "both links are named").catch((error: Error) => {
      throw new Error(`${error.message}: ${JSON.stringify(reported)}`);
    });
    context.diagnostic(`named after ${Math.round(performance.now() - cutAt)} ms`);
  } finally {
    for (const child of children) child.kill("SIGKILL");
    removeNetwork(network.record);
  }
});
