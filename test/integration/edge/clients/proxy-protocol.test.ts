/**
 * Load balancers that pass the client address by the PROXY protocol: HAProxy's `send-proxy`, nginx's
 * `proxy_protocol`, and cloud balancers.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { connect as connectTls } from "node:tls";
import { parseProxyHeader } from "../../../../src/edge/clients/proxy-protocol.ts";
import { makeCertificate } from "../../../edge/parts/certificates.ts";
import { folder } from "../../../edge/parts/edges.ts";
import { startServed } from "../../../edge/parts/served.ts";

const signature = Buffer.from("\r\n\r\n\0\r\nQUIT\n", "latin1");
const version2 = (
  command: number,
  family: number,
  addresses: readonly number[],
  more: readonly number[] = [],
) =>
  Buffer.concat([
    signature,
    Buffer.from([command, family, 0, addresses.length + more.length, ...addresses, ...more]),
  ]);
const ports = [0xdc, 0x04, 0x01, 0xbb];
const v4 = version2(0x21, 0x11, [198, 51, 100, 7, 203, 0, 113, 5, ...ports], [3, 0, 4, 1, 2, 3, 4]);
const v6 = version2(0x21, 0x21, [
  0x20,
  1,
  0xd,
  0xb8,
  ...Array(11).fill(0),
  7,
  ...Array(16).fill(1),
  ...ports,
]);
const health = version2(0x20, 0, []);

test("PROXY v1 and v2 headers are parsed, whole or fragmented, and nothing else is mistaken for them", () => {
  const named = (client: string | null, bytes: number) => ({ kind: "parsed", client, bytes });
  const line = "PROXY TCP4 198.51.100.7 203.0.113.5 56324 443\r\n";
  const cases: readonly (readonly [Buffer, object])[] = [
    [Buffer.from(line), named("198.51.100.7", line.length)],
    [Buffer.from("PROXY TCP6 2001:db8::7 2001:db8::1 1 2\r\nGET"), named("2001:db8::7", 40)],
    [Buffer.from("PROXY UNKNOWN\r\n"), named(null, 15)],
    [v4, named("198.51.100.7", v4.length)],
    [v6, named("2001:db8::7", v6.length)],
    [health, named(null, health.length)],
  ];
  for (const [bytes, expected] of cases) {
    assert.deepEqual(parseProxyHeader(bytes), expected);
    const whole = (expected as { bytes: number }).bytes;
    for (let length = 1; length < whole; length++)
      assert.equal(parseProxyHeader(bytes.subarray(0, length)).kind, "more", `${length} bytes`);
  }
  for (const other of [
    "GET / HTTP/1.1\r\n",
    "PRI * HTTP/2.0\r\n",
    "\r\nGET /",
    "PROXY TCP4 a b\r\n",
    "\x16\x03\x01",
  ])
    assert.equal(parseProxyHeader(Buffer.from(other, "latin1")).kind, "none", other);
});

const ask = "GET / HTTP/1.1\r\nHost: localhost\r\nX-Forwarded-For: 10.9.9.9\r\nConnection: close\r\n\r\n";

for (const isTrusted of [true, false])
  test(`${isTrusted ? "a trusted load balancer" : "no other peer"} can set the client address, before HTTP and before TLS`, async () => {
    using state = folder();
    const { certFile, keyFile } = makeCertificate(state.path, "site", ["localhost"]);
    await using it = await startServed(
      state.path,
      ({ headers }, response) => response.end(`from ${headers["x-forwarded-for"]}`),
      {
        trustedProxies: isTrusted ? ["127.0.0.1"] : [],
        tls: {
          listen: { host: "127.0.0.1", port: 0 },
          certificates: [{ certFile, keyFile }],
          minVersion: "TLSv1.2",
          reloadEveryMs: 10_000,
        },
      },
    );
    const answerOf = async (url: string, opening: Buffer | null) => {
      const socket: Socket = connect(Number(new URL(url).port), "127.0.0.1").on("error", () => undefined);
      await once(socket, "connect");
      if (opening !== null) socket.write(opening);
      const client = url.startsWith("https") ? connectTls({ socket, rejectUnauthorized: false }) : socket;
      client.on("error", () => undefined).write(ask);
      return /from .*$/.exec(await text(client).catch(() => ""))?.[0] ?? "refused";
    };
    for (const url of [it.edge.http, it.edge.https]) {
      // A client's own forwarding header counts only if the balancer speaks HTTP, and appends to it.
      assert.equal(await answerOf(url, null), isTrusted ? "from 10.9.9.9, 127.0.0.1" : "from 127.0.0.1");
      assert.equal(await answerOf(url, v4), isTrusted ? "from 198.51.100.7" : "refused");
      assert.equal(await answerOf(url, health), isTrusted ? "from 10.9.9.9, 127.0.0.1" : "refused");
    }
  });
