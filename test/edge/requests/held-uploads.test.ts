/** Uploads that are too large to buffer, and wait for a change of primary. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { bufferedBodyMaxBytes } from "../../../src/edge/clients/client-limits.ts";
import { edgeConfig, folder, startHere, until } from "../parts/edges.ts";
import { openRaw } from "../parts/raw-client.ts";
import { rules, service, signed, table, target } from "../parts/tables.ts";

const body = "x".repeat(bufferedBodyMaxBytes + 300_000);
const framings = {
  "with a length": `content-length: ${body.length}\r\n\r\n${body}`,
  "in chunks": `transfer-encoding: chunked\r\n\r\n${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n`,
};

for (const [name, framed] of Object.entries(framings))
  test(`CLIENT-4, SLAB-1: a held upload ${name} completes only if its client waits, and the next request is intact`, async (t) => {
    const completed: string[] = [];
    let open = 0;
    const origin = createServer((request, response) => {
      if (request.method !== "POST") return void response.end();
      let bytes = 0;
      open++;
      request
        .on("data", (chunk: Buffer) => {
          bytes += chunk.length;
        })
        .on("end", () => {
          completed.push(`${request.url} ${bytes}`);
          response.end();
        })
        .on("close", () => open--);
    });
    origin.on("clientError", (_error, socket) => socket.end("N"));
    await once(origin.listen(0, "127.0.0.1"), "listening");
    t.after(() => origin.close().closeAllConnections());
    const { port } = origin.address() as AddressInfo;
    using directory = folder();
    await using edge = await startHere(edgeConfig(directory.path));
    const orders = service([target("west", port)], {
      dataStores: ["db"],
      rules: { ...rules, tryTimeoutMs: 30_000, holdMaxMs: 30_000 },
    });
    const writer = { member: "pg", region: "west", gate: { host: "127.0.0.1", port } };
    const announce = (generation: number, changing: boolean) => {
      const stores = { db: { epoch: 1, writer, changing } };
      return edge.apply(signed(table(generation, { epoch: 1, services: { orders }, stores })));
    };
    const upload = (path: string) => `POST ${path} HTTP/1.1\r\nhost: shop\r\n${framed}`;

    await announce(1, true);
    using gone = openRaw(edge.http, upload("/gone"));
    using waiting = openRaw(edge.http, upload("/held") + upload("/pipelined"));
    await until(async () => /^holdfast_edge_held 2$/m.test(await edge.metrics()), "both are held");
    gone.socket.destroy();
    await announce(2, false);
    await until(() => waiting.text.match(/ 200 /g)?.length === 2 && open === 0, "all uploads are over");
    assert.deepEqual(completed, [`/held ${body.length}`, `/pipelined ${body.length}`]);
  });
