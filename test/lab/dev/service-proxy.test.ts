/** A region's service proxy finds the service on any port, and forwards bytes unchanged. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { get } from "node:http";
import { createServer } from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { findFreePorts, freePort } from "../../../src/adapters/adapters.ts";
import { hostOf } from "../../../src/lab/dev/listeners.ts";
import { privateNetwork } from "../../../src/lab/dev/private-network.ts";
import { ServiceProxy, type ServiceProxyState } from "../../../src/lab/dev/service-proxy.ts";
import { SqlWaits } from "../../../src/lab/dev/sql-waits.ts";
import { markedEnvironment, markedWith } from "../../../src/lab/marked-processes.ts";
import { userNamespaceProblem } from "../../../src/lab/net/user-namespace.ts";
import { eventually } from "../../eventually.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

/** Responds with its region, the response from `beside`, and those from `far` through its proxy, with and without CONNECT. */
const program = `
  const [port, host, beside, far] = process.argv.slice(1);
  const http = require("node:http");
  const textOf = (options) => new Promise((resolve, reject) => {
    http.get(options, async (answer) => resolve((await answer.toArray()).join(""))).on("error", reject);
  });
  const throughProxy = async () => {
    const { hostname, port } = new URL(process.env.HTTPS_PROXY);
    const plain = await textOf({ hostname, port, path: "http://" + far + "/", headers: { host: far } });
    const tunnel = await new Promise((resolve, reject) => {
      http.request({ hostname, port, method: "CONNECT", path: far }).on("connect", (_, socket) => resolve(socket)).on("error", reject).end();
    });
    return plain + await textOf({ createConnection: () => tunnel, path: "/" });
  };
  http.createServer(async (request, response) => {
    const heard = beside ? await textOf("http://127.0.0.1:" + beside) : "";
    response.end(process.env.REGION + heard + (far ? await throughProxy() : ""));
  }).listen(Number(port), host);`;

interface Place {
  readonly door: { readonly url: string; state(): Promise<ServiceProxyState> };
  start(words: readonly (string | number)[], prefix?: readonly string[]): void;
  readonly port: number;
  readonly folder: string;
}

async function place(t: TestContext, region: string): Promise<Place> {
  const root = temporaryDirectory();
  const folder = join(root, region);
  mkdirSync(folder);
  const mark = `${region}-${process.pid}`;
  const [http = 0, port = 0, listen = 0, target = 0] = await findFreePorts(4);
  const door = new ServiceProxy({
    http,
    port,
    sql: { listen, target },
    mark,
    ownPath: "/.own",
    folder,
    healthPath: null,
  });
  await door.listen();
  t.after(async () => {
    door.close();
    for (const pid of markedWith(mark)) process.kill(pid, "SIGKILL");
    while (markedWith(mark).length > 0) await sleep(10);
  });
  const url = `http://127.0.0.1:${http}`;
  return {
    port,
    folder,
    door: { url, state: async () => (await (await fetch(`${url}/.own`)).json()) as ServiceProxyState },
    start: (words, prefix = []) => {
      const [command = "", ...rest] = [
        ...prefix,
        process.execPath,
        "-e",
        program,
        "--",
        ...words.map(String),
      ];
      spawn(command, rest, {
        env: markedEnvironment({ ...process.env, REGION: region }, mark),
        stdio: "ignore",
      });
    },
  };
}

async function answers({ door }: Place): Promise<string> {
  await eventually("the proxy finds a service", 20_000, async () => (await door.state()).service !== null);
  return await (await fetch(door.url)).text();
}

test("a service is found on the port that it was given, and on another one that it prefers", async (t) => {
  const [obedient, stubborn] = await Promise.all([place(t, "west"), place(t, "north")]);
  const other = await freePort();
  obedient.start([obedient.port, "::1"]);
  stubborn.start([other, "127.0.0.1"]);
  assert.deepEqual(await Promise.all([answers(obedient), answers(stubborn)]), ["west", "north"]);
  assert.equal((await stubborn.door.state()).service?.port, other);
});

test("during the fault region-errors requests fail, also on an open connection, and the health check passes", async (t) => {
  const west = await place(t, "west");
  const statusOf = async (path: string) => (await fetch(`${west.door.url}${path}`)).status;
  const own = (path: string) =>
    new Promise((resolve) =>
      get(`${west.door.url}/.own${path}`, { agent: false }, (one) => resolve(one.resume().statusCode)),
    );
  west.start([west.port, "127.0.0.1"]);
  await answers(west);
  await own("/fault/region-errors");
  assert.deepEqual([await statusOf("/"), await statusOf("/"), await own("/health")], [500, 500, 200]);
  await own("/fault/none");
  assert.equal(await statusOf("/"), 200);
});

test("without a service, the proxy tells the edge that nothing was executed", async (t) => {
  const { door } = await place(t, "west");
  const answer = await fetch(door.url, { method: "POST", body: "x" });
  assert.deepEqual([answer.status, answer.headers.get("x-holdfast-retry")], [503, "nothing-done"]);
  assert.equal((await fetch(`${door.url}/.own/health`)).status, 503);
});

test("a second instance in its own network namespace shares the port, and reaches local and remote services", async (t) => {
  // If this machine has a proxy, the service would use that one.
  for (const name of Object.keys(process.env)) if (/^https?_proxy$/i.test(name)) delete process.env[name];
  const [west, north] = await Promise.all([place(t, "west"), place(t, "north")]);
  const port = await freePort();
  const [near, far] = await Promise.all(
    [" and redis", " and the world"].map(async (text) => {
      const server = createServer((socket) =>
        socket.once("data", () => socket.end(`HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n${text}`)),
      );
      t.after(() => server.close());
      await once(server.listen(0, "127.0.0.1"), "listening");
      return (server.address() as { port: number }).port;
    }),
  );
  assert.ok(near && far);
  const network = privateNetwork(north.folder, [near]);
  if (network === null) {
    assert.notEqual(userNamespaceProblem(), null);
    return;
  }
  west.start([port, "127.0.0.1"]);
  assert.equal(await answers(west), "west");
  north.start([port, "127.0.0.1", near, `127.0.0.1:${far}`], network);
  assert.equal(await answers(north), "north and redis and the world and the world");
});

test("addresses of /proc are read in both families", () => {
  assert.equal(hostOf("0100007F"), "127.0.0.1");
  assert.equal(hostOf("00000000"), "localhost");
  assert.equal(hostOf("0".repeat(32)), "localhost");
  assert.equal(hostOf("00000000000000000000000001000000"), "::1");
  assert.equal(hostOf("0000000000000000FFFF00000100007F"), "127.0.0.1");
});

test("each PostgreSQL response counts once, however it is chunked", () => {
  const ready = Buffer.from([0x5a, 0, 0, 0, 5, 0x49]);
  const row = Buffer.from([0x44, 0, 0, 0, 6, 0x5a, 0x5a]);
  const output = Buffer.concat([Buffer.from("N"), row, ready, row, ready]);
  for (const size of [1, 2, 3, 7, output.length]) {
    const waits = new SqlWaits();
    waits.onClientData(Buffer.from([0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f]));
    for (let at = 0; at < output.length; at += size) waits.onServerData(output.subarray(at, at + size));
    assert.equal(waits.count, 2, `in pieces of ${size}`);
  }
});
