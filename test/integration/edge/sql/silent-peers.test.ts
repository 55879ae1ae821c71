/** Linux's TCP counters distinguish a peer that has disappeared from one that has stopped reading. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { retriesIn } from "../../../../src/edge/sql/protocol/tcp-retries.ts";

const program = fileURLToPath(new URL("../../../edge/parts/silent-process.ts", import.meta.url));
const ownNetwork = ["--map-root-user", "--net"];
const canHaveOne = spawnSync("unshare", [...ownNetwork, "ip", "link"]).status === 0;

test("a paused reader stays connected, and a peer that disappears during a response is reset", {
  skip: !canHaveOne && "no network of one's own can be had here",
}, () => {
  const { stdout, stderr } = spawnSync("unshare", [...ownNetwork, process.execPath, program], {
    encoding: "utf8",
    timeout: 180_000,
  });
  assert.deepEqual(JSON.parse(stdout || "null"), { livesWhilePaused: true, endedWhenGone: true }, stderr);
});

test("an edge and its gate close sessions whose state a firewall has dropped, and keep sessions through a temporary link outage", {
  skip: !canHaveOne && "network namespaces are not available",
}, () => {
  const firewall = fileURLToPath(new URL("../../../edge/parts/forgetful-firewall.ts", import.meta.url));
  const { stdout, stderr } = spawnSync("unshare", [...ownNetwork, process.execPath, firewall], {
    encoding: "utf8",
    timeout: 180_000,
  });
  const expected = {
    afterLinkOutage: [false, false, false, false],
    afterForgetting: [false, true, true, true],
    stalls: 2,
  };
  assert.deepEqual(JSON.parse(stdout.trimEnd().split("\n").at(-1) || "null"), expected, stderr);
});

test("only unacknowledged retransmissions and probes of established connections are counted in /proc/net/tcp", () => {
  const line = (state: string, timer: string, tries: string, probes: number) =>
    `   0: 0100007F:1538 0302010A:C350 ${state} 00000010:00000000 ${timer}:00000014 ${tries}     0        ${probes} 4711 4`;
  const found = [
    line("01", "01", "00000007", 0),
    line("01", "04", "00000000", 7),
    line("01", "01", "00000006", 9),
    line("01", "02", "00000000", 9),
    line("01", "02", "00000000", 1),
    line("01", "02", "00000000", 0),
    line("04", "01", "0000000A", 0),
  ].map((text) => retriesIn(text).map(([, retries]) => retries));
  assert.deepEqual(found, [[7], [6], [6], [8], [], [], []]);
});

test("IPv6 peer addresses are formatted as Node formats them", () => {
  const line = (remote: string) =>
    `   0: 00000000000000000000000001000000:1538 ${remote}:C350 01 00000010:00000000 01:00000014 0000000A     0        0 4711 4`;
  const remotes = ["B80D0120000000000000000001000000", "0000000000000000FFFF00000302010A"];
  assert.deepEqual(
    remotes.map((remote) => retriesIn(line(remote)).map(([connection]) => connection)),
    [["5432 2001:db8::1 50000"], ["5432 10.1.2.3 50000"]],
  );
});
