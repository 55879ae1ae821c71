/** Long-running copy connections detect an unresponsive upstream within seconds. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { after, test } from "node:test";
import { rewindSource } from "../../../../src/adapters/postgres/changes/rewind.ts";
import { ReplicationConnection } from "../../../../src/adapters/postgres/replication/replication.ts";
import { openThrottledRelay } from "../../../../src/adapters/postgres/replication/throttled-relay.ts";
import { findOsUser } from "../../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../../src/adapters/postgres/server/process/binaries.ts";
import { until } from "../../../../src/adapters/postgres/until.ts";
import { within } from "../../../contract/database.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

/** Accepts connections and never responds, like a region that has vanished from the network. */
const sockets = new Set<Socket>();
const server = createServer((socket) => sockets.add(socket.on("error", () => undefined))).listen(
  0,
  "127.0.0.1",
);
await once(server, "listening");
const { port } = server.address() as AddressInfo;
const address = { host: "127.0.0.1", port };
after(() => {
  for (const socket of sockets) socket.destroy();
  server.close();
});

/** The time until the next TCP keepalive on the only connection to the server, or null without keepalives. */
function asksAfterMs(): number | null {
  const hexPort = port.toString(16).toUpperCase().padStart(4, "0");
  for (const line of readFileSync("/proc/net/tcp", "utf8").split("\n").slice(1)) {
    const [, , remote, state, , timer = ""] = line.trim().split(/\s+/);
    if (!remote?.endsWith(`:${hexPort}`) || state !== "01") continue;
    // proc_net_tcp(5): which timer, and when, in hundredths of a second.
    const [kind, when = "0"] = timer.split(":");
    return kind === "02" ? Number.parseInt(when, 16) * 10 : null;
  }
  return Number.NaN;
}

async function itAsksSoon(): Promise<void> {
  let ms: number | null = Number.NaN;
  const isSoon = async () => {
    ms = asksAfterMs();
    return (ms !== null && ms <= 2100) || undefined;
  };
  await until(isSoon, 5, within(2500)).catch(() => assert.fail(`asks after ${ms} ms`));
}

const withoutProc = process.platform !== "linux" && "needs /proc/net/tcp";

test("pg_rewind sends a TCP keepalive to a silent source within two seconds", {
  skip: withoutProc,
}, async (t) => {
  const { pgRewind } = await findBinaries({ account: findOsUser(undefined) });
  assert.ok(pgRewind, "there is no pg_rewind here");
  const folder = temporaryDirectory(t);
  const account = findOsUser(undefined);
  const child = spawn(pgRewind, ["-D", folder, `--source-server=${rewindSource(address, "orders")}`], {
    stdio: "ignore",
    ...(account.switches ? { uid: account.uid, gid: account.gid } : {}),
  });
  try {
    await itAsksSoon();
  } finally {
    child.kill("SIGKILL");
    await once(child, "exit");
  }
});

test("a replication connection sends a TCP keepalive within two seconds", {
  skip: withoutProc,
}, async () => {
  const giveUp = new AbortController();
  const target = { address, password: "", database: "orders", timeoutMs: 5000 };
  const opening = ReplicationConnection.open(target, "physical", giveUp.signal);
  opening.catch(() => undefined);
  try {
    await itAsksSoon();
  } finally {
    giveUp.abort();
    await assert.rejects(opening);
  }
});

test("the relay that throttles a rewind sends a TCP keepalive within two seconds", {
  skip: withoutProc,
}, async () => {
  const relay = await openThrottledRelay(address, 1_000_000);
  const client = connect(relay.address);
  try {
    await itAsksSoon();
  } finally {
    client.destroy();
    await relay.close();
  }
});

test("a statement without a response times out, and its connection is closed", async () => {
  // Accepts every login (AuthenticationOk, ReadyForQuery), and then never responds.
  const mute = createServer((socket) => {
    sockets.add(socket.on("error", () => undefined));
    socket.once("data", () => socket.write("R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I", "latin1"));
  }).listen(0, "127.0.0.1");
  await once(mute, "listening");
  try {
    const { port: mutePort } = mute.address() as AddressInfo;
    const to = { host: "127.0.0.1", port: mutePort };
    const target = { address: to, password: "", database: "orders", timeoutMs: 200 };
    const connection = await ReplicationConnection.open(target, "physical", within(5000));
    await assert.rejects(connection.identify(), /no answer within 0\.2 s to IDENTIFY_SYSTEM/);
    connection.close();
  } finally {
    mute.close();
  }
});
