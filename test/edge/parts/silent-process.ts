/**
 * Runs in its own network namespace: one client stops reading for a while, and then the network fails for
 * both. Prints when each was disconnected.
 */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { SilentPeers } from "../../../src/edge/sql/protocol/silent-peers.ts";

const loopback = (state: "up" | "down") => execFileSync("ip", ["link", "set", "lo", state]);

loopback("up");
const peers = new SilentPeers(4, 200);
const accepted: Socket[] = [];
const server = createServer((socket) => {
  accepted.push(socket.on("error", () => undefined));
  peers.watch(socket);
}).listen(0, "127.0.0.1");
await once(server, "listening");
const { port } = server.address() as AddressInfo;
const reads = connect(port, "127.0.0.1")
  .on("error", () => undefined)
  .resume();
await once(reads, "connect");
const pauses = connect(port, "127.0.0.1")
  .on("error", () => undefined)
  .pause();
await once(pauses, "connect");
while (accepted.length < 2) await pause(10);
const [first, second] = accepted;
second?.write(Buffer.alloc(64 * 1024 * 1024));
// Four zero-window probes take 3 s, and each gets a response.
await pause(5000);
const livesWhilePaused = second?.destroyed === false;
loopback("down");
first?.write("an answer");
const from = performance.now();
while (first?.destroyed === false && performance.now() - from < 15_000) await pause(50);
console.log(JSON.stringify({ livesWhilePaused, endedWhenGone: first?.destroyed }));
process.exit();
