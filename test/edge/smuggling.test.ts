/**
 * Request smuggling: requests that parsers are known to disagree about, sent to an origin that records all bytes. Each is
 * either refused before it reaches the origin, or arrives as exactly one request with unambiguous framing.
 */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { test } from "node:test";
import { corpus } from "./parts/doubtful-requests.ts";
import { edgeConfig, folder, startHere, until } from "./parts/edges.ts";
import { isWhole, startHearing } from "./parts/hearing.ts";
import { startOrigin } from "./parts/origins.ts";
import { patient, service, signed, table, target } from "./parts/tables.ts";

test(`each of ${corpus.length} ambiguous requests is refused, or arrives as exactly one`, async (t) => {
  using state = folder();
  await using origin = await startHearing();
  const { heard } = origin;
  const config = edgeConfig(state.path);
  await using edge = await startHere(config);
  const route = service([target("west", origin.port)], { rules: patient });
  await edge.apply(signed(table(1, { services: { orders: route } })));
  const port = Number(new URL(edge.http).port);
  for (const [name, bytes, verdict] of corpus) {
    await t.test(`${verdict}: ${JSON.stringify(name).slice(1, -1)}`, async () => {
      heard.length = 0;
      const answer = await send(port, bytes);
      const statuses = [...answer.matchAll(/HTTP\/1\.1 (\d{3})/g)]
        .map((match) => match[1])
        .filter((s) => s !== "100");
      assert.equal(statuses.length, 1, `one answer, not ${JSON.stringify(answer)}`);
      if (verdict === "refused") {
        assert.match(statuses[0] as string, /^4|^50[15]/);
        assert.match(answer, /connection: close/);
        assert.equal(heard.length, 0, `the origin heard ${JSON.stringify(heard)}`);
        return;
      }
      assert.equal(statuses[0], "200", answer);
      assert.equal(heard.length, 1);
      const { raw } = heard[0]!;
      const head = raw.slice(0, raw.indexOf("\r\n\r\n")).toLowerCase();
      assert.ok(isWhole(raw), `not exactly one request: ${JSON.stringify(raw)}`);
      assert.equal(
        head.match(/\r\n(content-length|transfer-encoding):/g)?.length ?? 0,
        raw.startsWith("GET") && !raw.includes("\r\n\r\nGET") ? 0 : 1,
      );
      assert.equal(head.match(/\r\nhost:/g)?.length, 1);
      assert.doesNotMatch(head, /\r\n(connection|upgrade|expect|[a-z]+_[a-z]+):/);
      // The edge's own fields appear once each and unchanged, and the client's forged ones do not appear.
      assert.deepEqual(
        [...head.matchAll(/\r\nx-holdfast-([^\r]*)/g)].map((match) => match[1]),
        [`edge: ${config.name}`, "epoch: 1", "generation: 1", "region: west", "mode: rw"],
      );
    });
  }
});

test("an absolute-form target reaches the service as a path", async () => {
  using state = folder();
  await using west = await startOrigin((request, response) => {
    response.end(`ok ${request.method} ${request.url} at ${request.headers.host}`);
  });
  await using edge = await startHere(edgeConfig(state.path));
  await edge.apply(signed(table(1, { services: { orders: service([target("west", west.port)]) } })));
  const port = Number(new URL(edge.http).port);
  for (const [line, heard] of [
    ["GET http://Shop.example HTTP/1.1", "ok GET / at shop.example"],
    ["GET http://shop.example?a=1 HTTP/1.1", "ok GET /?a=1 at shop.example"],
    ["GET HTTPS://shop.example/a//b?c HTTP/1.1", "ok GET /a//b?c at shop.example"],
    ["OPTIONS http://shop.example HTTP/1.1", "ok OPTIONS * at shop.example"],
  ] as const)
    assert.ok((await send(port, `${line}\r\nHost: shop.example\r\n\r\n`)).endsWith(heard), line);
  assert.match(await send(port, "GET http://old.example/ HTTP/1.0\r\n\r\n"), /ok GET \/ at old\.example$/);
});

/** Reads until the connection closes, or for 150 ms after the first response. */
async function send(port: number, bytes: string): Promise<string> {
  const socket = connect({ host: "127.0.0.1", port });
  let text = "";
  return new Promise((resolve, reject) => {
    const settle = (): void => {
      clearTimeout(never);
      socket.destroy();
      resolve(text);
    };
    const never = setTimeout(
      () => reject(new Error(`no answer to ${JSON.stringify(bytes.slice(0, 200))}`)),
      3000,
    );
    socket
      .on("data", (chunk: Buffer) => {
        text += chunk.toString("latin1");
        // A second response would arrive in the same event loop turns as the first.
        if (/\r\n\r\n(ok|\{)/.test(text)) setTimeout(settle, 10);
      })
      .on("error", settle)
      .on("close", settle);
    socket.write(Buffer.from(bytes, "latin1"));
  });
}

test("valid pipelined requests get their responses in order", async () => {
  using state = folder();
  const seen: string[] = [];
  await using west = await startOrigin((request, response) => {
    seen.push(request.url as string);
    response.end(`answer to ${request.url}`);
  });
  await using edge = await startHere(edgeConfig(state.path));
  await edge.apply(
    signed(table(1, { services: { orders: service([target("west", west.port)], { rules: patient }) } })),
  );
  const socket = connect({ host: "127.0.0.1", port: Number(new URL(edge.http).port) });
  let text = "";
  socket.on("data", (chunk) => {
    text += String(chunk);
  });
  const rows = Array.from(
    { length: 50 },
    (_, n) => `POST /${n} HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx`,
  );
  socket.write(rows.join(""));
  await until(() => text.includes("answer to /49"), "the last gets a response");
  socket.destroy();
  assert.deepEqual(
    seen,
    rows.map((_, n) => `/${n}`),
  );
  assert.deepEqual(
    [...text.matchAll(/answer to (\/\d+)/g)].map((match) => match[1]),
    seen,
  );
});
