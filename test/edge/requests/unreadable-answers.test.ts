/** EXCHANGE-7, EXCHANGE-8: the edge does not keep retrying after malformed responses, or requests that crash their service. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer as createHttpServer, type ServerResponse } from "node:http";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import { edgeConfig, folder, startHere } from "../parts/edges.ts";
import { type Listener, startOrigin } from "../parts/origins.ts";
import { patient, service, signed, table, target } from "../parts/tables.ts";

const ok = "HTTP/1.1 200 OK\r\n";
const answers = [
  ["a length twice", `${ok}Content-Length: 2\r\nContent-Length: 2\r\n\r\nok`, "Content-Length"],
  ["two lengths", `${ok}Content-Length: 2\r\nContent-Length: 3\r\n\r\nok`, "Content-Length"],
  ["a folded line", `${ok}X-Long: one\r\n two\r\nContent-Length: 2\r\n\r\nok`, "valid token"],
  [
    "a length beside chunks",
    `${ok}Content-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n`,
    "coding",
  ],
  ["lines without a carriage return", "HTTP/1.1 200 OK\nContent-Length: 2\n\nok", "carriage return"],
  ["another protocol", "SSH-2.0-OpenSSH_9.2\r\n", "no HTTP/1 status line"],
  ["a head without end", `${ok}X: ${"x".repeat(70_000)}`, "more than 65536 bytes"],
] as const;

for (const [what, bytes, because] of answers)
  test(`${what}: 502 with the cause, after one try`, async () => {
    using state = folder();
    let asked = 0;
    const servers = [0, 1].map(() =>
      createServer((socket) => {
        socket
          .on("error", () => undefined)
          .on("data", () => {
            asked++;
            socket.end(bytes, "latin1");
          });
      })
        .listen(0, "127.0.0.1")
        .unref(),
    );
    await Promise.all(servers.map((server) => once(server, "listening")));
    const [west, central] = servers.map((server) => (server.address() as AddressInfo).port) as [
      number,
      number,
    ];
    await using edge = await startHere(edgeConfig(state.path));
    const orders = service([target("west", west), target("central", central)], { rules: patient });
    await edge.apply(signed(table(1, { services: { orders } })));
    for (let turn = 1; turn <= 4; turn++) {
      const answer = await fetch(edge.http);
      const problem = (await answer.json()) as { code: string; detail: string };
      assert.deepEqual([answer.status, problem.code, asked], [502, "HOLDFAST_ANSWER_UNREADABLE", turn]);
      assert.ok(problem.detail.includes(because), problem.detail);
    }
    const metrics = await edge.metrics();
    assert.match(metrics, /holdfast_edge_tries_total\{region="west",end="unreadable"\} 4/);
    assert.match(metrics, /code="HOLDFAST_ANSWER_UNREADABLE"\} 4/);
    assert.match(metrics, /breaker_open\{region="west"[^}]*\} 0/);
  });

test("the edge stops retrying a request that always breaks its connection while others succeed", async () => {
  using state = folder();
  let asked = 0;
  const listener: Listener = ({ url, socket }, response) => {
    if (url !== "/crash") response.end("ok");
    else {
      asked++;
      socket.destroy();
    }
  };
  await using west = await startOrigin(listener);
  await using central = await startOrigin(listener);
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", west.port), target("central", central.port)]);
  await edge.apply(signed(table(1, { services: { orders } })));
  const answer = await fetch(`${edge.http}/crash`);
  assert.equal(answer.status, 502);
  assert.match(await answer.text(), /HOLDFAST_OUTCOME_UNKNOWN.*while other requests got responses/);
  assert.ok(asked <= 8, `it was asked ${asked} times`);
  assert.equal(await (await fetch(edge.http)).text(), "ok");
});

test("a response that a dying instance had yet to deliver does not blame the request that it drops", async () => {
  using state = folder();
  const earlier = Promise.withResolvers<ServerResponse>();
  let drops = 0;
  const server = createHttpServer((request, response) => {
    if (request.url === "/earlier") return earlier.resolve(response);
    if (request.url === "/dropped" && ++drops === 2) {
      earlierReply.end("ok");
      void earlierResponse.then(() => request.socket.destroy());
    } else if (drops <= 3) request.socket.destroy();
    else response.end("restarted");
  }).listen(0, "127.0.0.1");
  server.unref();
  await once(server, "listening");
  await using edge = await startHere(edgeConfig(state.path));
  const route = service([target("west", (server.address() as AddressInfo).port)], { rules: patient });
  await edge.apply(signed(table(1, { services: { orders: route } })));
  const earlierResponse = fetch(`${edge.http}/earlier`);
  const earlierReply = await earlier.promise;
  // The instance returns, although the edge may have stopped trying it.
  const restart = setTimeout(() => {
    drops = 4;
  }, 1000);
  const response = await fetch(`${edge.http}/dropped`);
  clearTimeout(restart);
  assert.deepEqual([response.status, await response.text()], [200, "restarted"]);
});
