/** Operator requests in a scenario, when the agents execute them, refuse them or do not respond. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { submitRequest } from "../../../../src/lab/scenarios/operator-request.ts";

type Answers = (request: IncomingMessage, response: ServerResponse) => unknown;

/** Runs the command against one agent with this response. */
async function withAgent(answer: Answers, act: (stateFile: string) => Promise<void>): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-ask-"));
  const server = createServer((request, response) => void answer(request, response));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  try {
    const tokenFile = join(folder, "token");
    writeFileSync(tokenFile, "t".repeat(43));
    const stateFile = join(folder, "state.json");
    const agent = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const regions = [{ name: "eu-west", agent }];
    const state = { schema: 1, pid: process.pid, tokenFile, regions, processes: [], members: [] };
    writeFileSync(stateFile, JSON.stringify(state));
    await act(stateFile);
  } finally {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
    rmSync(folder, { recursive: true, force: true });
  }
}

for (const status of ["succeeded", "refused"] as const)
  test(`a failback that is ${status} is reported with that status`, async () => {
    let asked: unknown;
    const answer: Answers = async (request, response) => {
      // The command reads this before it sends its request.
      if (request.method === "GET") return void response.writeHead(404).end();
      asked = { url: request.url, ...(JSON.parse(await text(request)) as object) };
      const record = { id: "1", kind: "failback", dataStore: "orders-db", status, detail: "as it is" };
      response.writeHead(202, { "content-type": "application/json" }).end(JSON.stringify(record));
    };
    await withAgent(answer, async (stateFile) => {
      const reported = await submitRequest(stateFile, "failback", "eu-west", 30_000);
      assert.deepEqual(reported, { status, detail: "as it is" });
    });
    const { url, kind, dataStore, toRegion } = asked as Record<string, unknown>;
    assert.deepEqual(
      { url, kind, dataStore, toRegion },
      { url: "/v1/requests", kind: "failback", dataStore: "orders-db", toRegion: "eu-west" },
    );
  });

test("a switchover without a result is reported as unanswered after its timeout", async () => {
  await withAgent(
    () => undefined,
    async (stateFile) => {
      const { status } = await submitRequest(stateFile, "switchover", null, 1500);
      assert.equal(status, "unanswered");
    },
  );
});

test("a switchover that no agent accepts throws an error that names the agents tried", async () => {
  await withAgent(
    (_, response) => response.writeHead(500).end(),
    async (stateFile) => {
      await assert.rejects(
        submitRequest(stateFile, "switchover", null, 30_000),
        /switchover could not be requested.*127\.0\.0\.1/s,
      );
    },
  );
});
