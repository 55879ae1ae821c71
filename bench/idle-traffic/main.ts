/**
 * `npm run bench -- idle-traffic`: the bytes between three idle regions that are 70 ms apart, including IP headers.
 *
 * Needs root and etcd. There is one synchronous data store and one service. Agents begin after an hour without delays, so the
 * lease is the shortest, which costs most. A stall of the machine lengthens it: the result states its length. With
 * `--profile fast` the lease is fixed, and heartbeats never pause.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { ProfileName } from "../../src/core/model/profile.ts";
import { dataStoreName } from "../../src/lab/layout.ts";
import type { NetworkSite } from "../../src/lab/net/site.ts";
import { runTool } from "../../src/lab/net/tool.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { startBenchLab } from "../shared/lab.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  profile: { type: "string", default: "fitted" },
  seconds: { type: "string", default: "60" },
  settle: { type: "string", default: "70" },
  json: { type: "string" },
});
const seconds = numberFlag("seconds", values.seconds);
const secondsPerMonth = 30 * 86_400;
const table = "inet traffic";

const nft = ({ prefix }: NetworkSite, command: string) =>
  runTool("nsenter", [...prefix.slice(1), "nft", command]);

const { lab, signal } = await startBenchLab(values.profile as ProfileName, 35);
try {
  // PostgreSQL's first autovacuum, after a minute, writes WAL.
  await sleep(1000 * numberFlag("settle", values.settle), undefined, { signal });
  const { regions } = lab.network;
  for (const site of regions) {
    const others = regions.filter((other) => other !== site).map(({ address }) => address);
    const chain = `chain arriving { type filter hook prerouting priority 0; ip saddr { ${others.join(", ")} } counter; }`;
    nft(site, `table ${table} { ${chain}; }`);
  }
  await sleep(1000 * seconds, undefined, { signal });
  const counts = regions.map((site) => Number(/bytes (\d+)/.exec(nft(site, `list table ${table}`))?.[1]));
  const bytesPerSecond = counts.reduce((sum, bytes) => sum + bytes) / seconds;
  const result = {
    leaseMs: lab.observer.seen.leases.get(dataStoreName)?.leaseMs,
    "KB/s": Math.round(bytesPerSecond / 1000),
    "GB a month": Math.round((bytesPerSecond * secondsPerMonth) / 1e9),
  };
  console.table([result]);
  writeResults(values.json, result);
} finally {
  await lab.close();
}
