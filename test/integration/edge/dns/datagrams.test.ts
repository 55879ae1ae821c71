/** Concurrent datagrams each get their own response, whether Node or a batch reads them. */
import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { test } from "node:test";
import { openBatches } from "../../../../src/edge/dns/datagram-batches.ts";
import { listenForDatagrams } from "../../../../src/edge/dns/datagrams.ts";
import { until } from "../../../edge/parts/edges.ts";

for (const host of ["127.0.0.1", "::1"])
  test(`each of 300 datagrams to ${host} gets one response to its sender, unless the handler drops it`, async () => {
    const asked = new Set<string>();
    const server = await listenForDatagrams({ host, port: 0 }, (message, address) => {
      assert.equal(address, host);
      asked.add(message);
      return message.endsWith("7") ? null : `\xff${message}\xff`;
    });
    const { port } = server.address();
    const clients = ["a", "b", "c"].map((name) => {
      const socket = createSocket(host === "::1" ? "udp6" : "udp4");
      const heard: string[] = [];
      socket.on("message", (bytes) => heard.push(bytes.toString("latin1")));
      return { name, socket, heard };
    });
    try {
      const sent = clients.map(({ name }) => Array.from({ length: 100 }, (_, at) => `${name}${at}`));
      // Clients alternate, so that adjacent datagrams in a batch come from different ones.
      for (let at = 0; at < 100; at++)
        for (const [index, { socket }] of clients.entries()) socket.send(sent[index]?.[at] ?? "", port, host);
      await until(() => asked.size === 300, "all have arrived");
      const expected = sent.map((all) =>
        all.filter((each) => !each.endsWith("7")).map((each) => `\xff${each}\xff`),
      );
      await until(
        () => clients.every(({ heard }, at) => heard.length === expected[at]?.length),
        "all answers are there",
      );
      for (const [at, { heard }] of clients.entries())
        assert.deepEqual([...heard].sort(), [...(expected[at] ?? [])].sort());
    } finally {
      for (const { socket } of clients) socket.close();
      server.close();
    }
  });

test("a batch reads all queued datagrams in one turn of the event loop", {
  skip: process.platform !== "linux" || !["x64", "arm64"].includes(process.arch),
}, async () => {
  const server = createSocket("udp4");
  server.bind(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  const client = createSocket("udp4");
  const heard: string[] = [];
  client.on("message", (bytes) => heard.push(String(bytes)));
  const batches = openBatches(port);
  assert.ok(batches, "the optional package koffi is not installed");
  try {
    const questions = Array.from({ length: 150 }, (_, at) => `question ${at}`);
    await Promise.all(
      questions.map((each) => new Promise((resolve) => client.send(each, port, "127.0.0.1", resolve))),
    );
    const taken: string[] = [];
    batches.respondToQueued((message) => {
      taken.push(message);
      return message.replace("question", "answer");
    });
    assert.deepEqual(taken, questions);
    await until(() => heard.length === 150, "every response has arrived");
    assert.deepEqual(
      heard,
      questions.map((each) => each.replace("question", "answer")),
    );
  } finally {
    client.close();
    server.close();
  }
});
